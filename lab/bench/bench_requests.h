// The request stream of a benchmark. It depends only on the plan and its seed.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "core/api/request.h"
#include "lab/bench/bench_plan.h"

namespace capstan::lab {

// What an app (lab/bench/bench_app.h) needs to check the reply to a request.
struct AppStep {
  std::string_view name = {};  // in reports; a string literal
  Micros sent = 0;
  std::uint64_t record = 0;
  std::uint8_t kind = 0;    // defined by the app
  std::int64_t number = 0;  // defined by the kind
  bool reserves_record = false;
  bool is_checked = true;
};

struct BenchRequest {
  BenchOperation operation = BenchOperation::kPut;  // kHset, kZadd and kIncr replace the action
  WorkloadAction action = WorkloadAction::kRead;
  ValueType type = ValueType::kRegister;
  std::string key = {};
  std::string_view value = {};  // valid as long as the stream
  std::string operand = {};     // the end of a scan, a set element or the context of siblings
  std::int64_t count = 0;       // a scan length, an amount or a score
  bool then_update = false;     // this read is the first half of a read-modify-write

  // An app sets `action`, `step`, and either a Redis command or an etcd call.
  AppStep step = {};
  std::vector<std::string> words = {};
  std::variant<std::monostate, RangeRequest, TxnRequest, DeleteRangeRequest> call = {};
};

class BenchRequests {
 public:
  explicit BenchRequests(const BenchPlan& plan);

  // Both reuse the memory of `request`.
  void next(BenchRequest& request);
  bool next_preload(BenchRequest& request);  // false once every key is loaded

 private:
  void fill(BenchRequest& request, WorkloadAction action, std::uint64_t record);
  void convert(const WorkloadOperation& op, BenchRequest& request) const;

  const BenchPlan plan_;
  Rng rng_;
  std::optional<WorkloadGenerator> generator_;
  std::string bytes_;  // every value is a part of these
  std::uint32_t preload_dataset_ = 0;
  std::uint64_t preload_record_ = 0;
  std::uint64_t inserted_ = 0;  // with BenchPlan::grow
};

// The number of distinct keys that BenchPlan::grow can insert. It is a power of two.
std::uint64_t growth_keys_max(std::uint32_t key_bytes);

// The last `bytes` decimal digits of `n`, padded with zeros.
std::string bench_key(std::uint64_t n, std::uint32_t bytes);

}  // namespace capstan::lab
