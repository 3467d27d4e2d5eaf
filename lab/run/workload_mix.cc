#include "lab/run/workload_mix.h"

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "lab/check/elements.h"
#include "lab/run/typed_commands.h"
#include "node/config/option_values.h"

namespace capstan::lab {
namespace {

std::int64_t signed_amount(const WorkloadOperation& op) {
  return op.action == WorkloadAction::kDecrement ? -op.count : op.count;
}

std::vector<std::string> write_command(ValueType type, const WorkloadOperation& op,
                                       const KeyContent& seen) {
  switch (type) {
    case ValueType::kCounter:
      return {"incrby", op.key, std::to_string(signed_amount(op))};
    case ValueType::kBounded:
      return {signed_amount(op) < 0 ? "bounded.take" : "bounded.add", op.key,
              std::to_string(op.count)};
    case ValueType::kSet:
      return {"sadd", op.key, op.value()};
    default:
      if (seen.values.empty()) return {"mv.set", op.key, op.value()};
      return {"mv.set", op.key, op.value(), seen.context};
  }
}

// A number is stored as "ID.42", and a set as "ID.element,element".
std::string register_value(const Dataset& data, const WorkloadOperation& op,
                           const KeyContent& seen) {
  std::string text = write_id_in(op.value()) + '.';
  if (data.is_number()) return text + std::to_string(seen.number + signed_amount(op));
  if (data.type != ValueType::kSet) return op.value();
  for (const std::string& element : seen.values) text += element + ',';
  return text + op.value();
}

TxnRequest transaction_of(auto request) {
  TxnRequest txn;
  txn.success.emplace_back().op = std::move(request);
  return txn;
}

class MixApplication final : public DeclaredApplication {
 public:
  MixApplication(const Workload& workload, const PlanOptions& plan, AppClient& client,
                 WorkloadRun& run)
      : data_(workload.data),
        nodes_(plan.nodes),
        client_(client),
        run_(run),
        generator_(workload, plan.seed, true) {
    for (std::uint32_t dataset = 0; dataset < data_.size(); ++dataset) {
      for (std::size_t action = 0; action < kWorkloadActions.size(); ++action) {
        if (data_[dataset].mix[action] > 0)
          types_.emplace_back(dataset, static_cast<WorkloadAction>(action));
      }
    }
    for (const auto& [dataset, action] : types_) run.declares_writes |= !is_read(action);
    client.recorder().abbreviate = write_id_in;
    client.on_finish = [this](const ExecutedOperation& op) {
      if (op.planned.action == WorkloadAction::kInsert && op.served())
        generator_.acknowledge(op.planned);
    };
  }

  void set_up() override {
    plan_preload();
    preload_next();
  }

  void begin(const PlannedOperation& due) override {
    start({{.client = due.user, .node = due.node}}, generator_.next());
  }

  std::vector<OperationType> types() override {
    std::vector<OperationType> all;
    all.reserve(types_.size());
    for (const auto& [dataset, action] : types_)
      all.push_back({std::string(to_text(action)) + ' ' + data_[dataset].name, is_read(action)});
    return all;
  }

  void begin_chosen(const ChosenOperation& chosen) override {
    ExecutedOperation op{{.client = chosen.user, .node = chosen.node}};
    op.is_chosen = true;
    op.pause = chosen.pause;
    const auto draw = [&](UniformRange range) {
      const std::size_t index = op.draws.size();
      const std::int64_t size = range.high - range.low + 1;
      const std::int64_t offset =
          index < chosen.draws.size() ? chosen.draws[index].value - range.low : 0;
      op.draws.push_back({range.low + (offset % size + size) % size, range.low, range.high});
      return op.draws.back().value;
    };
    const auto [dataset, action] = types_.at(chosen.type);
    const Dataset& data = data_[dataset];
    const std::int64_t record = draw({0, static_cast<std::int64_t>(data.keys) - 1});
    WorkloadOperation planned =
        generator_.next(dataset, action, static_cast<std::uint64_t>(record));
    if (data.is_number() && !is_read(action)) planned.count = draw(data.amount);
    start(std::move(op), std::move(planned));
  }

  void inspect() override {
    constexpr int kReadsInFlight = 64;
    for (int i = 0; i < kReadsInFlight; ++i) inspect_next();
  }

 private:
  void start(ExecutedOperation op, WorkloadOperation planned) {
    op.planned = std::move(planned);
    op.name = to_text(op.planned.action);
    op.kind = is_read(op.planned.action) ? OpKind::kQuery : OpKind::kUpdate;
    if (op.is_write()) unread_.emplace(op.planned.key, op.planned.dataset);
    client_.begin(std::move(op), std::bind_front(&MixApplication::run, this));
  }
  bool in_register(const Dataset& data) const {
    return run_.deployment.model == DataModel::kLww || data.type == ValueType::kRegister;
  }
  void plan_preload();
  void preload_next();
  void inspect_next();
  TxnRequest read_request(const Dataset& data, const std::string& key) const;
  KeyContent content_in(const Dataset& data, const TxnResult& result) const;
  void run(ExecutedOperation& op);
  void write(ExecutedOperation& op, const KeyContent& seen);

  const std::vector<Dataset>& data_;
  std::uint32_t nodes_;
  AppClient& client_;
  WorkloadRun& run_;
  WorkloadGenerator generator_;
  std::vector<std::pair<std::uint32_t, WorkloadAction>> types_;  // with the dataset of each
  std::vector<std::pair<std::uint32_t, TxnRequest>> preload_;    // with the node of each
  std::map<std::string, std::uint32_t> unread_;                  // written keys and their datasets
};

void MixApplication::plan_preload() {
  constexpr std::size_t kBatchBytes = std::size_t{128} * 1024;
  std::vector<std::size_t> current(nodes_), room(nodes_);
  const auto append = [&](std::uint32_t node, std::size_t value_bytes) -> RequestOp& {
    const std::size_t bytes = value_bytes + 128;
    if (bytes > room[node]) {
      current[node] = preload_.size();
      room[node] = std::max(bytes, kBatchBytes);
      preload_.emplace_back(node, TxnRequest());
    }
    room[node] -= bytes;
    return preload_[current[node]].second.success.emplace_back();
  };
  for (std::uint32_t dataset = 0; dataset < data_.size(); ++dataset) {
    const Dataset& data = data_[dataset];
    if (data.type != ValueType::kRegister && data.initial == 0) continue;
    for (std::uint32_t record = 0; record < data.keys; ++record) {
      WorkloadOperation op = generator_.preload(dataset, record);
      if (in_register(data)) {
        const std::string value = register_value(data, op, {.number = data.initial});
        append(0, value.size()).op = PutRequest{.key = op.key, .value = value};
        continue;
      }
      for (std::uint32_t node = 0; node < nodes_; ++node) {
        // The shares add up to `initial`, and the nodes take turns at the remainder.
        op.count = (data.initial + (node + record) % nodes_) / nodes_;
        if (op.count > 0) append(node, 0).op = DataRequest{write_command(data.type, op, {})};
      }
    }
  }
}

void MixApplication::preload_next() {
  if (preload_.empty()) return;
  client_.maintain(preload_.back().first, std::move(preload_.back().second),
                   [this](const TxnResult&) { preload_next(); });
  preload_.pop_back();
}

void MixApplication::inspect_next() {
  if (unread_.empty()) return;
  const auto next = unread_.extract(unread_.begin());
  const Dataset& data = data_[next.mapped()];
  client_.maintain(0, read_request(data, next.key()),
                   [this, &data, key = next.key()](const TxnResult& result) {
                     run_.final_state[key] = content_in(data, result);
                     inspect_next();
                   });
}

TxnRequest MixApplication::read_request(const Dataset& data, const std::string& key) const {
  if (in_register(data) || data.type == ValueType::kCounter)
    return transaction_of(RangeRequest{.range = {key, ""}});
  return single_command(read_command(data.type, key));
}

KeyContent MixApplication::content_in(const Dataset& data, const TxnResult& result) const {
  KeyContent content;
  std::string text;
  if (const auto* read = std::get_if<DataResult>(&result.responses.at(0).result)) {
    text = content_of(data.type, *read).value_or("");
    if (data.type == ValueType::kSiblings && !text.empty())
      content.context = siblings_context(*read);
  } else if (const auto& kvs = std::get<RangeResult>(result.responses[0].result).kvs;
             !kvs.empty()) {
    text = kvs.front().value;
    if (in_register(data)) {
      content.writer = write_id_in(text);
      if (data.is_number() || data.type == ValueType::kSet)
        text.erase(0, content.writer.size() + 1);
    }
  }
  if (data.is_number()) {
    content.number = node::integer_value(text).value_or(0);
  } else {
    for (const std::string_view value : values_in(text)) content.values.emplace_back(value);
  }
  return content;
}

void MixApplication::run(ExecutedOperation& op) {
  const WorkloadOperation& planned = op.planned;
  const Dataset& data = data_[planned.dataset];
  if (planned.action == WorkloadAction::kScan) {
    const RangeRequest scan{.range = {planned.key, data.range_end()}, .limit = planned.count};
    return client_.send(op, transaction_of(scan), [this, &op](const TxnResult& result) {
      op.rows = std::get<RangeResult>(result.responses.at(0).result).kvs.size();
      client_.finish(op, Completion::kAcknowledged);
    });
  }
  const bool modifies = planned.action == WorkloadAction::kReadModifyWrite;
  const bool reads_first = modifies || data.type == ValueType::kSiblings ||
                           (in_register(data) && data.type != ValueType::kRegister);
  if (op.is_write() && !reads_first) return write(op, {});
  const auto then = [this, &op, &data](const TxnResult& result) {
    if (!op.is_write()) return client_.finish(op, Completion::kAcknowledged);
    const KeyContent seen = content_in(data, result);
    if (data.is_number())
      op.transcript = "read " + std::to_string(seen.number) + ", wrote " +
                      std::to_string(seen.number + signed_amount(op.planned));
    if (data.type == ValueType::kBounded && seen.number + signed_amount(op.planned) < 0) {
      op.transcript.clear();
      return client_.finish(op, Completion::kDeclined);
    }
    write(op, seen);
  };
  client_.send(op, read_request(data, planned.key), then, modifies);
}

void MixApplication::write(ExecutedOperation& op, const KeyContent& seen) {
  const WorkloadOperation& planned = op.planned;
  const Dataset& data = data_[planned.dataset];
  op.id = write_id_in(planned.value());
  op.parents.clear();
  if (data.type != ValueType::kSet && !seen.writer.empty()) op.parents.push_back(seen.writer);
  if (data.type == ValueType::kSiblings) {
    for (const std::string& value : seen.values) op.parents.push_back(write_id_in(value));
  }
  if (!data.is_number())
    op.transcript = (seen.writer.empty() ? "" : "read version " + seen.writer + ", ") +
                    "wrote version " + op.id;
  TxnRequest txn;
  if (planned.action == WorkloadAction::kDelete) {
    txn = transaction_of(DeleteRangeRequest{.range = {planned.key, ""}});
  } else if (in_register(data)) {
    txn = transaction_of(
        PutRequest{.key = planned.key, .value = register_value(data, planned, seen)});
  } else {
    txn = single_command(write_command(data.type, planned, seen));
  }
  // A read-modify-write means to replace only the value that it read.
  const bool blind =
      data.type == ValueType::kRegister && planned.action != WorkloadAction::kReadModifyWrite;
  client_.send(op, std::move(txn), [this, &op, blind](const TxnResult& result) {
    if (const auto& replaced = client_.recorder()[op.requests.back()].previous; blind && replaced) {
      op.parents.push_back(*replaced);
      op.transcript += " over " + *replaced;
    }
    const auto* reply = std::get_if<DataResult>(&result.responses.at(0).result);
    const auto* error = reply != nullptr ? std::get_if<DataError>(&reply->value) : nullptr;
    if (error == nullptr) return client_.finish(op, Completion::kAcknowledged);
    client_.finish(op, error->text.contains("the counter has only") ? Completion::kDeclined
                                                                    : Completion::kRefused);
  });
}

}  // namespace

std::unique_ptr<DeclaredApplication> mix_application(const Workload& workload,
                                                     const PlanOptions& plan, AppClient& client,
                                                     WorkloadRun& run) {
  return std::make_unique<MixApplication>(workload, plan, client, run);
}

}  // namespace capstan::lab
