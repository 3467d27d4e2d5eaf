#include "datatypes/list_rows.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "core/util/check.h"
#include "core/util/limits.h"
#include "datatypes/element_rank.h"

namespace capstan::data {
namespace {

// The store scans forwards only, so a walk reads chunks that double up to this size. A chunk of the
// largest values must fit the default reply limit.
constexpr std::size_t kListChunkRowsMax = 32;

}  // namespace

std::string ListRows::position_at(std::size_t index) const {
  return element_at(store_, rows_, index);
}

std::string ListRows::value_at(const std::string& position) const {
  return store_.get(rows_.at(position)).value_or("");
}

std::vector<std::string> ListRows::positions(std::size_t first, std::size_t count) const {
  if (count == 0) return {};
  std::vector<std::string> all;
  all.push_back(position_at(first));
  if (count == 1) return all;
  store_.names(rows_.at(all.front()) + '\0', rows_.end(), [&](ByteView name) {
    all.emplace_back(name.substr(rows_.name().size()));
    return all.size() < count;
  });
  return all;
}

DataResult ListRows::values(std::size_t first, std::size_t count) const {
  StringArray all(store_);
  if (count == 0) return all.take();
  store_.scan(rows_.at(position_at(first)), rows_.end(), [&](ByteView, ByteView value) {
    all.add(value);
    return --count > 0;
  });
  return all.take();
}

void ListRows::visit(End from, std::size_t count, const RowVisitor& visitor) const {
  const std::size_t total = size();
  count = std::min(count, total);
  std::size_t skip = 0;
  std::string first;
  bool more = true;
  for (std::size_t limit = 1; more && count > 0; limit = std::min(2 * limit, kListChunkRowsMax)) {
    const std::size_t rows = std::min(count, limit);
    const bool resumes = from == End::kHead && skip > 0;
    if (!resumes) first = position_at(from == End::kHead ? 0 : total - skip - rows);
    std::vector<std::pair<std::string, std::string>> chunk;
    store_.transiently([&] {
      store_.scan(rows_.at(first), rows_.end(), [&](ByteView name, ByteView value) {
        chunk.emplace_back(name.substr(rows_.name().size()), value);
        return chunk.size() < rows;
      });
    });
    first = chunk.back().first + '\0';
    if (from == End::kTail) std::ranges::reverse(chunk);
    more =
        std::ranges::all_of(chunk, [&](const auto& row) { return visitor(row.first, row.second); });
    skip += rows;
    count -= rows;
  }
}

std::optional<std::string> ListRows::position_for(std::size_t index) const {
  const std::string left = index > 0 ? position_at(index - 1) : "";
  const std::string right = index < size() ? position_at(index) : "";
  auto position = sequence::position_between(left, right, store_.context().next_author());
  if (position && is_too_long(rows_, *position)) return std::nullopt;
  return position;
}

bool ListRows::push(End end, std::span<const std::string> values) {
  if (rows_.name().size() + sequence::kEndPositionBytesMax > kKeyBytesMax) return false;
  const std::size_t total = size();
  std::optional<std::string> position =
      total == 0 ? sequence::first_position(end, store_.context().next_author())
                 : position_for(end == End::kHead ? 0 : total);
  if (!position) return false;
  const EventScope scope(store_, end == End::kHead ? "lpush" : "rpush");
  for (const std::string& value : values) {
    CAPSTAN_ASSERT(position.has_value());
    store_.put(rows_.at(*position), value);
    if (&value == &values.back()) break;
    position = end == End::kHead
                   ? sequence::position_between("", *position, store_.context().next_author())
                   : sequence::position_between(*position, "", store_.context().next_author());
  }
  return true;
}

void ListRows::put(std::string_view event, const std::string& position, std::string value) {
  const EventScope scope(store_, event);
  store_.put(rows_.at(position), std::move(value));
}

void ListRows::erase(std::string_view event, std::span<const std::string> positions) {
  const EventScope scope(store_, event);
  for (const std::string& position : positions) store_.erase(rows_.at(position));
}

}  // namespace capstan::data
