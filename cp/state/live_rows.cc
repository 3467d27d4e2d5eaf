#include "cp/state/live_rows.h"

#include <utility>

#include "core/util/check.h"
#include "datatypes/element.h"

namespace capstan::cp {
namespace {

bool has_large_value(const NowRow& row) { return !row.has_history && !row.value; }

}  // namespace

std::optional<std::string> LiveRows::value(ByteView name) const {
  std::optional<std::string> bytes = find(name);
  if (!bytes) return bytes;
  const NowRow row = parse_now(*bytes);
  if (!row.value) return value_of(name, row);
  bytes->erase(0, bytes->size() - row.value->size());
  return bytes;
}

std::string LiveRows::value_of(ByteView name, const NowRow& row) const {
  if (row.value) return std::string(*row.value);
  std::optional<std::string> bytes = row.has_history
                                         ? table_.get(Space::kHistory, history_key(row.tip.at))
                                         : table_.get(Space::kOrder, large_value_key(name));
  CAPSTAN_ASSERT(bytes.has_value());
  if (row.has_history) {
    const ChangeView change = decode_change(*bytes);
    CAPSTAN_ASSERT(change.head && change.key == name);
    bytes->erase(0, bytes->size() - change.value.size());
  }
  return *std::move(bytes);
}

void LiveRows::scan(ByteView from, ByteView to, const Visitor& visit) const {
  table_.scan(Space::kNow, from, to, [&](ByteView name, ByteView bytes) {
    const NowRow row = parse_now(bytes);
    return row.value ? visit(name, *row.value) : visit(name, value_of(name, row));
  });
}

void LiveRows::put_element(ByteView name, const NowRow* was, Revision modified, ByteView value) {
  CAPSTAN_ASSERT(is_element(name));
  // Other code can read between two writes of a sliced command, so a row never lacks its value.
  const bool is_large = value.size() > kInlineValueBytesMax;
  if (is_large) table_.put(Space::kOrder, large_value_key(name), value);
  encoded_.clear();
  put_element_row(encoded_, was != nullptr ? Revision{was->head.create} : modified, modified,
                  value);
  table_.put(Space::kNow, name, encoded_);
  if (was != nullptr && !is_large && has_large_value(*was)) {
    table_.erase(Space::kOrder, large_value_key(name));
  }
}

void LiveRows::erase_element(ByteView name, const NowRow& was) {
  table_.erase(Space::kNow, name);
  if (has_large_value(was)) table_.erase(Space::kOrder, large_value_key(name));
}

}  // namespace capstan::cp
