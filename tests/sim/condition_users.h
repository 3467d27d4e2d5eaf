// AP clients that race for keys with SET NX or with WATCH, when each replica decides conditions.
//
//   - One process grants a key at most once.
//   - A key with two grants is reported, unless a process has ended since.
//   - A key with one grant is not reported.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "engine/watch_token.h"
#include "tests/sim/open_requests.h"

namespace capstan::sim {

// WATCH and its EXEC in AP mode, as a Redis connection sends them.
inline TxnRequest watch_request(const std::string& key) {
  return {{{CompareResult::kNotEqual, CompareTarget::kLastChange, {key, ""}, 0, ""}},
          {{RangeRequest{.range = {key, ""}}}},
          {},
          true};
}
inline TxnRequest exec_request(const std::string& key, const Reply& watched, RequestOp write) {
  const auto& read =
      std::get<RangeResult>(std::get<TxnResult>(watched.body).responses.at(0).result);
  const auto next = static_cast<std::int64_t>(watched.header.revision.value) + 1;
  return {{{CompareResult::kLess,
            CompareTarget::kLastChange,
            {key, ""},
            next,
            watch_token(watched.epoch, read.count > 0)}},
          {std::move(write)},
          {},
          true};
}

class ConditionUsers {
 public:
  explicit ConditionUsers(Cluster& cluster)
      : cluster_(cluster), rng_(named_stream(cluster.world.seed(), "condition users")) {}

  // Runs until the faults end.
  void start();
  bool idle() const { return requests_.empty(); }
  // Call it when the members have converged.
  void verify(const std::vector<int>& members);

 private:
  struct Race {
    std::string key;
    std::vector<std::uint64_t> lives;                          // of all nodes at the start
    std::map<std::pair<int, std::uint64_t>, int> grants = {};  // by node and life
    std::size_t unknown = 0;
  };

  void step();
  void claim(Race& race, int node);
  void send_claim(Race& race, int node, TxnRequest claim);
  std::vector<std::uint64_t> lives() const;

  Cluster& cluster_;
  Rng rng_;
  OpenRequests requests_{cluster_};
  std::deque<Race> races_;
};

}  // namespace capstan::sim
