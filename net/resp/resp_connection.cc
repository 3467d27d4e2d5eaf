// The lifetime of a Redis connection: its registration, the CLIENT command, and failover.
#include <algorithm>
#include <utility>

#include "net/resp/resp_sentinel.h"
#include "net/resp/resp_session.h"

namespace capstan::net {

RespSession::RespSession(DoorContext& door, std::function<void()> wake)
    : Session(door, std::move(wake)), id_(++door.counts.accepted_resp) {
  ++door.counts.open_resp;
  door.resp_sessions.emplace(id_, this);
  if (!door.broker) door.broker = std::make_shared<pubsub::Broker>(matches_glob);
}

RespSession::~RespSession() {
  --context().counts.open_resp;
  context().resp_sessions.erase(id_);
}

void RespSession::close_before(std::uint64_t slot) {
  end_slot_ = std::min(end_slot_, slot);
  deaf_ = true;
  wake();
}

void RespSession::tick() {
  detect_sentinel_client();
  if (detection_ticks_ > 0) --detection_ticks_;
  if (!deaf_) deliveries_.renew();
  advance_blocked();
  if (yields_since_) wake();
  if (held_up_ && !pipe_.empty() && pipe_.front().ready && ++unread_ticks_ > 1) wake();
  if (!listener_ || deaf_ || !listener_->has_lost_quorum(context().handler)) return;
  listener_.reset();
  deaf_ = true;  // libraries cannot handle an error that answers no command
  wake();
}

// ---- Failover -----------------------------------------------------------------------------------

// The client may have asked another node, whose notice can arrive after the connection.
void RespSession::detect_sentinel_client() {
  if (fails_over_ || detection_ticks_ == 0) return;
  fails_over_ = broker().count({pubsub::Topic::Kind::kSentinelClient, host()}) > 0;
}

// Stock clients look for another node only when their connection breaks.
bool RespSession::fail_over(std::uint64_t slot) {
  detect_sentinel_client();
  if (!fails_over_) return false;
  // A node beyond a partition may send the client back, and cannot say so.
  broker().note_sentinel_client(host(), context().now);
  close_before(slot);
  return true;
}

void RespSession::sentinel(const RespArgs& args) {
  const Topology topology = context().handler.topology();  // may announce a new primary
  say([&](RespWriter& out) {
    if (write_sentinel(out, args, topology, context().counts.resp_requests)) {
      broker().note_sentinel_client(host(), context().now);
    }
  });
}

void RespSession::role(const RespArgs& args) {
  run_local(args, [this](RespWriter& out) { write_role(out, context().handler.accepts_writes()); });
}

// ---- CLIENT -------------------------------------------------------------------------------------

void RespSession::client(const RespArgs& args) {
  const auto is = [&](std::string_view word) { return is_word(args[1], word); };
  const auto assign = [&](std::string& field) {
    run_local(args, [&field, value = std::string(args.back())](RespWriter& out) mutable {
      field.swap(value);
      out.simple("OK");
    });
  };
  if (is("setname") && args.size() == 3) {
    if (std::ranges::any_of(args[2], [](char c) { return c < '!' || c > '~'; })) {
      return fail(args, "ERR Client names cannot contain spaces, newlines or special characters.");
    }
    return assign(name_);
  }
  if (is("setinfo")) {
    if (args.size() == 4 && is_word(args[2], "lib-name")) return assign(library_);
    if (args.size() == 4 && is_word(args[2], "lib-ver")) return assign(library_version_);
    return reject("ERR CLIENT SETINFO supports only LIB-NAME name and LIB-VER version");
  }
  if (is("getname")) {
    return describe(args, [this](RespWriter& out, const RespArgs&) {
      name_.empty() ? out.null() : out.bulk(name_);
    });
  }
  if (is("id")) return run_local(args, [this](RespWriter& out) { out.number(id_); });
  if (is("info") && args.size() == 2) {
    return describe(
        args, [this](RespWriter& out, const RespArgs&) { out.verbatim(client_info().line()); });
  }
  if (is("list")) return describe(args, std::bind_front(&RespSession::list_clients, this));
  if (is("kill")) {
    return in_multi() ? reject("ERR client|kill is not allowed in a transaction")
                      : kill_clients(args);
  }
  reject("ERR CLIENT supports only SETNAME, GETNAME, SETINFO, ID, INFO, LIST and KILL");
}

ClientInfo RespSession::client_info() const {
  return {.id = id_,
          .address = address_,
          .name = name_,
          .user = user().empty() ? "default" : user(),
          .command = last_command_ != nullptr ? last_command_->name : "NULL",
          .library = library_,
          .library_version = library_version_,
          .age = context().now - opened_,
          .idle = context().now - last_input_,
          .database = database_,
          .channels = listener_ ? listener_->count(Subscription::kChannel) : 0,
          .patterns = listener_ ? listener_->count(Subscription::kPattern) : 0,
          .shard_channels = listener_ ? listener_->count(Subscription::kShardChannel) : 0,
          .input_bytes = account().usage()[MemoryUse::kInput],
          .argument_bytes = account().usage()[MemoryUse::kPending],
          .output_bytes = output_bytes(),
          .total_bytes = account().usage().total(),
          .queued = in_multi() ? static_cast<std::int64_t>(transaction_.size()) : -1,
          .protocol = version_,
          .blocked = blocked_ != nullptr,
          .fails_over = fails_over_};
}

// Without the root role, a user reaches only its own connections.
std::expected<std::vector<RespSession*>, std::string> RespSession::select_clients(
    const std::expected<ClientFilter, std::string>& filter) {
  if (auto refusal = login_refusal()) return resp_error(error_of(refused(*std::move(refusal))));
  if (!filter) return resp_error(filter.error());
  const bool is_root = has_root_role();
  std::vector<RespSession*> selected;
  for (const auto& [id, session] : context().resp_sessions) {
    if (session->end_slot_ == kNoEndSlot && (is_root || session->user() == user()) &&
        filter->selects(session->client_info(), session == this)) {
      selected.push_back(session);
    }
  }
  return selected;
}

void RespSession::list_clients(RespWriter& out, const RespArgs& args) {
  const auto clients = select_clients(ClientFilter::of_list(args));
  if (!clients) return out.error(clients.error());
  std::string text;
  for (const RespSession* session : *clients) {
    text += session->client_info().line();
    if (text.size() > context().options.reply_bytes_max) break;  // the caller refuses the reply
  }
  out.verbatim(text);
}

void RespSession::kill_clients(const RespArgs& args) {
  const auto clients = select_clients(ClientFilter::of_kill(args));
  if (!clients) return say_error(clients.error());
  say([&](RespWriter& out) {
    if (args.size() > 3) return out.number(std::ssize(*clients));
    clients->empty() ? out.error("ERR No such client") : out.simple("OK");
  });
  for (RespSession* session : *clients) {
    session->listener_.reset();
    session->close_before(session == this ? next_slot() : session->first_);
    session->advance_blocked();
  }
}

}  // namespace capstan::net
