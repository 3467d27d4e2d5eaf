#include "tests/sim/batched_request.h"

#include <optional>
#include <utility>
#include <vector>

#include "datatypes/data_command.h"
#include "engine/command_check.h"

namespace capstan::sim {
namespace {

// A transaction that only reads becomes several commands. They run in one turn, so it stays atomic.
class RequestBatch final : public CommandBatch {
 public:
  RequestBatch(const RequestBody& body, Consistency levels, Answer& answer)
      : levels_(levels), answer_(answer), is_txn_(std::holds_alternative<TxnRequest>(body)) {
    const auto add_any = [this](const auto& operation) { return add(operation); };
    if (!is_txn_) {
      std::visit(add_any, body);
      return;
    }
    const auto& txn = std::get<TxnRequest>(body);
    bool fits = txn.compare.empty() && (txn.success.size() == 1 || !is_write(body));
    for (const RequestOp& op : txn.success) fits = fits && std::visit(add_any, op.op);
    if (!fits) commands_.clear();
  }

  Consistency consistency() const override { return levels_; }
  std::optional<Micros> confirmed_at() const override { return confirmed_at_; }
  void confirm(Micros began) { confirmed_at_ = began; }
  const BorrowedCommand* next() override {
    return results_.size() < commands_.size() ? &commands_[results_.size()] : nullptr;
  }
  void get_result(std::optional<ByteView> value) override {
    RangeResult range;
    range.count = value ? 1 : 0;
    if (value) range.kvs.push_back({std::string(next()->key()), std::string(*value), {}, {}});
    results_.push_back({std::move(range), {}});
  }
  void put_result() override {
    results_.push_back({PutResult(), {}});
    wrote_ = true;
  }
  void data_result(DataResult&& result, bool wrote) override {
    results_.push_back({std::move(result), {}});
    wrote_ = wrote;
  }
  Answer finish(const Reply& reply) override {
    if (next() == nullptr) reply_ = reply;
    if (!wrote_) return nullptr;
    return [body = body(), answer = std::move(answer_)](Reply&& outcome) mutable {
      if (outcome.outcome != Outcome::kUnknown) outcome.body = std::move(body);
      answer(std::move(outcome));
    };
  }

  bool answer_if_complete() {
    if (!reply_) return false;
    reply_->body = body();
    if (!wrote_) answer_(*std::move(reply_));
    return true;
  }

 private:
  using Kind = BorrowedCommand::Kind;

  bool add(const RangeRequest& get) {
    return get.range.end.empty() && get.revision <= 0 && !get.keys_only && !get.count_only &&
           get.min_mod_revision == 0 && get.max_mod_revision == 0 && get.min_create_revision == 0 &&
           get.max_create_revision == 0 && add_command(Kind::kGet, {"get", get.range.key});
  }
  bool add(const PutRequest& put) {
    return put.lease == 0 && !put.prev_kv && !put.ignore_value && !put.ignore_lease &&
           add_command(Kind::kPut, {"set", put.key, put.value});
  }
  bool add(const DataRequest& data) {
    const DataCommand* command = command_of(data);
    return command != nullptr && is_batchable(*command) &&
           add_command(Kind::kData, {data.args.begin(), data.args.end()}, command);
  }
  bool add(const auto& /*other*/) { return false; }
  bool add_command(Kind kind, std::vector<ByteView> args, const DataCommand* data = nullptr) {
    commands_.push_back({kind, arguments_.emplace_back(std::move(args)), data});
    return true;
  }

  ReplyBody body() const {
    if (is_txn_) return TxnResult{true, results_};
    return wrote_ ? ReplyBody(PutResult()) : std::get<RangeResult>(results_.front().result);
  }

  const Consistency levels_;
  Answer& answer_;
  const bool is_txn_;
  std::vector<std::vector<ByteView>> arguments_;
  std::vector<BorrowedCommand> commands_;
  std::vector<ResponseOp> results_;
  bool wrote_ = false;
  std::optional<Micros> confirmed_at_;
  std::optional<Reply> reply_;
};

// A batch returns no revisions, so the reply keeps those of the request.
void take_values(RangeResult& reply, const RangeResult& batch) {
  reply.kvs.resize(batch.kvs.size());
  if (!batch.kvs.empty()) reply.kvs[0].value = batch.kvs[0].value;
}

void take_values(ReplyBody& reply, const ReplyBody& batch) {
  if (auto* range = std::get_if<RangeResult>(&reply)) {
    return take_values(*range, std::get<RangeResult>(batch));
  }
  auto from = std::get<TxnResult>(batch).responses.begin();
  for (ResponseOp& op : std::get<TxnResult>(reply).responses) {
    if (auto* range = std::get_if<RangeResult>(&op.result)) {
      take_values(*range, std::get<RangeResult>(from->result));
    } else {
      op.result = from->result;
    }
    ++from;
  }
}

}  // namespace

Answer repeating_in_batch(node::Machine& machine, const Request& request, Answer answer,
                          std::function<void()> ran) {
  if (is_write(request.body) || request.caller.node_itself) return answer;
  return
      [&machine, request, answer = std::move(answer), ran = std::move(ran)](Reply&& reply) mutable {
        if (reply.outcome == Outcome::kOk && reply.mode == Mode::kCp &&
            reply.level == ConsistencyLevel::kLinearizable) {
          Answer take = [&reply](const Reply& again) { take_values(reply.body, again.body); };
          RequestBatch batch(request.body, request.consistency, take);
          batch.confirm(0);
          machine.run_batch(Caller(request.caller), reply.epoch, batch);
          if (batch.answer_if_complete()) ran();
        }
        answer(std::move(reply));
      };
}

bool run_in_batch(node::Machine& machine, const Request& request, Answer& answer) {
  if (!request.request_id.empty() || !request.after.empty() || request.wants_token ||
      request.caller.node_itself) {
    return false;
  }
  RequestBatch batch(request.body, request.consistency, answer);
  machine.run_batch(Caller(request.caller), request.epoch, batch);
  return batch.answer_if_complete();
}

}  // namespace capstan::sim
