#include "tests/sim/batched_request.h"

#include <optional>
#include <utility>
#include <vector>

#include "core/util/check.h"
#include "tests/sim/borrowed_commands.h"

namespace capstan::sim {
namespace {

// The commands of a transaction run in one turn, so it stays atomic.
class RequestBatch final : public CommandBatch {
 public:
  RequestBatch(const RequestBody& body, Consistency levels, Answer& answer)
      : levels_(levels), answer_(answer), is_txn_(std::holds_alternative<TxnRequest>(body)) {
    commands_.add(body);
  }

  Consistency consistency() const override { return levels_; }
  std::optional<Micros> confirmed_at() const override { return confirmed_at_; }
  void confirm(Micros began) { confirmed_at_ = began; }
  // tests/sim/write_pipeline.h proposes the CP writes. An AP engine does not ask.
  bool begins_with_write() const override { return false; }
  bool follows_write() const override { return false; }
  void defer_result() override { CAPSTAN_ASSERT(false); }
  ProposalAnswer finish_proposal() override { return nullptr; }
  const BorrowedCommand* next() override { return commands_.at(results_.size()); }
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
  ReplyBody body() const {
    if (is_txn_) return TxnResult{true, results_};
    return wrote_ ? ReplyBody(PutResult()) : std::get<RangeResult>(results_.front().result);
  }

  const Consistency levels_;
  Answer& answer_;
  const bool is_txn_;
  BorrowedCommands commands_;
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
  if (!BorrowedCommands().add(request)) return false;
  RequestBatch batch(request.body, request.consistency, answer);
  machine.run_batch(Caller(request.caller), request.epoch, batch);
  return batch.answer_if_complete();
}

}  // namespace capstan::sim
