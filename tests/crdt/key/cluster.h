// Replicas of one key (crdt/key/key.h), with the clocks, vectors and messages that an engine would
// supply. Every step is checked against the oracle and the laws of the key.
//
// A step returns null, or the law that it has broken.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "tests/crdt/key/memory_key.h"
#include "tests/crdt/key/oracle.h"

namespace capstan::key_test {

class Cluster {
 public:
  struct Options {
    std::size_t replicas = 2;
    bool frees_at_once = false;
    bool has_old_copy = false;
    bool pushes = false;           // every write sends a delta to each peer
    bool sweeps_in_steps = false;  // and merges in parts
  };
  struct Replica {
    MemoryKey key;
    ReplicatedKey::Sweep freeing, collection;
    Actor actor;
    VersionVector vector, trimmed;
    std::vector<VersionVector> claims;  // of each member, as far as `vector` covers them
    std::uint64_t stamp = 0;
    std::int64_t ahead = 0;         // of the true time
    std::int64_t verified_at = -1;  // the last verified time, or -1 while the clock is verified
    Oracle::Node node;
  };
  struct Message {
    std::size_t from, to;
    std::shared_ptr<const Replica> sender;
    VersionVector base;  // the delta is for a replica with this vector
  };
  struct Counts {
    std::uint64_t deltas = 0, fetches = 0, losses = 0, collections = 0;
  };

  explicit Cluster(const Options& options);

  bool can_run(std::size_t at, const Command& command) const;
  const char* run(std::size_t at, const Command& command);
  const char* tick();

  bool has_news(std::size_t from, std::size_t to) const;
  const char* sync(std::size_t from, std::size_t to);
  const char* sync_all();
  void send(std::size_t from, std::size_t to);
  bool can_deliver(std::size_t message) const;
  const char* deliver(std::size_t message);
  void drop(std::size_t message);

  const char* settle(std::size_t at);
  const char* free_values(std::size_t at);
  const char* collect(std::size_t at);

  const char* set_clock(std::size_t at, std::int64_t ahead, bool verified);
  void copy_directory(std::size_t at);
  // Starts the copy under a new actor, in place of its replica.
  const char* start_copy();

  // Heals, lets every TTL pass and collects all garbage.
  const char* finish();

  const Replica& replica(std::size_t at) const { return replicas_[at]; }
  std::size_t size() const { return replicas_.size(); }
  KeyClock clock(std::size_t at) const;
  KeyView view(std::size_t at) const { return replicas_[at].key.view(clock(at)); }
  std::int64_t now() const { return now_; }
  const std::vector<Message>& messages() const { return messages_; }
  bool has_room() const { return oracle_.has_room(); }
  bool has_copy() const { return copy_ != nullptr; }
  const Counts& counts() const { return counts_; }
  std::uint64_t fingerprint() const;

 private:
  Dot next_dot(std::size_t at) const;
  void wrote(std::size_t at);
  std::int64_t next_amount(std::size_t at, const std::string& element) const;
  bool may_be_restored(std::size_t at) const;
  const char* receive(const Message& message);
  const char* after_step(std::size_t at);
  const char* after_background(std::size_t at, const std::string& read_before);
  const char* check_parts(std::size_t at) const;
  const char* check_reads(std::size_t at) const;
  const char* check_joins(std::size_t at) const;
  const char* check_losses(std::size_t at, const Events& ours, const Events& theirs,
                           const std::vector<KeyLoss>& losses) const;

  Options options_;
  std::vector<Replica> replicas_;
  std::vector<Message> messages_;
  std::shared_ptr<const Replica> copy_;
  std::size_t copy_of_ = 0;
  Oracle oracle_;
  std::int64_t now_ = 1;
  bool every_write_had_ttl_ = true;
  Counts counts_;
};

// The contents and the deadline, or "absent".
std::string text_of(const KeyState& state, const KeyView& view);
std::string text_of(const Command& command);

}  // namespace capstan::key_test
