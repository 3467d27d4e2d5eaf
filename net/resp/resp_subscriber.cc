// Pub/sub on one Redis connection: its commands, and the delivery of messages between its replies.
#include <utility>

#include "net/resp/resp_channels.h"
#include "net/resp/resp_server.h"
#include "net/resp/resp_session.h"

namespace capstan::net {

bool RespSession::may_publish() {
  if (!broker().is_congested()) return true;
  if (std::exchange(awaits_broker_, true)) return false;
  broker().when_uncongested([weak = weak_from_this()] {
    if (const auto self = weak.lock()) {
      self->awaits_broker_ = false;
      self->wake();
    }
  });
  return false;
}

// In a transaction, the message is sent when EXEC has succeeded.
void RespSession::publish(const RespArgs& args) {
  if (auto refusal = check_publish(context().handler, caller(token_), args[1])) {
    return refuse(*std::move(refusal));
  }
  run_local(args, [this, channel = std::string(args[1]),
                   payload = std::string(args[2])](RespWriter& out) {
    if (auto refusal = check_publish(context().handler, caller(token_), channel)) {
      return out.error(error_of(refused(*std::move(refusal))));
    }
    out.number(static_cast<std::int64_t>(broker().publish(channel, payload)));
  });
}

void RespSession::describe_channels(const RespArgs& args) {
  say([&](RespWriter& out) {
    if (auto refusal = write_pubsub(out, args, context().handler, caller(token_), broker())) {
      out.error(error_of(refused(*std::move(refusal))));
    }
  });
}

// SUBSCRIBE, PSUBSCRIBE, UNSUBSCRIBE and PUNSUBSCRIBE.
void RespSession::listen(const RespArgs& args, bool begins) {
  if (begins) {
    if (auto refusal = RespListener::check(args, context().handler, caller(token_))) {
      // Libraries subscribe again after a disconnect, but not after an error.
      if (refusal->reason == Reason::kRecovering) return close_before(next_slot());
      return refuse(*std::move(refusal));
    }
  }
  if (!listener_) {
    listener_.emplace(broker(), *this, [this] {
      const auto ready = [weak = weak_from_this()] {
        if (const auto self = weak.lock()) self->wake();
      };
      return context().handler.watch(
          {.ready = ready, .caller = caller(token_), .key_events = true});
    });
  }
  RespListener& listener = *listener_;
  say([&](RespWriter& out) {
    if (!begins) return listener.unsubscribe(args, out);
    if (const auto error = listener.subscribe(args, out)) out.error(*error);
  });
  if (listener.empty()) listener_.reset();
}

void RespSession::on_message(const pubsub::Topic& topic, ByteView channel, ByteView payload) {
  if (deaf_ || input_ended_ || account().closed()) return;
  if (output_bytes() > context().options.memory_bytes_max / kSubscriberMemoryShare) {
    return account().close();
  }
  // A role can lose its permission after the subscription.
  if (auto refusal = check_receive(context().handler, caller(token_), channel)) {
    deaf_ = true;
    return say_error(error_of(refused(*std::move(refusal))));
  }
  const bool joins =
      !pipe_.empty() && pipe_.back().ready && pipe_.back().said.size() < kJoinedBytes;
  Slot& slot = joins ? pipe_.back() : pipe_.emplace_back();
  const std::size_t from = slot.said.size();
  RespWriter out(slot.said, version_);
  const bool by_pattern = topic.kind == pubsub::Topic::Kind::kPattern;
  write_message(out, by_pattern ? &topic.name : nullptr, channel, payload);
  finish(slot, from);
}

// Appends keyspace notifications unless much output waits. Returns whether there were any.
bool RespSession::hear() {
  if (!listener_ || deaf_ || input_ended_ || output_bytes() >= kRespHeardBytes) return false;
  if (!account().admit_output()) return false;
  std::string text;
  RespWriter out(text, version_);
  if (const std::optional<std::string> error = listener_->tell(out, text, kRespHeardBytes)) {
    out.error(*error);
    listener_.reset();
    deaf_ = true;
  }
  if (text.empty()) return false;
  Slot& slot = pipe_.emplace_back();
  slot.said = std::move(text);
  finish(slot);
  return true;
}

}  // namespace capstan::net
