// Fault injection on the links between nodes, for the lab: which peers a node must not hear, or
// must not be heard by, whom its frames reach late or not always, and until when. Plain data;
// net/peer_transport applies it to frames.
//
// Each node knows only its own links. "cut n1 / n2,n3" is three orders, one a node: n1 drops n2 and
// n3 both ways, n2 and n3 drop n1 both ways. Delay and loss are the sender's, so that a frame meets
// them once. Every fault has an end, so that a forgotten lab heals.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/util/limits.h"
#include "core/util/result.h"
#include "core/util/time.h"
#include "core/util/types.h"

namespace capstan::net {

// Below the lower bound, heartbeats alone would fill a link.
inline constexpr std::int64_t kBandwidthMin = 100'000, kBandwidthMax = 10'000'000'000;  // bit/s

enum class FaultKind : std::uint8_t { kDrop, kDelay, kLoss, kBandwidth };

struct PeerFault {
  MemberId peer;
  bool in = false;   // frames from it; kDrop only
  bool out = false;  // frames to it
  Micros until = 0;  // Now::monotonic
  FaultKind kind = FaultKind::kDrop;
  Micros delay = 0;               // kDelay
  std::int64_t loss_percent = 0;  // kLoss
  std::size_t above_bytes = 0;    // kLoss: of larger frames only
  std::int64_t bits_per_second = 0;  // kBandwidth
  bool outlasts_heal = false;
};

// What befalls the frames of one node now. Times are Now::monotonic.
class Faults {
 public:
  // In place of all drops there were.
  void cut(const std::vector<PeerFault>& drops);
  // In place of one of its kind at the same peer. No delay, or no loss: that one is over.
  void set(const PeerFault& fault);
  void heal() {
    std::erase_if(faults_, [](const auto& each) { return !each.second.outlasts_heal; });
  }

  bool drops_in(MemberId peer, Micros now) const;
  bool drops_out(MemberId peer, Micros now) const;
  Micros delay_to(MemberId peer, Micros now) const;
  std::int64_t loss_percent_to(MemberId peer, Micros now, std::size_t frame_bytes) const;
  std::int64_t bits_per_second_to(MemberId peer, Micros now) const;  // 0: no limit
  // In force now, by member id.
  std::vector<PeerFault> show(Micros now) const;

 private:
  // What there is of this kind; a fault that does nothing if there is none.
  PeerFault find(MemberId peer, FaultKind kind, Micros now) const;

  std::map<std::pair<MemberId, FaultKind>, PeerFault> faults_;
};

// ---- The cut grammar ----------------------------------------------------------------------------

// A fault over a whole cluster, by names.
struct DirectedDrop {
  std::string from, to;  // frames from `from` to `to` are dropped
  friend auto operator<=>(const DirectedDrop&, const DirectedDrop&) = default;
};
struct Cut {
  std::vector<std::vector<std::string>> sides;  // as written, plus the implied second side
  std::vector<DirectedDrop> drops;              // sorted, none twice
  // A sentence when the cut leaves a way round, or names nobody's side: "partial partition: n3
  // still reaches n1 and n2. To isolate n1: capstan lab cut n1 / n2,n3".
  std::vector<std::string> notes;
};

// Parses "n1 / n2,n3" (sides parted by `/`, names by `,`; blanks anywhere) against the members'
// names. `verb` stands in the sentence that shows the right form. If only one side is given, all
// other members form the second side.
//   errors  kInvalid, with a sentence that shows the right form: an empty side,
//           a name twice, an unknown name (with the known ones)
Result<Cut> parse_cut(std::string_view text, const std::vector<std::string>& names,
                      std::string_view verb = "cut");

// "n1 n2" or "n1 > n2": frames from n1 to n2 are dropped. Errors as above.
Result<Cut> parse_oneway(std::string_view text, const std::vector<std::string>& names);

// The part of one node: who it must drop, by name.
struct NamedFault {
  std::string peer;
  bool drop_in = false;
  bool drop_out = false;
};
std::vector<NamedFault> faults_of(const Cut& cut, std::string_view name);

}  // namespace capstan::net
