// Requests and background work on a replica that stores keys (ap/engine/data_rules.h).
//
// Invariant: a request needs no earlier cleanup, and never waits for background work.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "ap/engine/data_rules.h"
#include "ap/engine/key_reclaimer.h"
#include "ap/engine/marker_sweeper.h"

namespace capstan::ap {

class KeyRules final : public DataRules {
 public:
  KeyRules(Replica& replica, const Table& table) : replica_(replica), table_(table) {}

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

 private:
  Replica& replica_;
  const Table& table_;
  KeyReclaimer reclaimer_{replica_, table_};
  MarkerSweeper markers_{replica_};
};

}  // namespace capstan::ap
