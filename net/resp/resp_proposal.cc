#include "net/resp/resp_proposal.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "core/util/check.h"
#include "net/resp/resp_data.h"

namespace capstan::net {

RespSession::Proposal::Proposal(RespSession& session, std::size_t size_max)
    : slot_number_(session.next_slot()) {
  commands_.reserve(size_max);
  session.pipe_.emplace_back().commands = 0;
  session.round_.on_request(false);  // a later read must see these writes
  session.reads_behind_write_ = 0;
  session.count_pending(Kind::kWrite);
  session.sequencing_ = std::max(session.sequencing_, Sequencing::kWithinKind);
}

void RespSession::Proposal::add(RespSession& session, const DataCommand* data, Encode encode,
                                std::size_t request_bytes) {
  CAPSTAN_ASSERT(slot_number_ + 1 == session.next_slot());
  if (session.pipe_.back().commands++ > 0) ++session.joined_commands_;
  commands_.push_back(
      {data, std::move(encode), session.account().begin_request(request_bytes, data != nullptr)});
}

void RespSession::Proposal::write_reply(RespSession& session, RespWriter& out, Command& command,
                                        ProposedResult& result) {
  if (result.failure) return out.error(error_of(*result.failure));
  if (command.data == nullptr) return out.simple("OK");
  if (!command.encode) return write_result(out, result.value, *command.data);
  TxnResult& single = session.single_;
  single.succeeded = true;
  single.responses.emplace_back().result = std::move(result.value);
  command.encode(out, single);
  single.responses.clear();
}

void RespSession::Proposal::complete(RespSession& session, Reply&& reply,
                                     std::span<ProposedResult> results) {
  CAPSTAN_ASSERT(results.size() == commands_.size());
  Slot& slot = session.pipe_[slot_number_ - session.first_];
  CAPSTAN_ASSERT(!slot.ready);
  const auto error_in = [](const ProposedResult& result) {
    return std::get_if<DataError>(&result.value.value);
  };
  const auto has_succeeded = [&](const ProposedResult& result) {
    return !result.failure && error_in(result) == nullptr;
  };
  // WAIT needs the last write that succeeded, and CAPSTAN OUTCOME the last of all.
  if (std::ranges::any_of(results, has_succeeded)) session.wrote(slot_number_, std::move(reply));
  if (const ProposedResult& last = results.back(); !has_succeeded(last)) {
    session.wrote(slot_number_, last.failure ? Reply(*last.failure)
                                             : refused(Reason::kInvalid, error_in(last)->text));
  }
  if (slot_number_ == session.first_) slot.said = session.context().reply_buffers.take();
  RespWriter out = session.writer(slot.said);
  bool is_closed = false;  // the client gets the earlier replies of the slot
  for (std::size_t at = 0; at < results.size(); ++at) {
    const std::size_t from = slot.said.size();
    const Reply* failure = results[at].failure.get();
    is_closed = is_closed || (failure != nullptr && session.fails_over(*failure, slot_number_ + 1));
    session.context().resp_stats.count_lookups(results[at].value);
    if (!is_closed) write_reply(session, out, commands_[at], results[at]);
    session.account().end_request(commands_[at].charge, slot.said.size() - from);
  }
  --session.asked_;
  session.finish(slot);
}

}  // namespace capstan::net
