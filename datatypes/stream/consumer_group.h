// One consumer group of a stream: its position, its consumers and its pending entries.
//
// Invariant: a pending entry has one row in the group's list and one in its consumer's list, and
// counts in both. Every change is stored before its function returns.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "datatypes/stream/stream.h"

namespace capstan::stream {

class ConsumerGroup {
 public:
  struct Consumer {
    std::int64_t seen_at = 0, pending = 0;
  };
  struct Delivery {
    std::string consumer;
    std::int64_t time = 0, count = 1;
  };

  ConsumerGroup(Stream& stream, const std::string& name);
  static std::vector<std::string> names(const Stream& stream);

  bool exists() const { return exists_; }
  Id last_delivered() const { return last_; }
  std::optional<std::int64_t> entries_read() const { return read_; }
  std::optional<std::int64_t> lag() const;
  std::int64_t pending_count() const { return pending_; }

  // Creates the group if necessary.
  void set_position(Id last, std::optional<std::int64_t> entries_read);
  // Moves past the next entries, and returns them.
  std::vector<Id> advance(std::size_t limit);
  void destroy();

  std::vector<std::string> consumers() const;
  std::optional<Consumer> consumer(const std::string& name) const;
  // Creates the consumer, or records that it was seen.
  void touch(const std::string& name);
  // Returns the number of pending entries that it had.
  std::size_t remove_consumer(const std::string& name);

  // `owner` is null for those of all consumers.
  std::vector<Id> pending(const std::string* owner, Range range, std::size_t limit,
                          bool backwards = false) const;
  std::optional<Delivery> delivery(Id id) const;
  // Replaces an earlier delivery. The consumer must exist.
  void deliver(Id id, const Delivery& delivery);
  // Returns false if the entry was not pending.
  bool acknowledge(Id id);

 private:
  std::string pending_prefix(const std::string* owner) const;
  void save_consumer(const std::string& name, const Consumer& consumer);
  void count_pending(const std::string& owner, int change);

  Stream& stream_;
  DataStore& store_;
  const std::string row_;
  std::string prefix_;  // of its other rows
  bool exists_ = false;
  Id last_;
  std::optional<std::int64_t> read_;
  std::int64_t pending_ = 0;
};

}  // namespace capstan::stream
