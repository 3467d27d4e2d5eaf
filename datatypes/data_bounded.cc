#include "datatypes/data_bounded.h"

#include <algorithm>

namespace capstan::data {
namespace {

constexpr char kPart = 'b';                            // what an element's name begins with
constexpr std::int64_t kMost = std::int64_t{1} << 53;  // of one key; sums of a few stay exact

std::string part_name(const Elements& key, const std::string& member) {
  return key.at(std::string(1, kPart).append(member));
}

std::optional<std::int64_t> amount_of(const std::string& text) {
  const auto amount = integer(text);
  return amount && *amount > 0 && *amount <= kMost ? amount : std::nullopt;
}
// An amount above the limit refuses the whole request, as a sum above it does.
DataResult no_amount(const DataStore& store, const std::string& text) {
  const bool is_too_large = store.context().version_5() && !text.empty() && text.front() != '0' &&
                            text.find_first_not_of("0123456789") == std::string::npos;
  return (is_too_large ? limit_error : error)("ERR the amount must be an integer from 1 to 2^53");
}

}  // namespace

Parts parts_of(DataStore& store, const std::string& key) {
  Parts out;
  const Elements elements(store, key, DataType::kRegister);
  const std::string from = elements.at(std::string(1, kPart));
  store.scan(from, end_of_collection(from), [&](ByteView name, ByteView value) {
    // Below 0 only where the key was deleted while somebody took from it.
    const auto part = std::max<std::int64_t>(integer(std::string(value)).value_or(0), 0);
    out.emplace_back(name.substr(from.size()), part);
    return true;
  });
  return out;
}

bool is_part(ByteView name, ByteView member) {
  if (!is_element(name)) return false;
  const Collection all = collection_of(name);
  std::string part(collection_prefix(name));
  part.push_back(kPart);
  return all.type == DataType::kRegister && name == part.append(member);
}

void pass_on(DataStore& store, const std::string& key, const std::string& from,
             const std::string& to, std::int64_t amount) {
  const Elements elements(store, key, DataType::kRegister);
  store.add(part_name(elements, from), -amount);
  store.add(part_name(elements, to), amount);
}

DataResult bounded_add(DataStore& store, const Args& args) {
  const Elements key(store, args[1], DataType::kRegister);
  if (!key.usable()) return wrong_type();
  const auto amount = amount_of(args[2]);
  if (!amount) return no_amount(store, args[2]);
  const escrow::Balance now = escrow::balance(parts_of(store, args[1]), store.context().member());
  if (now.total > kMost - *amount)
    return limit_error("ERR refused: the counter would exceed 2^53. Not applied");
  store.add(part_name(key, store.context().member()), *amount);
  return {now.total + *amount};
}

DataResult bounded_get(DataStore& store, const Args& args) {
  if (!Elements(store, args[1], DataType::kRegister).usable()) return wrong_type();
  const escrow::Balance now = escrow::balance(parts_of(store, args[1]), store.context().member());
  return {std::vector<DataResult>{{now.total}, {store.context().knows_itself() ? now.usable : 0}}};
}

DataResult bounded_take(DataStore& store, const Args& args) {
  const Elements key(store, args[1], DataType::kRegister);
  if (!key.usable()) return wrong_type();
  const auto amount = amount_of(args[2]);
  if (!amount) return no_amount(store, args[2]);
  const Parts parts = parts_of(store, args[1]);
  const escrow::Balance now = escrow::balance(parts, store.context().member());
  if (now.total < *amount) {
    return error("ERR refused: the counter has only " + std::to_string(now.total) +
                 " left. Not applied");
  }
  if (!store.context().knows_itself()) {
    return needs_peers(
        "TRYAGAIN refused: after a restart, this node must sync with every member before "
        "it can decrement a bounded counter. Not applied");
  }
  if (now.usable < *amount) {
    store.context().lacks(args[1], *amount - now.usable);
    return needs_peers("TRYAGAIN refused: the counter has " + std::to_string(now.total) +
                       " left, but this node holds rights to only " + std::to_string(now.usable) +
                       ". It has requested more from its peers. Not applied");
  }
  escrow::decrement(
      parts, store.context().member(), *amount,
      [&](const auto& owner, std::int64_t part) { store.add(part_name(key, owner), -part); });
  return {now.total - *amount};
}

}  // namespace capstan::data
