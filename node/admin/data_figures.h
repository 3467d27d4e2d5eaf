// What clients did to a node's data, and how long it took lately: of all its keys, and of each
// group that holds some (core/api/keyspace.h).
#pragma once

#include <cstdint>
#include <map>

#include "core/api/keyspace.h"
#include "core/api/reply.h"
#include "core/util/metrics.h"
#include "node/admin/recent_latency.h"

namespace capstan::node {

class DataFigures {
 public:
  // `rules`: as they are now. Of groups that are over nothing is kept.
  void record(bool writes, const Reply& reply, Micros took, Micros now, const KeyspaceRules& rules,
              std::uint64_t count = 1);
  // Into a status of this moment. `asked`: the epoch that it was asked for, whose group it is then
  // about; 0: all.
  void tell(StatusResult& status, Epoch asked, Micros now) const;

 private:
  struct Figures {
    void record(bool writes, const Reply& reply, std::uint64_t took, Micros now,
                std::uint64_t count);
    void tell(StatusResult& status, Micros now) const;

    std::uint64_t reads = 0, writes = 0, refused = 0, unknown = 0;
    decltype(StatusResult::requests_by_level) by_level = {};
    Histogram this_second = {}, last_second = {};
    Micros second = 0;  // when this one began
    RecentLatency read_latency = {}, write_latency = {};
  };
  Figures all_;
  std::map<Epoch, Figures> groups_;  // of AP keyspaces; 0: the log's
};

}  // namespace capstan::node
