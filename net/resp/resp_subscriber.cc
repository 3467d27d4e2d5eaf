// Pub/sub on one Redis connection: its commands, and the delivery of messages between its replies.
#include <utility>

#include "net/io/uv_loop.h"
#include "net/resp/resp_about.h"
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
  if (const std::size_t limit = context().options.request_bytes_max; args[2].size() > limit) {
    return reject("ERR refused: the message exceeds the limit of " + std::to_string(limit) +
                  " bytes (--max-request-bytes)");
  }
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
  describe(args, [this](RespWriter& out, const RespArgs& words) {
    if (auto refusal = write_pubsub(out, words, context().handler, caller(token_), broker())) {
      out.error(error_of(refused(*std::move(refusal))));
    }
  });
}

void RespSession::config(const RespArgs& args) {
  if (args.size() != 4 || !is_word(args[1], "set") || !is_word(args[2], "notify-keyspace-events")) {
    return describe(args, [this](RespWriter& out, const RespArgs& words) {
      say_config(out, words, notify_mask(),
                 context().handler.keyspace_of(database().prefix()).options);
    });
  }
  if (auto refusal = login_refusal()) return refuse(*std::move(refusal));
  const std::optional<NotifyMask> mask = NotifyMask::parse(args[3]);
  if (!mask) {
    return fail(args,
                "ERR CONFIG SET failed (possibly related to argument 'notify-keyspace-events') - "
                "Invalid event class character. Use 'Ag$lshzxeKEtmdn'.");
  }
  run_local(args, [this, mask = *mask, is_root = has_root_role()](RespWriter& out) {
    mask.store(broker(), is_root ? "" : user(), Loop::clock().wall);
    out.simple("OK");
  });
}

// A read never waits for a slow peer, and an older peer would show the message to its clients.
void RespSession::publish_key_miss(ByteView key) {
  const bool stays = broker().is_congested() || !database().number();
  stays ? broker().deliver(kKeyMissChannel, key) : broker().publish(kKeyMissChannel, key);
}

bool RespSession::is_far_behind() const {
  return output_bytes() + pipe_.size() * sizeof(Slot) >
         context().options.memory_bytes_max / kSubscriberMemoryShare;
}

RespSession::Slot& RespSession::slot_to_append() {
  const bool joins =
      !pipe_.empty() && pipe_.back().ready && pipe_.back().said.size() < kJoinedBytes;
  return joins ? pipe_.back() : pipe_.emplace_back();
}

// SUBSCRIBE and UNSUBSCRIBE, also with P or S.
void RespSession::listen(const RespArgs& args, bool begins) {
  if (begins) {
    if (auto refusal = RespListener::check(args, context().handler, caller(token_))) {
      // Libraries subscribe again after a disconnect, but not after an error.
      if (refusal->reason == Reason::kRecovering) return close_before(next_slot());
      return refuse(*std::move(refusal));
    }
  }
  if (!listener_) {
    listener_.emplace(broker(), *this, [this](bool skips_databases) {
      const auto ready = [weak = weak_from_this()] {
        if (const auto self = weak.lock()) self->wake();
      };
      return context().handler.watch({.ready = ready,
                                      .caller = caller(token_),
                                      .key_events = true,
                                      .skips_databases = skips_databases});
    });
  }
  RespListener& listener = *listener_;
  Slot& slot = slot_to_append();
  const std::size_t from = slot.said.size();
  RespWriter out = writer(slot.said);
  if (!begins) {
    listener.unsubscribe(args, out);
  } else if (const auto error = listener.subscribe(args, out)) {
    out.error(missing_login().value_or(*error));
  }
  finish(slot, from);
  if (is_far_behind()) account().close();
  if (listener.empty()) listener_.reset();
}

void RespSession::on_message(const pubsub::Topic& topic, ByteView channel, ByteView payload) {
  if (!listener_ || deaf_ || input_ended_ || account().closed()) return;
  if (is_far_behind()) return account().close();
  const bool is_miss = channel == kKeyMissChannel;
  if (is_miss && topic.kind == pubsub::Topic::Kind::kPattern) return;
  // A role can lose its permission after the subscription.
  const ByteView key = is_miss ? payload : channel;
  if (auto refusal = check_receive(context().handler, caller(token_), key)) {
    if (is_miss) return;
    deaf_ = true;
    return say_error(error_of(refused(*std::move(refusal))));
  }
  Slot& slot = slot_to_append();
  const std::size_t from = slot.said.size();
  RespWriter out(slot.said, version_);
  is_miss ? listener_->notify(key, "keymiss", notify_mask(), out)
          : listener_->deliver(topic, channel, payload, out);
  finish(slot, from);
}

// Appends keyspace notifications unless much output waits. Returns whether there were any.
bool RespSession::hear() {
  if (!listener_ || deaf_ || input_ended_ || output_bytes() >= kRespHeardBytes) return false;
  if (!account().admit_output()) return false;
  std::string text;
  RespWriter out(text, version_);
  if (const auto error = listener_->tell(out, text, kRespHeardBytes, notify_mask())) {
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
