// Chooses the keys that one keyspace evicts, in either mode. It reads no table and no clock: it
// returns requests (datatypes/eviction_commands.h), and the caller brings their results.
//
// A hand passes over the keys in order, and samples their scores. It chooses the keys whose score
// is in the lowest fifth of the previous pass:
//
//     pass 1   sample                               threshold: the lowest fifth
//     pass 2   sample, and choose up to threshold   threshold for pass 3
//
// The choice therefore does not depend on the neighbours of a key, and costs about five visits. The
// chosen keys go in the order of their scores, because a few large ones can make enough room.
//
// Invariants: at most one listing and one removal are open. A chosen key is checked again before it
// is removed, because a client may have used it since.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "core/api/reply.h"
#include "core/api/request.h"
#include "core/util/random.h"
#include "node/machine/cache/access_table.h"

namespace capstan::node {

std::uint32_t access_hash(ByteView key);

class Evictor {
 public:
  // `ranges` hold the keys of the keyspace, in ascending order.
  Evictor(const KeyspaceOptions& options, std::vector<KeyRange> ranges, std::uint64_t seed);

  bool ranks_by_use() const { return accesses_.has_value(); }
  void touch(std::uint32_t hash) {
    if (accesses_) accesses_->touch(hash);
  }
  void set_ranges(std::vector<KeyRange> ranges);

  // The next page to read, if one is needed. `removes` is false while only the threshold matters.
  std::optional<DataRequest> next_listing(bool removes);
  // Null if the request has failed.
  void on_listing(const DataResult* page);
  // The next removal, which frees about `bytes`.
  std::optional<DataRequest> next_removal(std::uint64_t bytes);
  void on_removal(const DataResult* result);

  // The last whole pass has found no key that the policy may evict.
  bool is_exhausted() const { return is_exhausted_; }
  // Makes the next listing begin a pass, although nothing is to be removed.
  void forget_pass() { threshold_.reset(); }

 private:
  struct Candidate {
    std::string key;
    std::int64_t deadline;
    std::uint64_t score = 0;  // at the last removal
  };

  std::uint64_t score_of(const Candidate& candidate) const;
  bool is_cold(const Candidate& candidate) const;
  void visit(Candidate candidate);
  void end_pass();

  const EvictionPolicy policy_;
  std::optional<AccessTable> accesses_;
  Rng rng_;
  std::vector<KeyRange> ranges_;

  // The hand.
  std::size_t range_ = 0;
  std::string next_;
  bool is_listing_ = false, is_listing_stale_ = false;
  std::uint64_t visited_ = 0, salt_ = 0;
  std::vector<Candidate> sample_;
  std::optional<std::uint64_t> threshold_;
  std::uint64_t threshold_agings_ = 0;
  bool is_exhausted_ = false;

  std::deque<Candidate> chosen_;
  std::vector<Candidate> removing_;
};

}  // namespace capstan::node
