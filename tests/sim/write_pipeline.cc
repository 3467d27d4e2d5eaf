#include "tests/sim/write_pipeline.h"

#include <algorithm>
#include <span>
#include <utility>
#include <variant>
#include <vector>

#include "core/util/check.h"
#include "tests/sim/borrowed_commands.h"

namespace capstan::sim {
namespace {

using PipelinedCall = WritePipeline::Call;

ReplyBody body_of_proposed(const RequestBody& request, ProposedResult& result) {
  const auto* txn = std::get_if<TxnRequest>(&request);
  if (txn == nullptr) return PutResult();
  ResponseOp response{PutResult(), result.revision};
  if (std::holds_alternative<DataRequest>(txn->success[0].op)) {
    response.result = std::move(result.value);
  }
  return TxnResult{true, {std::move(response)}};
}

class ProposedCalls final : public CommandBatch {
 public:
  explicit ProposedCalls(std::deque<PipelinedCall>& calls) : calls_(calls) {
    for (const PipelinedCall& call : calls) commands_.add(call.request);
  }

  Consistency consistency() const override { return calls_.front().request.consistency; }
  bool begins_with_write() const override { return true; }
  bool follows_write() const override {
    return std::ranges::any_of(calls_, [](const auto& call) { return call.request.follows_write; });
  }
  const BorrowedCommand* next() override { return commands_.at(proposed_); }
  void get_result(std::optional<ByteView> /*value*/) override { CAPSTAN_ASSERT(false); }
  void put_result() override { CAPSTAN_ASSERT(false); }
  void data_result(DataResult&& /*result*/, bool /*wrote*/) override { CAPSTAN_ASSERT(false); }
  Answer finish(const Reply& /*reply*/) override { return nullptr; }
  void defer_result() override { ++proposed_; }

  ProposalAnswer finish_proposal() override {
    std::vector<PipelinedCall> taken;
    taken.reserve(proposed_);
    for (std::size_t at = 0; at < proposed_; ++at) taken.push_back(std::move(calls_[at]));
    return [calls = std::move(taken)](Reply&& last, std::span<ProposedResult> results) mutable {
      CAPSTAN_ASSERT(results.size() == calls.size());
      for (std::size_t at = 0; at < calls.size(); ++at) {
        Reply reply = results[at].failure ? *results[at].failure : last;
        if (!results[at].failure) {
          reply.write_id.sequence.value -= calls.size() - 1 - at;
          reply.header.revision = results[at].revision;
          reply.body = body_of_proposed(calls[at].request.body, results[at]);
        }
        calls[at].answer(std::move(reply));
      }
    };
  }
  std::size_t proposed() const { return proposed_; }

 private:
  std::deque<PipelinedCall>& calls_;
  BorrowedCommands commands_;
  std::size_t proposed_ = 0;
};

bool names_cp_key(const node::Machine& machine, const Request& request) {
  BorrowedCommands commands;
  return commands.add(request) && machine.orders_reads(commands.at(0)->key());
}

}  // namespace

// A batch has the server's timeout.
bool WritePipeline::suits(const node::Machine& machine, const Request& request) {
  const auto* txn = std::get_if<TxnRequest>(&request.body);
  const bool is_plain = txn == nullptr || (txn->failure.empty() && txn->success.size() == 1);
  return is_write(request.body) && is_plain && request.timeout == 0 &&
         names_cp_key(machine, request);
}

bool WritePipeline::accepts(const Request& request) const {
  const Request& first = calls_.front().request;
  return request.caller.token == first.caller.token &&
         request.caller.certificate_name == first.caller.certificate_name &&
         request.consistency == first.consistency && request.epoch == first.epoch;
}

std::size_t WritePipeline::propose(node::Machine& machine) {
  const Request& first = calls_.front().request;
  if (!names_cp_key(machine, first)) return 0;
  ProposedCalls batch(calls_);
  machine.run_batch(Caller(first.caller), first.epoch, batch);
  for (std::size_t taken = 0; taken < batch.proposed(); ++taken) calls_.pop_front();
  return batch.proposed();
}

WritePipeline::Call WritePipeline::take_first() {
  Call call = std::move(calls_.front());
  calls_.pop_front();
  return call;
}

}  // namespace capstan::sim
