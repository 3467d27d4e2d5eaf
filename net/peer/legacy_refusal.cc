#include "net/peer/legacy_refusal.h"

#include <charconv>
#include <string_view>
#include <utility>

namespace capstan::net {
namespace {

PeerRefusal::Cause legacy_cause(std::string_view text) {
  using enum PeerRefusal::Cause;
  if (text.ends_with(kRefusalOfWrongAddress)) return kWrongAddress;
  if (text.contains(kRefusalOfRemoved)) return kRemoved;
  if (text.contains(kRefusalOfDuplicate)) return kDuplicate;
  if (text.contains(kRefusalOfOtherCluster)) return kOtherCluster;
  if (text.contains(" belongs to another cluster than ")) return kOtherCluster;  // release 0.1.0
  if (text.contains("different cluster tokens") || text.contains(" with --mode=")) return kFlags;
  return text.contains(" was started with") ? kMemberList : kOther;
}

}  // namespace

PeerRefusal legacy_refusal(std::string text) {
  PeerRefusal refusal{legacy_cause(text)};
  if (const std::size_t at = text.rfind(kRefusalOfFoundingMode); at != std::string::npos) {
    const auto read = std::from_chars(text.data() + at + kRefusalOfFoundingMode.size(),
                                      text.data() + text.size(), refusal.default_ap_epoch.value);
    if (read.ec == std::errc()) refusal.cause = PeerRefusal::Cause::kFoundingMode;
  }
  // An older release does not say whether it has data. Assuming so can only delay a founding.
  if (refusal.cause != PeerRefusal::Cause::kOther) refusal.data = PeerData::kCluster;
  refusal.text = std::move(text);
  return refusal;
}

}  // namespace capstan::net
