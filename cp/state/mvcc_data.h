// The rows of the CP state machine, for the commands of datatypes/data_command.h.
//
// Writes must happen between Mvcc::begin() and Mvcc::end().
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "cp/state/lease.h"
#include "cp/state/mvcc.h"
#include "datatypes/data_command.h"

namespace capstan::cp {

class MvccData final : public EngineStore {
 public:
  // `has_limits`: the command has a budget, which a node adds only at cluster version 2.
  MvccData(Mvcc& mvcc, const Leases& leases, bool has_limits = false, bool version_4 = false,
           bool version_5 = false);

  // The last revision that changed the key's string, collections, expiry time or existence.
  Revision last_change(const std::string& key) const;

  std::optional<std::string> get(const std::string& name) const override;
  bool has(const std::string& name) const override;
  bool lacks_generation(const std::string& key) const override;
  void scan(const std::string& from, const std::string& to, const Visitor& visit) const override;
  void names(const std::string& from, const std::string& to,
             const NameVisitor& visit) const override;
  const Table& table() const override { return mvcc_.table(); }
  void scan_index(Space space, ByteView from, ByteView to, bool backwards,
                  const Visitor& visit) const override;

  void put(const std::string& name, std::string value) override {
    write(name, std::move(value), How::kPut);
  }
  void add(const std::string& name, std::int64_t by) override;
  void keep(const std::string& name) override;
  void erase(const std::string& name) override { remove(name, How::kErased); }
  void drop(const std::string& name) override { remove(name, How::kDropped); }
  void end(const std::string& name) override { remove(name, How::kEnded); }
  void reclaim(const std::string& name) override { remove(name, How::kReclaimed); }
  void evict(const std::string& key) override;
  void retired(const std::string& key, bool expired) override;
  void count_expiry() override { ++mvcc_.removals().expired; }

  bool decides() const override { return true; }
  bool legacy_rules() const override { return legacy_; }
  bool version_4() const override { return version_4_; }
  bool version_5() const override { return version_5_; }
  bool has_streams() const override { return table().total(kStreamIndex[0]).has_value(); }
  bool chunks_by_size() const override { return false; }
  std::string unique_name() const override;
  // The log is the only writer, and the counter is the revision that the command creates.
  sequence::Author next_author() const override {
    return {"", static_cast<std::int64_t>(next(mvcc_.facts().revision).value)};
  }
  void name_list_event(std::string_view event) override { mvcc_.events().name_list_event(event); }

  bool expires() const override { return mvcc_.moments().any(); }
  std::int64_t now() const override { return mvcc_.clock().now(lease_time_) / kMillisecond; }
  std::int64_t latest_now() const override {
    return mvcc_.clock().ttl_start(lease_time_) / kMillisecond;
  }
  std::optional<std::int64_t> unix_offset() const override { return mvcc_.clock().offset_ms(); }
  std::optional<std::int64_t> moment(const std::string& key) const override;
  void set_moment(const std::string& key, std::int64_t moment) override;

 private:
  using How = KeyEvents::How;

  void write(const std::string& name, std::string value, How how);
  void remove(const std::string& name, How how);
  // Also updates the indexes and the events. Returns whether the element existed.
  bool set_element(const std::string& name, const std::optional<std::string>& value, How how);
  // Makes last_change() see that the key has lost a row.
  void note_removal(const std::string& key);

  Mvcc& mvcc_;
  const Micros lease_time_;
  const bool legacy_;
  const bool version_4_, version_5_;
};

}  // namespace capstan::cp
