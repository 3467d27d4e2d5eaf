#include "node/server/store_scrub.h"

#include <optional>
#include <string>
#include <utility>

#include "ap/replica/scrub.h"

namespace capstan::node {
namespace {

// A read transaction prevents the reuse of freed pages, so a long scan takes several.
constexpr std::size_t kScrubBytesPerView = std::size_t{16} << 20;

Status verify_checksums(const Base& base, Space space, const std::stop_token& stop) {
  std::optional<std::string> next = "";
  while (next && !stop.stop_requested()) {
    const Result<std::unique_ptr<BaseView>> view = base.view();
    if (!view) return std::unexpected(view.error());
    const std::string from = *std::exchange(next, std::nullopt);
    std::size_t bytes = 0;
    Status read = (*view)->scan(space, from, [&](ByteView key, ByteView value) {
      if (bytes >= kScrubBytesPerView) next = key;
      bytes += key.size() + value.size();
      return !next;
    });
    if (!read) return read;
  }
  return {};
}

}  // namespace

Status scrub_backend(const Base& base, Mode mode, const std::stop_token& stop) {
  if (mode == Mode::kAp) {
    const Result<std::unique_ptr<BaseView>> view = base.view();
    if (!view) return std::unexpected(view.error());
    return ap::check_copy(**view, [&stop] { return stop.stop_requested(); });
  }
  for (std::uint8_t space = 0; space < std::to_underlying(Space::kCount); ++space) {
    if (Status read = verify_checksums(base, Space{space}, stop); !read) return read;
  }
  return {};
}

}  // namespace capstan::node
