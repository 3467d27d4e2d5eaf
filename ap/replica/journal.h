// Collects the output of one event-loop iteration, and tracks which state is durable.
//
// Each Ready that has WAL records gets a number and a summary of the state that the records
// produce. The summary becomes durable() when the disk confirms that number.
//
// Invariants: numbers are consecutive, and durable().forgotten never falls.
#pragma once

#include <cstdint>
#include <deque>
#include <string>
#include <utility>

#include "ap/replica/replica_io.h"

namespace capstan::ap {

class Journal {
 public:
  // The fields of a heartbeat that must be durable before a peer sees them.
  struct Summary {
    VersionVector vector;
    Hash128 digest;
    std::uint64_t ahead_hash = 0;
    Stamp forgotten;
    Micros time = 0;
    std::uint64_t group = 0;
    bool keeps_back = false;
    std::uint64_t past_lives = 0;
    ConflictSummary conflicts = {};
  };

  // WAL replay produces no output, because the original run has produced it.
  void set_replaying(bool replaying) { replaying_ = replaying; }
  bool replaying() const { return replaying_; }

  void log_data(std::string head, SharedBytes body);
  void log_pushed(SharedBytes delta);
  void log_mark(std::string mark);
  void report(Event event) { ready_.events.push_back(std::move(event)); }
  void report_revived(std::string key);
  Changes& changes() { return ready_.changes; }
  void send(MemberId to, Body&& body) { ready_.send_now.emplace_back(to, std::move(body)); }
  // Also counts the message in sync_bytes().
  void send_sync(MemberId to, Body body, bool after_durable = false);
  SyncBytes& sync_bytes() { return sync_bytes_; }
  const SyncBytes& sync_bytes() const { return sync_bytes_; }

  bool has_records() const { return !ready_.records.empty(); }
  // Numbers the records. Call it directly before take() if has_records().
  void seal(Summary summary);
  Ready take();
  std::uint64_t next_number() const { return sealed_ + 1; }

  // The records of Ready `number`, and all earlier ones, are durable.
  void persisted(std::uint64_t number);
  bool is_persisted(std::uint64_t number) const { return number <= sealed_ - pending_.size(); }
  bool all_persisted() const { return pending_.empty() && !has_records(); }
  const Summary& durable() const { return durable_; }
  void recovered(Summary summary) { durable_ = std::move(summary); }
  // Publishes the timestamp of a collected tombstone without a disk write.
  void raise_forgotten(Stamp stamp);

 private:
  Ready ready_;
  bool replaying_ = false;
  SyncBytes sync_bytes_;
  std::uint64_t sealed_ = 0;
  std::deque<Summary> pending_;  // the last one belongs to Ready number sealed_
  Summary durable_;
};

}  // namespace capstan::ap
