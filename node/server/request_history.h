// The lines of `history.jsonl`, which a node writes if it has both --lab and --record. They let
// `capstan compare -- COMMAND` explain the run of an unmodified client. The file has the header,
// the rotation and the `left_out` lines of incident_log.cc, and then one line per answered request:
//
//   {"at":1797916778378083,"took":76,"outcome":"ok","seen":"log=17","wrote":"log=17",
//    "keys":[{"command":"set","key":"azE=","writes":true}]}
//
// `key` and the optional `end` of a range are in Base64. `seen` and `wrote` are positions as in
// lab/check/positions.h. A write that changes nothing reports the position of another write, and
// `idle` marks the replies that suggest this. An unsuccessful request has a `reason`.
//
// Invariant: a line contains no value and no element name.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "core/api/reply.h"
#include "core/api/request.h"

namespace capstan::ap {
class Engine;
}

namespace capstan::node {

class RecordedRequest {
 public:
  // `received` is a wall-clock time. nullopt: the request concerns neither keys nor leases.
  static std::optional<RecordedRequest> of(const RequestBody& body, Micros received);
  // `replica` gave the reply. It is null in CP mode.
  std::string line(const Reply& reply, Micros took, const ap::Engine* replica) const;

 private:
  struct KeyUse {
    std::string_view command;
    std::string key = {}, end = {};
    bool writes = false;
    std::optional<bool> branch = {};  // of the outermost transaction; nullopt: both
  };
  void add(const auto& operation, std::optional<bool> branch);

  std::vector<KeyUse> uses_;
  Micros received_ = 0;
};

}  // namespace capstan::node
