// Executes workload operations against one cluster and records what the client saw.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "lab/run/recorded_clients.h"
#include "lab/run/workload.h"

namespace capstan::lab {

// kCp and kApCrdt use the atomic commands of each type. kApLww keeps every type in a register,
// which the client reads, changes and writes back: AP mode has no compare-and-set.
enum class Deployment : std::uint8_t { kCp, kApLww, kApCrdt };

enum class Completion : std::uint8_t {
  kAcknowledged,  // ok or ok-local
  kDeclined,      // a bounded counter holds less than the amount, which is a valid answer
  kNoRights,      // it holds enough, but this node may not spend it
  kRefused,       // certainly not applied
  kUnknown,
};
inline constexpr std::string_view kCompletions[] = {"acknowledged", "declined", "refused_no_rights",
                                                    "refused", "unknown"};

// The ID of a write is the part of its value before the first dot.
std::string write_id_in(std::string_view value);

struct KeyContent {
  std::string writer = {};               // ID of the write that a register holds; empty if absent
  std::vector<std::string> values = {};  // set elements, siblings, or a register's value
  std::int64_t number = 0;
  std::string context = {};  // of siblings
};

struct ExecutedOperation {
  WorkloadOperation planned = {};
  std::uint32_t node = 0;
  Micros start = 0, end = 0;
  Completion completion = Completion::kUnknown;
  Outcome outcome = Outcome::kUnknown;  // of the last request
  Reason reason = Reason::kNone;
  std::string id = {};                    // of a write
  std::vector<std::string> parents = {};  // IDs of the writes that it knowingly replaced
  std::size_t rows = 0;                   // returned by a scan
};

struct PreloadBatch {
  std::uint32_t node = 0;
  TxnRequest request = {};
};

class WorkloadClient {
 public:
  // `workload` outlives the client. `ask` never answers within the call.
  WorkloadClient(const Workload& workload, Deployment deployment, Ask ask,
                 std::function<Micros()> clock);

  // The requests that load the initial data. Each node gets an equal share of the rights to a
  // bounded counter.
  std::vector<PreloadBatch> plan_preload(WorkloadGenerator& generator, std::uint32_t nodes);
  void begin(std::uint32_t node, WorkloadOperation planned);
  // An unrecorded read. Passes nullopt if the node did not answer it.
  void inspect(std::uint32_t node, std::uint32_t dataset, const std::string& key,
               std::function<void(std::optional<KeyContent>)> done);

  std::size_t open() const { return open_; }
  // Call these only when no operation is open.
  std::vector<ExecutedOperation> take_operations() { return std::move(operations_); }
  // The single-key requests to registers, with write IDs for values.
  History take_history() { return std::move(history_); }

 private:
  const Dataset& data_of(std::size_t index) const {
    return workload_.data[operations_[index].planned.dataset];
  }
  bool in_register(const Dataset& data) const {
    return deployment_ == Deployment::kApLww || data.type == ValueType::kRegister;
  }
  RequestBody read_request(const Dataset& data, const std::string& key) const;
  KeyContent content_in(const Dataset& data, const ClientReply& reply) const;
  void send(std::size_t index, OpKind kind, RequestBody body, ClientCallback done);
  void write(std::size_t index, const KeyContent& seen);
  void finish(std::size_t index, const ClientReply& reply, Completion completion);

  const Workload& workload_;
  Deployment deployment_;
  Ask ask_;
  std::function<Micros()> clock_;
  std::vector<ExecutedOperation> operations_;
  History history_;
  std::size_t open_ = 0;
};

Completion completion_of(const ClientReply& reply);

}  // namespace capstan::lab
