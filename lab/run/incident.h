// An outage as nodes have recorded it (`capstan serve --record`, docs/formats.md), or as a
// comparison had planned it: what clients asked of which node when, and who heard whom. No values:
// who asks again writes its own.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "core/util/result.h"
#include "lab/check/history.h"
#include "lab/run/plan.h"

namespace capstan::lab {

struct Incident {
  Mode mode = Mode::kCp;
  std::vector<std::string> nodes{};
  Micros length = 0;

  // All times count from the first request. Earlier changes have negative times.
  struct Request {
    PlannedOperation op = {};
    std::vector<std::string> command = {};  // a redacted data command; deadlines are relative
    std::string range_end = {};             // of a range delete
    bool expiry = false;                    // it only changes a TTL
    bool refused = false;                   // in the recording, before it was executed
    bool needs_consensus = false;           // an AP store refused it for that reason
  };
  std::vector<Request> load{};  // by time
  struct Change {
    Micros at = 0;
    std::uint32_t a = 0, b = 0;  // the same: this node itself
    bool works = false;          // `a` hears `b`, or the node runs
  };
  std::vector<Change> changes{};  // by time
  std::map<std::uint32_t, Micros> removals = {};  // when a node left the cluster
  std::set<std::uint32_t> recorded_nodes = {};    // the nodes whose files were given
  bool lacks_commands = false;                    // a file has format version 1
  // Of a comparison, in place of load and changes.
  std::optional<PlanOptions> plan{};

  // How it ended then; nothing of a plan.
  struct Counts {
    std::uint64_t accepted = 0, refused = 0, unknown = 0;  // writes
    std::uint64_t reads = 0, read = 0;                     // asked for, and answered
  } counts{};
  std::uint64_t conditional = 0;  // of the writes, those that depended on what was there
  std::uint64_t left_out = 0;     // lines that a node could not write in time
};

// The texts of the files, each of one node, or the numbers of one comparison
// (`out/compare-7.json`).
// `names` has their paths. Requests for keys without `prefix` are skipped.
//   errors  kMalformed, as "FILE:LINE: cause"
Result<Incident> read_incident(const std::vector<std::string>& files,
                               const std::vector<std::string>& names = {},
                               const std::string& prefix = "");

// A period in which a member was down or unreachable. A heal or the member's removal ends it.
struct IncidentOutage {
  Micros from = 0;
  std::optional<Micros> to = {};
};
std::vector<IncidentOutage> outages_in(const Incident& incident);

}  // namespace capstan::lab
