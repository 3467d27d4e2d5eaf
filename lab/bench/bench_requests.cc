#include "lab/bench/bench_requests.h"

#include <algorithm>
#include <bit>

namespace capstan::lab {
namespace {

constexpr std::size_t kValueOffsets = 4096;  // consecutive workload values differ
constexpr std::uint64_t kScores = 1'000'000'000;

// Shuffles the numbers below `size`, a power of two. Each step is invertible modulo `size`.
std::uint64_t permuted(std::uint64_t n, std::uint64_t size) {
  for (int round = 0; round < 3; ++round) {
    n = (n * 0x9e3779b97f4a7c15 + 1) & (size - 1);
    n ^= n >> (std::countr_zero(size) / 2);
  }
  return n;
}

void assign_bench_key(std::string& key, std::uint64_t n, std::uint32_t bytes) {
  key.assign(bytes, '0');
  for (std::size_t at = bytes; at > 0 && n > 0; n /= 10) {
    key[--at] = static_cast<char>('0' + n % 10);
  }
}

}  // namespace

BenchRequests::BenchRequests(const BenchPlan& plan) : plan_(plan), rng_(plan.seed) {
  std::size_t size = plan.value_bytes;
  if (plan.workload) {
    generator_.emplace(*plan.workload, plan.seed);
    for (const Dataset& data : plan.workload->data) {
      size = std::max(size, static_cast<std::size_t>(data.value_bytes.high) + kValueOffsets);
    }
  }
  bytes_.resize(size);
  for (char& c : bytes_) c = static_cast<char>('!' + rng_.below(90));
}

void BenchRequests::next(BenchRequest& request) {
  if (generator_) return convert(generator_->next(), request);
  if (plan_.grow) {
    return fill(request, WorkloadAction::kInsert,
                permuted(plan_.seed + inserted_++, growth_keys_max(plan_.key_bytes)));
  }
  const bool get = plan_.operation == BenchOperation::kGet ||
                   (plan_.operation == BenchOperation::kMixed &&
                    rng_.below(100) < static_cast<std::uint64_t>(plan_.get_percent));
  fill(request, get ? WorkloadAction::kRead : WorkloadAction::kUpdate, rng_.below(plan_.keys));
}

void BenchRequests::fill(BenchRequest& request, WorkloadAction action, std::uint64_t record) {
  request.operation = plan_.operation;
  request.action = action;
  assign_bench_key(request.key, record, plan_.key_bytes);
  request.value = bytes_;
  if (plan_.operation == BenchOperation::kIncr) request.key.insert(0, "counter:");
  if (plan_.operation == BenchOperation::kZadd) {
    request.count = static_cast<std::int64_t>(rng_.below(kScores));
  }
}

bool BenchRequests::next_preload(BenchRequest& request) {
  if (!plan_.preload) return false;
  if (!generator_) {
    if (preload_record_ == plan_.keys) return false;
    fill(request, WorkloadAction::kInsert, preload_record_++);
    return true;
  }
  for (; preload_dataset_ < plan_.workload->data.size(); ++preload_dataset_, preload_record_ = 0) {
    const Dataset& data = plan_.workload->data[preload_dataset_];
    const bool starts_empty =
        data.is_number() ? data.initial == 0 : data.type != ValueType::kRegister;
    if (starts_empty || preload_record_ == data.keys) continue;
    convert(generator_->preload(preload_dataset_, preload_record_++), request);
    if (data.is_number()) {
      request.action = WorkloadAction::kIncrement;
      request.count = data.initial;
    }
    return true;
  }
  return false;
}

void BenchRequests::convert(const WorkloadOperation& op, BenchRequest& request) const {
  const Dataset& data = plan_.workload->data[op.dataset];
  request.then_update = op.action == WorkloadAction::kReadModifyWrite ||
                        (op.action == WorkloadAction::kUpdate && data.type == ValueType::kSiblings);
  request.action = request.then_update ? WorkloadAction::kRead : op.action;
  request.type = data.type;
  request.key = op.key;
  request.value = std::string_view(bytes_).substr(op.serial % kValueOffsets, op.value_bytes);
  request.count = op.count;
  if (op.action == WorkloadAction::kScan) request.operand = data.range_end();
  if (op.action == WorkloadAction::kAdd) request.operand = op.value();
}

std::uint64_t growth_keys_max(std::uint32_t key_bytes) {
  return std::uint64_t{1} << std::min(key_bytes * 332 / 100, 63U);  // a digit holds 3.32 bits
}

std::string bench_key(std::uint64_t n, std::uint32_t bytes) {
  std::string key;
  assign_bench_key(key, n, bytes);
  return key;
}

}  // namespace capstan::lab
