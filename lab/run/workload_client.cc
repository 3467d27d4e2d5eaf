#include "lab/run/workload_client.h"

#include <utility>

#include "lab/check/elements.h"
#include "node/config/option_values.h"

namespace capstan::lab {
namespace {

constexpr std::size_t kPreloadBatchBytes = std::size_t{128} * 1024;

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

}  // namespace

std::string write_id_in(std::string_view value) {
  return std::string(value.substr(0, value.find('.')));
}

Completion completion_of(const ClientReply& reply) {
  if (reply.outcome == Outcome::kUnknown) return Completion::kUnknown;
  if (reply.outcome == Outcome::kFailed) return Completion::kRefused;
  for (const DataResult& result : reply.data) {
    const auto* error = std::get_if<DataError>(&result.value);
    if (error == nullptr) continue;
    if (error->text.contains("the counter has only")) return Completion::kDeclined;
    return error->text.starts_with("TRYAGAIN") ? Completion::kNoRights : Completion::kRefused;
  }
  return Completion::kAcknowledged;
}

WorkloadClient::WorkloadClient(const Workload& workload, Deployment deployment, Ask ask,
                               std::function<Micros()> clock)
    : workload_(workload),
      deployment_(deployment),
      ask_(std::move(ask)),
      clock_(std::move(clock)) {}

std::vector<PreloadBatch> WorkloadClient::plan_preload(WorkloadGenerator& generator,
                                                       std::uint32_t nodes) {
  std::vector<PreloadBatch> batches;
  std::vector<std::size_t> current(nodes), room(nodes);
  const auto append = [&](std::uint32_t node, std::size_t value_bytes) -> RequestOp& {
    const std::size_t bytes = value_bytes + 128;
    if (bytes > room[node]) {
      current[node] = batches.size();
      room[node] = std::max(bytes, kPreloadBatchBytes);
      batches.push_back({.node = node});
      batches.back().request.in_order = true;
    }
    room[node] -= bytes;
    return batches[current[node]].request.success.emplace_back();
  };
  for (std::uint32_t dataset = 0; dataset < workload_.data.size(); ++dataset) {
    const Dataset& data = workload_.data[dataset];
    if (data.type != ValueType::kRegister && data.initial == 0) continue;
    for (std::uint64_t record = 0; record < data.keys; ++record) {
      WorkloadOperation op = generator.preload(dataset, record);
      if (in_register(data)) {
        const std::string value = register_value(data, op, {.number = data.initial});
        append(0, value.size()).op = PutRequest{.key = op.key, .value = value};
        history_.push_back({.client = static_cast<std::uint32_t>(history_.size()),
                            .kind = OpKind::kPut,
                            .key = op.key,
                            .value = write_id_in(value),
                            .start = -kLoadDurationMax,
                            .end = -kLoadDurationMax + 1,
                            .outcome = Outcome::kOk,
                            .saw_previous = true});
        continue;
      }
      for (std::uint32_t node = 0; node < nodes; ++node) {
        op.count = (data.initial + node) / nodes;  // the shares add up to `initial`
        if (op.count > 0) append(node, 0).op = DataRequest{write_command(data.type, op, {})};
      }
    }
  }
  return batches;
}

RequestBody WorkloadClient::read_request(const Dataset& data, const std::string& key) const {
  if (in_register(data) || data.type == ValueType::kCounter)
    return RangeRequest{.range = {key, ""}};
  return single_command(read_command(data.type, key));
}

KeyContent WorkloadClient::content_in(const Dataset& data, const ClientReply& reply) const {
  KeyContent content;
  std::string text;
  if (!reply.kvs.empty()) {
    text = reply.kvs.front().value;
    if (in_register(data)) {
      content.writer = write_id_in(text);
      if (data.is_number() || data.type == ValueType::kSet)
        text.erase(0, content.writer.size() + 1);
    }
  } else if (!reply.data.empty()) {
    text = content_of(data.type, reply.data.front()).value_or("");
    if (data.type == ValueType::kSiblings && !text.empty()) {
      const auto& parts = std::get<std::vector<DataResult>>(reply.data.front().value);
      content.context = std::get<std::string>(parts.front().value);
    }
  }
  if (data.is_number()) {
    content.number = node::integer_value(text).value_or(0);
  } else if (!text.empty()) {
    for (const std::string_view value : values_in(text)) content.values.emplace_back(value);
  }
  return content;
}

void WorkloadClient::inspect(std::uint32_t node, std::uint32_t dataset, const std::string& key,
                             std::function<void(std::optional<KeyContent>)> done) {
  ask_(node, read_request(workload_.data[dataset], key), kClientPatience,
       [this, dataset, done = std::move(done)](const ClientReply& reply) {
         if (completion_of(reply) != Completion::kAcknowledged) return done(std::nullopt);
         done(content_in(workload_.data[dataset], reply));
       });
}

void WorkloadClient::begin(std::uint32_t node, WorkloadOperation planned) {
  const std::size_t index = operations_.size();
  operations_.push_back({.planned = std::move(planned), .node = node, .start = clock_()});
  ++open_;
  const WorkloadOperation& op = operations_.back().planned;
  const Dataset& data = data_of(index);
  if (op.action == WorkloadAction::kScan) {
    return ask_(node, RangeRequest{.range = {op.key, data.range_end()}, .limit = op.count},
                kClientPatience, [this, index](const ClientReply& reply) {
                  operations_[index].rows = reply.kvs.size();
                  finish(index, reply, completion_of(reply));
                });
  }
  const bool reads_only = op.action == WorkloadAction::kRead;
  const bool reads_first = op.action == WorkloadAction::kReadModifyWrite ||
                           data.type == ValueType::kSiblings ||
                           (in_register(data) && data.type != ValueType::kRegister);
  if (!reads_only && !reads_first) return write(index, {});
  send(index, OpKind::kGet, read_request(data, op.key),
       [this, index, reads_only](const ClientReply& reply) {
         const Completion read = completion_of(reply);
         if (reads_only) return finish(index, reply, read);
         if (read != Completion::kAcknowledged) return finish(index, reply, Completion::kRefused);
         const KeyContent seen = content_in(data_of(index), reply);
         if (data_of(index).type == ValueType::kBounded &&
             seen.number + signed_amount(operations_[index].planned) < 0) {
           return finish(index, reply, Completion::kDeclined);
         }
         write(index, seen);
       });
}

void WorkloadClient::write(std::size_t index, const KeyContent& seen) {
  ExecutedOperation& executed = operations_[index];
  const WorkloadOperation& op = executed.planned;
  const Dataset& data = data_of(index);
  executed.id = write_id_in(op.value());
  if (data.type != ValueType::kSet && !seen.writer.empty()) executed.parents.push_back(seen.writer);
  if (data.type == ValueType::kSiblings) {
    for (const std::string& value : seen.values) executed.parents.push_back(write_id_in(value));
  }
  // A read-modify-write means to replace only the value that it read.
  const bool blind =
      data.type == ValueType::kRegister && op.action != WorkloadAction::kReadModifyWrite;
  const auto done = [this, index, blind](const ClientReply& reply) {
    if (blind && !reply.kvs.empty()) {
      operations_[index].parents.push_back(write_id_in(reply.kvs.front().value));
    }
    finish(index, reply, completion_of(reply));
  };
  if (op.action == WorkloadAction::kDelete) {
    send(index, OpKind::kDelete, DeleteRangeRequest{.range = {op.key, ""}, .prev_kv = true}, done);
  } else if (in_register(data)) {
    send(index, OpKind::kPut,
         PutRequest{.key = op.key, .value = register_value(data, op, seen), .prev_kv = true}, done);
  } else {
    ask_(executed.node, single_command(write_command(data.type, op, seen)), kClientPatience, done);
  }
}

void WorkloadClient::send(std::size_t index, OpKind kind, RequestBody body, ClientCallback done) {
  const ExecutedOperation& executed = operations_[index];
  if (!in_register(data_of(index)))
    return ask_(executed.node, std::move(body), kClientPatience, std::move(done));
  const std::size_t entry = history_.size();
  history_.push_back({.client = static_cast<std::uint32_t>(entry),
                      .node = executed.node,
                      .kind = kind,
                      .key = executed.planned.key,
                      .value = kind == OpKind::kPut ? executed.id : "",
                      .start = clock_()});
  ask_(executed.node, std::move(body), kClientPatience,
       [this, entry, done = std::move(done)](ClientReply reply) mutable {
         Operation& op = history_[entry];
         op.end = clock_();
         op.outcome = reply.outcome;
         op.reason = reply.reason;
         op.write_id = reply.write_id;
         op.saw_previous = op.is_write() && op.acknowledged();
         if (op.acknowledged() && !reply.kvs.empty())
           (op.is_write() ? op.previous : op.read) = write_id_in(reply.kvs.front().value);
         done(std::move(reply));
       });
}

void WorkloadClient::finish(std::size_t index, const ClientReply& reply, Completion completion) {
  ExecutedOperation& op = operations_[index];
  op.end = clock_();
  op.completion = completion;
  op.outcome = reply.outcome;
  op.reason = reply.reason;
  --open_;
}

}  // namespace capstan::lab
