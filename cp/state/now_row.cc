#include "cp/state/now_row.h"

#include "core/util/check.h"

namespace capstan::cp {

NowRow parse_now(ByteView bytes) {
  Reader in(bytes);
  NowRow row;
  std::size_t size = 0;
  if (bytes.starts_with('\0')) {
    in.u8();
    const std::uint64_t tagged = in.varint();
    row.value_size = size = tagged / 2;
    row.has_history = tagged % 2 == 0;
  }
  if (row.has_history) {
    row.head = read_head(in);
    row.tip = read_tip(in);
  } else {
    row.head.create = in.varint();
    row.tip.at.revision = in.varint();
    if (size <= kInlineValueBytesMax) row.value = in.raw(size);
  }
  CAPSTAN_ASSERT(in.done());
  return row;
}

void put_value_size(std::string& out, std::size_t size) {
  put_u8(out, 0);
  put_varint(out, 2 * size);
}

NowRow element_row(Revision created, Revision modified, ByteView value) {
  NowRow row;
  row.has_history = false;
  row.head.create = created.value;
  row.tip.at.revision = modified.value;
  row.value_size = value.size();
  if (value.size() <= kInlineValueBytesMax) row.value = value;
  return row;
}

void put_element_row(std::string& out, const NowRow& row) {
  if (row.has_history) {
    put_value_size(out, row.value_size.value_or(0));
    put_head(out, row.head);
    out += step_from({}, row.tip.at).tip;
    return;
  }
  put_u8(out, 0);
  put_varint(out, 2 * row.value_size.value_or(0) + 1);
  put_varint(out, row.head.create);
  put_varint(out, row.tip.at.revision);
  if (row.value) out.append(*row.value);
}

std::string large_value_key(ByteView element) { return std::string("v").append(element); }

std::pair<Space, std::string> value_key_of(ByteView name, ByteView row) {
  const NowRow parsed = parse_now(row);
  if (parsed.has_history) return {Space::kHistory, history_key(parsed.tip.at)};
  return {Space::kOrder, parsed.value ? std::string() : large_value_key(name)};
}

}  // namespace capstan::cp
