// The part of an engine that depends on how its replica stores the data of clients.
//
// ap/engine/key_rules.h implements it for keys, and ap/legacy for cluster versions 1 to 4.
//
// Invariant: an object serves one layout. The engine replaces it when the conversion begins.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "ap/engine/client_store.h"
#include "ap/legacy/legacy.h"
#include "core/api/command_batch.h"
#include "core/api/key_range.h"
#include "datatypes/data_command.h"
#include "datatypes/request_budget.h"

namespace capstan::ap {

class DataRules {
 public:
  // ap/engine/requests.h has checked the request, and discards the result if `budget` is exceeded.
  struct Write {
    Executed& done;
    RequestBudget& budget;
    bool has_trial;  // it runs as a trial, or has done so
  };
  // Takes a function that reads the string. Returns false to stop.
  using StringVisitor = std::function<bool(const std::function<KeyValue()>& read)>;

  struct Sweep {
    Micros upto;       // the deadlines up to this time are due
    Micros delay;      // for which this member leaves work to the earlier ones
    Micros monotonic;  // the time of the turn
    std::size_t rank;  // the number of reachable members before this one
    bool may_write;
    bool has_room;  // the table may change
  };
  struct Swept {
    bool has_begun = false;
    std::optional<Micros> again_in = {};  // set if more work may be due
  };

  virtual ~DataRules() = default;

  // ---- Requests
  virtual void each_string(const KeyBounds& bounds, RequestBudget& budget,
                           const StringVisitor& visit) = 0;
  // Returns false, and adds no result, if the key holds a collection or a very large string.
  virtual bool try_get(ByteView key, CommandBatch& results) = 0;
  // Whether the read may scan without a job.
  virtual bool may_scan_at_once(const DataRequest& read) const = 0;
  // The last of the first `limit` keys. nullopt: a search of `steps` does not find that many.
  virtual std::optional<std::string> last_key_of_page(const KeyBounds& bounds, std::int64_t limit,
                                                      std::int64_t steps) = 0;
  // `value` replaces that of the request.
  virtual PutResult put(const PutRequest& request, std::string value, Write write) = 0;
  virtual DeleteRangeResult erase(const DeleteRangeRequest& request, Write write) = 0;
  virtual DataResult run(const DataCommand& command, const DataRequest& request, Write write) = 0;

  // ---- Background work
  virtual Swept sweep(const Sweep& turn) = 0;
  // Follows a sweep once a second. `collects`: this member removes the stable markers.
  virtual void each_second(bool collects) = 0;

  // Null unless the replica stores rows.
  legacy::RowRequests* rows() const { return rows_; }

 protected:
  explicit DataRules(legacy::RowRequests* rows = nullptr) : rows_(rows) {}

 private:
  legacy::RowRequests* const rows_;
};

// The rules for the layout that the replica has now.
std::unique_ptr<DataRules> make_data_rules(const EngineConfig& config, Replica& replica,
                                           Table& table);

}  // namespace capstan::ap
