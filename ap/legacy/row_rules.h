// Requests and background work on the rows of cluster versions 1 to 4 (ap/engine/data_rules.h).
//
// The value, the elements and the TTL of a key are rows that replicate separately. Seals, marks and
// suspended TTLs keep them together. These rules must stay as the releases have them, because a
// cluster can have members that run those.
//
//   row_rules.cc      background work
//   row_requests.cc   reads and writes
//   row_trials.cc     the writes that need a wait or a trial
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "ap/engine/data_rules.h"
#include "ap/engine/key_count.h"
#include "ap/legacy/legacy.h"
#include "ap/legacy/reclaimer.h"
#include "datatypes/data_removals.h"
#include "datatypes/legacy/rank_index.h"

namespace capstan::ap::legacy {

class RowRules final : private RowRequests, public DataRules {
 public:
  RowRules(const EngineConfig& config, Replica& replica, Table& table)
      : DataRules(this),
        config_(config),
        replica_(replica),
        table_(table),
        rank_indexes_(table, Space::kCell, is_tombstone) {}

  void each_string(const KeyBounds& bounds, RequestBudget& budget,
                   const StringVisitor& visit) override;
  bool try_get(ByteView key, CommandBatch& results) override;
  bool may_scan_at_once(const DataRequest& read) const override;
  std::optional<std::string> last_key_of_page(const KeyBounds& bounds, std::int64_t limit,
                                              std::int64_t steps) override;
  PutResult put(const PutRequest& request, std::string value, Write write) override;
  DeleteRangeResult erase(const DeleteRangeRequest& request, Write write) override;
  DataResult run(const DataCommand& command, const DataRequest& request, Write write) override;

  Swept sweep(const Sweep& turn) override;
  void each_second(bool collects) override;

  void begin_turn(bool is_congested) override { reclaimer_.begin_turn(is_congested); }
  void tick() override;
  void after_merge(bool may_send, bool may_write) override;
  void clock_verified() override;
  bool prepare(const RequestBody& write, const std::function<bool()>& may_apply) override;
  bool needs_trial(AnyWrite write) override;
  void before_grant(std::int64_t lease, RequestBudget& budget) override;
  void after_write(Executed& done) override;
  bool awaits_contents(const Request* request, bool all_reachable) const override;
  std::optional<KeyCount> deleted_keys(bool may_scan) const override;

 private:
  bool has_expired(ByteView key) const;
  // Every live key in the bounds, ascending, with its cell.
  void scan(const KeyBounds& bounds, RequestBudget& budget, const Visitor& visit);
  bool discard_expired(const KeyBounds& bounds, RequestBudget& budget);
  void count_as_write(Executed& done) const;

  bool exceeds_estimate(const RequestBody& write);
  bool exceeds_estimate(const PutRequest& write);
  bool exceeds_estimate(const DataRequest& write);
  bool holds_collection(const std::string& key) const;
  bool drops_collection(const std::string& key, bool replaces) const;
  bool drops_collection(const TxnRequest& txn) const;
  bool drops_collection(const DataCommand& command, const DataRequest& request) const;
  bool has_remains(const std::string& replaced_key);
  bool has_remains(const TxnRequest& txn);
  bool has_remains(const DataCommand& command, const DataRequest& request);

  void forget_lasting();
  bool forget_beaten(const data::Removal& removal, const std::string& marker, std::size_t& left);

  const EngineConfig& config_;
  Replica& replica_;
  const Table& table_;
  MarkResolver marks_{replica_, table_};
  Reclaimer reclaimer_{replica_, table_, marks_};
  ExpiryStandby standby_;
  RankIndexBuilder rank_indexes_;
  std::string lasting_from_;  // where forget_lasting() continues; empty at the start of a pass
};

}  // namespace capstan::ap::legacy
