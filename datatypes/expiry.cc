#include "datatypes/expiry.h"

#include <algorithm>
#include <utility>

#include "core/util/concat.h"
#include "core/util/limits.h"
#include "datatypes/element.h"

namespace capstan {

ByteView expiry_set() {
  static const std::string name = collection_name({}, DataType::kExpiry);
  return name;
}

std::string expiry_name(ByteView key) {
  return concat(expiry_set(), key);
}

bool is_expiry(ByteView name) { return name.starts_with(expiry_set()); }

std::string key_of_row(ByteView name) {
  if (is_expiry(name)) return key_of_row(name.substr(expiry_set().size()));
  return is_element(name) ? collection_of(name).key : std::string(name);
}

std::uint64_t expiring(const Table& table) { return tally_of(table, expiry_set()); }

void each_ending(const Table& table, std::int64_t from, std::int64_t upto,
                 const MomentVisitor& visit) {
  table.scan(Space::kOrder, order_name(expiry_set(), static_cast<double>(from)),
             order_name(expiry_set(), static_cast<double>(upto) + 1), [&](ByteView name, ByteView) {
               const Ordered found = read_order(name, expiry_set());
               return visit(found.element, static_cast<std::int64_t>(found.score));
             });
}

void Moments::load() {
  any_ = expiring(table_) > 0;
  next_ = -kNever;
}

void Moments::changed(const std::optional<std::string>& moment) {
  any_ = moment || expiring(table_) > 0;
  if (moment) next_ = std::min(next_, static_cast<std::int64_t>(score_of(*moment).value_or(0)));
}

std::vector<std::string> Moments::due(std::int64_t upto, const Ours& ours,
                                      std::size_t keys_max) const {
  std::vector<std::string> keys;
  std::size_t bytes = 0;
  if (!any_ || upto < next_) return keys;
  each_ending(table_, std::exchange(next_, kNever), kNever - 1, [&](ByteView key, std::int64_t ms) {
    const bool enough = ms > upto || keys.size() == keys_max || bytes > kEntryBytesMax;
    if (!enough && ours && !ours(key)) return true;
    next_ = std::min(next_, ms);
    if (enough) return false;
    keys.emplace_back(key);
    bytes += key.size();
    return true;
  });
  return keys;
}

}  // namespace capstan
