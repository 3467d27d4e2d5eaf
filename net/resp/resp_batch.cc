#include "net/resp/resp_batch.h"

#include <array>
#include <cstdint>
#include <ranges>
#include <utility>

#include "core/storage/memtable.h"
#include "core/util/check.h"
#include "datatypes/data_command.h"
#include "engine/command_check.h"
#include "net/resp/resp_data.h"

namespace capstan::net {
namespace {

bool can_borrow(const RespCommand* command, const RespRequest& request) {
  const std::size_t arguments = request.args().size();
  return command != nullptr && command->borrowed && command->fits(arguments) &&
         has_batch_form(command->last_key, arguments) &&
         request.size() <= CommandCheck::kCommandBytesMax;
}

}  // namespace

// The replies that assume that the writes become durable.
struct RespSession::Batch::Writes {
  struct Extent {
    std::size_t offset, size;
  };
  std::uint64_t slot_number = 0;
  std::size_t count = 0;
  std::array<Extent, Memtable::kExpectedMax> replies = {};
  std::string last_error;  // a command can remove an expired key and then fail

  void complete(RespSession& session, Reply&& reply) const {
    Slot& slot = session.pipe_[slot_number - session.first_];
    CAPSTAN_ASSERT(!slot.ready);
    std::size_t charged = slot.said.size();
    const bool durable = reply.outcome == Outcome::kOk || reply.outcome == Outcome::kOkLocal;
    // A closed account has discarded replies.
    if (!durable && !session.account().closed()) {
      std::string error;
      session.writer(error).error(error_of(reply));
      for (const Extent& write : std::views::reverse(std::span(replies).first(count))) {
        slot.said.replace(write.offset, write.size, error);
      }
    }
    if (!durable) session.release_output(std::exchange(charged, 0));
    --session.asked_;
    session.account().end_request(slot.charge, 0);
    session.finish(slot, charged);
    if (durable && !last_error.empty()) reply = refused(Reason::kInvalid, last_error);
    session.wrote(slot_number, std::move(reply));
  }
};

RespSession::Batch::Batch(RespSession& session, const RespCommand& first,
                          std::span<const RespRequest> requests)
    : session_(session),
      requests_(requests),
      row_(&first),
      begins_with_write_(first.kind == Kind::kWrite),
      follows_write_(session.has_cp_write()) {}

RespSession::Batch::~Batch() { CAPSTAN_ASSERT(writes_ == nullptr && proposal_ == nullptr); }

bool RespSession::Batch::are_reads(std::span<const RespRequest> requests) {
  const RespCommand* command = nullptr;
  for (std::size_t i = 0; i < requests.size(); ++i) {
    const RespArgs& args = requests[i].args();
    if (args.empty()) return false;
    if (i == 0 || args[0] != requests[i - 1].args()[0]) command = find_resp_command(args[0]);
    if (command == nullptr || command->kind != Kind::kRead) return i > 0;
    if (!can_borrow(command, requests[i])) return false;
  }
  return !requests.empty();
}

const BorrowedCommand* RespSession::Batch::next() {
  if (!has_next_) has_next_ = select();
  return *has_next_ ? &command_ : nullptr;
}

bool RespSession::Batch::select() {
  if (served_ == requests_.size() || requests_[served_].args().empty()) return false;
  const RespArgs& args = requests_[served_].args();
  if (served_ > 0 && args[0] != requests_[served_ - 1].args()[0]) row_ = find_resp_command(args[0]);
  if (!can_borrow(row_, requests_[served_]) || in_database_area(args[1]) ||
      (proposal_ != nullptr && row_->kind != Kind::kWrite) ||
      (served_ > 0 && !session_.may_start(row_, args))) {
    return false;
  }
  using enum BorrowedCommand::Kind;
  command_ = *row_->borrowed;
  command_.args = args;
  plan_.reset();
  const bool is_planned = command_.kind == kData ? command_.data == nullptr : args.size() > 3;
  const bool sets_ttl =
      command_.kind == kPut || (row_->plan == plan_moment && row_->kind == Kind::kWrite);
  if (is_planned && sets_ttl && !session_.database().may_translate(args)) {
    if (!translate_ttl_write(row_->name, args, ttl_write_)) return false;
    command_ = {kData, ttl_write_.args, find_data_command(ttl_write_.args[0])};
  } else if (is_planned) {
    Planned plan = session_.plan_of(*row_, args);
    if (!plan || plan->ask.success.size() != 1) return false;
    const auto* data = std::get_if<DataRequest>(&plan_.emplace(*std::move(plan)).ask.success[0].op);
    if (data == nullptr) return false;
    arguments_.assign(data->args.begin(), data->args.end());
    command_ = {kData, arguments_, command_of(*data)};
  } else if (session_.database_ != 0) {
    arguments_ = args;
    arguments_[1] = key_.assign(session_.database().prefix()).append(args[1]);
    command_.args = arguments_;
  }
  return true;
}

void RespSession::Batch::open_slot(bool wrote) {
  std::deque<Slot>& pipe = session_.pipe_;
  if (!wrote && !pipe.empty() && pipe.back().ready && pipe.back().said.size() < kJoinedBytes) {
    slot_ = &pipe.back();
    return;
  }
  slot_ = &pipe.emplace_back();
  slot_->ready = !wrote;
  slot_->commands = 0;
  if (!wrote) {
    if (pipe.size() == 1) slot_->said = session_.context().reply_buffers.take();
    return;
  }
  writes_ = std::make_unique<Writes>();
  writes_->slot_number = session_.first_ + pipe.size() - 1;
  session_.count_pending(Kind::kWrite);
}

template <class Encode>
void RespSession::Batch::add_reply(bool wrote, const Encode& encode) {
  CAPSTAN_ASSERT(has_next_ == true);
  if (slot_ == nullptr || (writes_ == nullptr && (wrote || slot_->said.size() >= kJoinedBytes))) {
    open_slot(wrote);
  }
  if (slot_->commands++ > 0) ++session_.joined_commands_;
  const std::size_t offset = slot_->said.size();
  RespWriter out = session_.writer(slot_->said);
  encode(out);
  if (wrote) {
    writes_->replies.at(writes_->count++) = {offset, slot_->said.size() - offset};
    writes_->last_error.clear();
    unapplied_.reset();
    slot_->charge.bytes += session_.account().begin_request(requests_[served_].size(), false).bytes;
  }
  session_.hold_output(slot_->said, offset);
  session_.begin_timing(*row_);
  ++served_;
  has_next_.reset();
}

void RespSession::Batch::get_result(std::optional<ByteView> value) {
  add_reply(false, [value](RespWriter& out) {
    out.count_lookup(value.has_value());
    value ? out.bulk(*value) : out.null();
  });
}

void RespSession::Batch::put_result() {
  add_reply(true, [](RespWriter& out) { out.simple("OK"); });
}

bool RespSession::Batch::encode_string(ByteView text) {
  if (plan_) return false;
  if (strings_.empty()) strings_.reserve(kJoinedBytes);
  RespWriter(strings_, session_.version_).bulk(text);
  ++string_count_;
  return true;
}

void RespSession::Batch::data_result(DataResult&& result, bool wrote) {
  const DataCommand& command = *command_.data;
  const auto* failure = std::get_if<DataError>(&result.value);
  std::string error = failure != nullptr ? failure->text : std::string();
  session_.context().resp_stats.count_lookups(result);
  add_reply(wrote, [&](RespWriter& out) {
    if (plan_) {
      TxnResult& single = session_.single_;
      single.succeeded = true;
      single.responses.emplace_back().result = std::move(result);
      plan_->say(out, single);
      single.responses.clear();
    } else if (string_count_ > 0) {
      CAPSTAN_ASSERT(std::get<std::vector<DataResult>>(result.value).empty());
      begin_array(out, std::exchange(string_count_, 0), command.shape);
      out.raw(strings_);
      strings_.clear();
    } else {
      write_result(out, result, command);
    }
  });
  if (command.kind == DataCommand::Kind::kReads) return;
  (wrote ? writes_->last_error : unapplied_.emplace()) = std::move(error);
}

Answer RespSession::Batch::finish(const Reply& reply) {
  if (unapplied_) {
    session_.wrote(session_.next_slot() - 1,
                   unapplied_->empty() ? Reply(reply) : refused(Reason::kInvalid, *unapplied_),
                   true);
  }
  session_.update_account();
  if (session_.pipe_.front().ready) session_.wake();
  if (writes_ == nullptr) return nullptr;
  return [weak = session_.weak_from_this(), writes = std::move(writes_)](Reply&& outcome) {
    if (const auto session = weak.lock()) writes->complete(*session, std::move(outcome));
  };
}

void RespSession::Batch::defer_result() {
  CAPSTAN_ASSERT(has_next_ == true && slot_ == nullptr);
  if (proposal_ == nullptr) proposal_ = std::make_unique<Proposal>(session_, requests_.size());
  proposal_->add(session_, command_.data, plan_ ? std::move(plan_->say) : nullptr,
                 requests_[served_].size());
  session_.begin_timing(*row_);
  ++served_;
  has_next_.reset();
}

ProposalAnswer RespSession::Batch::finish_proposal() {
  session_.update_account();
  return [weak = session_.weak_from_this(), proposal = std::move(proposal_)](
             Reply&& reply, std::span<ProposedResult> results) {
    if (const auto session = weak.lock()) proposal->complete(*session, std::move(reply), results);
  };
}

}  // namespace capstan::net
