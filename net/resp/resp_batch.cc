#include "net/resp/resp_batch.h"

#include <array>
#include <cstdint>
#include <ranges>
#include <utility>

#include "core/storage/memtable.h"
#include "core/util/check.h"
#include "datatypes/data_command.h"
#include "net/resp/resp_data.h"

namespace capstan::net {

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
      RespWriter(error, session.version_).error(error_of(reply));
      for (const Extent& write : std::views::reverse(std::span(replies).first(count))) {
        slot.said.replace(write.offset, write.size, error);
      }
    }
    if (!durable) session.release_output(std::exchange(charged, 0));
    --session.asked_;
    session.account().end_request(slot.charge, 0);
    session.finish(slot, charged);
    if (durable && !last_error.empty()) reply = refused(Reason::kInvalid, last_error);
    session.wrote(std::move(reply));
  }
};

RespSession::Batch::Batch(RespSession& session, const RespCommand& first,
                          std::span<const RespRequest> requests)
    : session_(session), requests_(requests), row_(&first), has_next_(select(&first)) {}

RespSession::Batch::~Batch() { CAPSTAN_ASSERT(writes_ == nullptr); }

bool RespSession::Batch::select(const RespCommand* command) {
  const RespArgs& args = requests_[served_].args();
  if (command == nullptr || !command->borrowed || !command->fits(args.size())) return false;
  if (in_database_area(args[1])) return false;
  command_ = *command->borrowed;
  command_.args = args;
  return command_.kind != BorrowedCommand::Kind::kPut || args.size() == 3;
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
  CAPSTAN_ASSERT(has_next_);
  if (slot_ == nullptr || (wrote && writes_ == nullptr)) open_slot(wrote);
  if (slot_->commands++ > 0) ++session_.joined_commands_;
  const std::size_t offset = slot_->said.size();
  RespWriter out(slot_->said, session_.version_);
  encode(out);
  if (wrote) {
    writes_->replies.at(writes_->count++) = {offset, slot_->said.size() - offset};
    writes_->last_error.clear();
    slot_->charge.bytes += session_.account().begin_request(requests_[served_].size(), false).bytes;
  }
  session_.hold_output(slot_->said, offset);

  has_next_ = ++served_ < requests_.size() && !requests_[served_].args().empty();
  if (!has_next_) return;
  const RespArgs& args = requests_[served_].args();
  if (args[0] != command_.args[0]) row_ = find_resp_command(args[0]);
  has_next_ = select(row_) && session_.may_start(row_, args);
}

void RespSession::Batch::get_result(std::optional<ByteView> value) {
  add_reply(false, [value](RespWriter& out) { value ? out.bulk(*value) : out.null(); });
}

void RespSession::Batch::put_result() {
  add_reply(true, [](RespWriter& out) { out.simple("OK"); });
}

void RespSession::Batch::data_result(const DataResult& result, bool wrote) {
  const DataCommand& command = *command_.data;
  add_reply(wrote, [&](RespWriter& out) { write_result(out, result, command); });
  if (command.kind == DataCommand::Kind::kReads) return;
  std::string& error = wrote ? writes_->last_error : unapplied_.emplace();
  if (const auto* failure = std::get_if<DataError>(&result.value)) error = failure->text;
}

Answer RespSession::Batch::finish(const Reply& reply) {
  if (unapplied_) {
    session_.wrote(unapplied_->empty() ? Reply(reply) : refused(Reason::kInvalid, *unapplied_));
  }
  session_.update_account();
  if (session_.pipe_.front().ready) session_.wake();
  if (writes_ == nullptr) return nullptr;
  return [weak = session_.weak_from_this(), writes = std::move(writes_)](Reply&& outcome) {
    if (const auto session = weak.lock()) writes->complete(*session, std::move(outcome));
  };
}

}  // namespace capstan::net
