#include "net/peer/refusal_codec.h"

#include <doctest/doctest.h>

namespace capstan::net {

TEST_CASE("refusal codec: the cause of a typed refusal does not depend on its text") {
  for (std::uint8_t cause = 0; cause <= 8; ++cause) {
    for (const char* text : {"", "n1 was removed from the cluster", "x: check --join"}) {
      const PeerRefusal sent{PeerRefusal::Cause{cause}, text, {300}, PeerData::kRestored};
      const std::string bytes = encode_refusal(sent);
      CHECK(decode_refusal(bytes) == sent);
      PeerRefusal identified = sent;
      identified.lifecycle = "greeting";
      CHECK(encode_refusal(identified).starts_with(bytes));  // all that release 0.4.0 reads
      CHECK(decode_refusal(encode_refusal(identified) + "later fields") == identified);
      for (std::size_t size = 0; size < bytes.size(); ++size) {
        CHECK(decode_refusal(bytes.substr(0, size)).cause == PeerRefusal::Cause::kOther);
      }
    }
  }
  CHECK(decode_refusal(encode_refusal({PeerRefusal::Cause{200}, "a\nb"})) ==
        PeerRefusal{.text = "a?b"});
}

TEST_CASE("refusal codec: the texts of release 0.3.0 have their causes") {
  using enum PeerRefusal::Cause;
  const std::string mode =
      "n2 created its data directory without reaching the cluster of n1, which was founded with "
      "--mode=cp; the default AP epoch is ";
  const std::pair<std::string, PeerRefusal::Cause> texts[] = {
      {"n2 was removed from the cluster and stops.", kRemoved},
      {"two running nodes are named n2: n1 is connected to the one at a:1", kDuplicate},
      {"n2 is not in the same cluster as n1: check --join and the cluster token", kOtherCluster},
      {"n2 expected a different member at the address of n1: check --join", kWrongAddress},
      {"n2 was started with 3 members, n1 with 1", kMemberList},
      {"n2 and n1 were started with different cluster tokens", kFlags},
      {"n2 is not in the member list of n1", kOther},
      {mode + "12", kFoundingMode},
      {mode, kFlags}};
  for (const auto& [text, cause] : texts) {
    CHECK(decode_refusal(text).cause == cause);
    CHECK(decode_refusal(text).text == text);
  }
  CHECK(decode_refusal(mode + "12").default_ap_epoch == Epoch{12});
}

}  // namespace capstan::net
