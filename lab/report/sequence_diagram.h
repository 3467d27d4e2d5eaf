// Draws a run as a sequence diagram. Each participant has a vertical lane, and time runs downwards.
//
// The drawing is HTML, so its text wraps and keeps its size on a narrow screen. web/report.css
// supplies the styles.
//
// Invariant: every event names existing lanes.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "core/util/time.h"

namespace capstan::lab {

struct SequenceDiagram {
  struct Event {
    enum class Kind : std::uint8_t {
      kRequest,
      kReply,
      kLate,   // a message that reaches `to` after the next events
      kHeld,   // a message that does not reach `to`
      kNote,   // on the lane `from`
      kFault,  // across all lanes
      kPlain,  // across all lanes, such as a heal or a wait
    };
    Kind kind = Kind::kNote;
    std::string text = {};
    std::size_t from = 0, to = 0;  // lanes
    std::optional<Micros> at = {};
  };

  std::vector<std::string> lanes = {};  // "User 1", "n1"
  std::vector<Event> events = {};       // from top to bottom
};

std::string sequence_html(const SequenceDiagram& diagram);

}  // namespace capstan::lab
