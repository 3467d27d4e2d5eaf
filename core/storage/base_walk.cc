#include "core/storage/base_walk.h"

#include <algorithm>

namespace capstan {

Result<bool> BaseWalk::next(std::size_t bytes_max, std::vector<Change>& out) {
  const auto first = static_cast<std::ptrdiff_t>(out.size());
  std::size_t bytes = 0;
  while (space_ < spaces_.size() && bytes < bytes_max) {
    const Space space = spaces_[space_];
    bool more = false;
    const Status scanned = view_->scan(space, from_, [&](ByteView key, ByteView value) {
      if (space == Space::kMeta && !key.starts_with(facts_)) return true;
      if (bytes >= bytes_max) {
        from_ = key;
        more = true;
        return false;
      }
      bytes += key.size() + value.size() + 16;
      out.push_back({space, std::string(key), std::string(value)});
      return true;
    });
    if (!scanned) return std::unexpected(scanned.error());
    if (more) break;
    ++space_;
    from_.clear();
  }
  std::ranges::stable_sort(out.begin() + first, out.end(), {}, &Change::space);
  return space_ < spaces_.size();
}

void put_row(std::string& out, const Change& row) {
  put_u8(out, static_cast<std::uint8_t>(row.space));
  put_bytes(out, row.key);
  put_bytes(out, *row.value);
}

Change read_row(Reader& in) {
  const std::uint8_t space = in.u8();
  const ByteView key = in.bytes(), value = in.bytes();
  if (space >= static_cast<std::uint8_t>(Space::kCount) || key.empty()) in.reject();
  return {static_cast<Space>(space), std::string(key), std::string(value)};
}

}  // namespace capstan
