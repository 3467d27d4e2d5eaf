// Collects the results of a run, and derives its summary and exit code. It prints the keys with a
// problem on stdout, and everything else on stderr.
//
// A copy has a first pass, which writes, and a final comparison. A key with a problem is listed
// once. Memory grows only with the number of such keys.
//
// Invariant: the summary says "expired" only if no other cause can have removed the key, and
// "verified" only if neither the final comparison nor a finding contradicts it.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <unordered_map>
#include <unordered_set>

#include "cli/copy_audit.h"
#include "net/io/uv_timer.h"

namespace capstan::node::redis_copy {

// Finds the keys that one scan has seen and a later one has not. It is exact up to kKeysMax keys,
// and keeps a uniform sample of more. A key that SCAN repeats counts once.
class KeySample {
 public:
  static constexpr std::size_t kKeysMax = 1 << 17;

  void add(std::uint64_t hash, std::int64_t expiry_ms);
  void remove(std::uint64_t hash);
  // The remaining keys, apart from those that have expired by `now_ms`.
  std::size_t count_live(std::int64_t now_ms) const;

 private:
  std::unordered_map<std::uint64_t, std::int64_t> expiries_;
  std::uint64_t mask_ = 0;  // a sampled hash has none of these bits
};

class Report {
 public:
  Report(net::Loop& loop, const Task& task, bool quiet);

  void begin_comparison() { compares_ = true; }
  void begin_database() { keys_in_database_ = 0; }
  // `key` is in the source's selected database.
  void add(const std::string& key, const KeyResult& result);
  void add(const Findings& findings);
  // True if a finding has failed the run.
  bool has_failure() const { return has_failure_; }
  bool has_problems() const { return has_failure_ || !listed_.empty(); }

  // Prints the summary, and returns the exit code. `source` covers the whole run.
  int finish(const Activity& source);

 private:
  using Counts = std::array<std::uint64_t, kVerdicts>;

  void report_lost_keys(const Activity& source);
  std::string describe(const Counts& counts) const;
  void print_progress() const;

  const Task& task_;
  bool quiet_;
  net::Timer timer_;
  bool compares_ = false;
  Counts first_pass_{};
  Counts comparison_{};                       // only the problems that the first pass lacks
  std::unordered_set<std::uint64_t> listed_;  // the hashes of the keys with a problem
  KeySample copied_;                          // that the comparison has not yet seen
  std::uint64_t keys_in_database_ = 0;
  std::uint64_t warnings_ = 0;
  bool has_failure_ = false;
};

}  // namespace capstan::node::redis_copy
