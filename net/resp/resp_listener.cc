#include "net/resp/resp_listener.h"

#include <algorithm>
#include <span>
#include <utility>

#include "core/api/key_range.h"
#include "core/util/ascii.h"
#include "net/resp/resp_database.h"
#include "net/service/json_text.h"

namespace capstan::net {
namespace {

constexpr std::int64_t kOfStream = -1;

pubsub::Topic topic_of(ByteView name, bool pattern) {
  using enum pubsub::Topic::Kind;
  return {pattern ? kPattern : kChannel, std::string(name)};
}

std::size_t bytes_in_broker(ByteView name) { return 256 + 2 * name.size(); }

Subscription subscription_of(const RespArgs& args) {
  const RespCommand& command = *find_resp_command(args[0]);
  if ((command.flags & RespCommand::kSharded) != 0) return Subscription::kShardChannel;
  return command.name.starts_with('p') ? Subscription::kPattern : Subscription::kChannel;
}

bool wants_patterns(const RespArgs& args) {
  return subscription_of(args) == Subscription::kPattern;
}

bool ends_before(const std::string& a, const std::string& b) {
  return !a.empty() && (b.empty() || a < b);
}

}  // namespace

// ---- Subscriptions ------------------------------------------------------------------------------

// Of which keys this may tell; nullopt: it receives no notifications.
std::optional<RespListener::Keys> RespListener::keys_of(ByteView name, bool pattern) {
  const std::string begins = pattern ? glob_prefix(name) : std::string(name);
  const auto with_prefix = [](const std::string& prefix) {
    std::string end = prefix.empty() ? "" : end_of_prefix(prefix);
    if (end == std::string(1, '\0')) end.clear();
    return Keys{prefix, std::move(end)};
  };
  for (std::size_t database = 0; database < kDatabases; ++database) {
    const auto& [keyspace, keyevent] = notification_prefixes(database);
    if (begins.starts_with(keyspace)) {
      const std::string key = database_prefix(database) + begins.substr(keyspace.size());
      return pattern ? with_prefix(key) : Keys{key, key + '\0'};
    }
    if (begins.starts_with(keyevent)) return with_prefix(database_prefix(database));
    if (pattern && (keyspace.starts_with(begins) || keyevent.starts_with(begins))) return Keys{};
  }
  return std::nullopt;
}

// As in Redis, shard channels are counted separately.
void RespListener::confirm(const RespArgs& args, const ByteView* name, RespWriter& out) const {
  const std::size_t sharded = count(Subscription::kShardChannel);
  const bool is_sharded = subscription_of(args) == Subscription::kShardChannel;
  out.push(3);
  out.bulk(ascii_lower(args[0]));
  name != nullptr ? out.bulk(*name) : out.null();
  out.number(static_cast<std::int64_t>(is_sharded ? sharded : total() - sharded));
}

std::optional<std::string> RespListener::subscribe(const RespArgs& args, RespWriter& out) {
  const bool pattern = wants_patterns(args);
  std::optional<Keys> keys = keys_;
  std::size_t bytes = bytes_;
  for (const ByteView name : std::span(args).subspan(1)) {
    std::optional<Keys> more = keys_of(name, pattern);
    bytes += name.size();
    if (!more) continue;
    if (!keys) {
      keys = std::move(more);
      continue;
    }
    keys->from = std::min(keys->from, more->from);
    if (ends_before(keys->to, more->to)) keys->to = more->to;
  }
  Names& names = names_[std::to_underlying(subscription_of(args))];
  if (bytes > kRespChannelBytesMax ||
      names.size() + args.size() - 1 > (pattern ? kRespPatternsMax : kRespChannelsMax)) {
    return "ERR refused: a connection can subscribe to at most " +
           std::to_string(kRespChannelsMax) + " channels and " + std::to_string(kRespPatternsMax) +
           " patterns, with a total of " + std::to_string(kRespChannelBytesMax) +
           " bytes. Open another connection for more";
  }
  if (keys && (!keys_ || keys->from != keys_->from || keys->to != keys_->to)) {
    if (!stream_) stream_ = open_stream_();
    if (auto no = watch(*keys)) {
      if (watching_ == 0) stream_.reset();
      return no;
    }
    keys_ = std::move(keys);
  }
  for (const ByteView name : std::span(args).subspan(1)) {
    if (names.emplace(name).second) added(name, pattern);
    confirm(args, &name, out);
  }
  return std::nullopt;
}

void RespListener::unsubscribe(const RespArgs& args, RespWriter& out) {
  const bool pattern = wants_patterns(args);
  Names& names = names_[std::to_underlying(subscription_of(args))];
  if (args.size() == 1 && names.empty()) {
    return confirm(args, nullptr, out);
  }
  const Names all = args.size() == 1 ? names : Names();
  RespArgs gone(args.begin() + 1, args.end());
  gone.insert(gone.end(), all.begin(), all.end());
  for (const ByteView name : gone) {
    if (names.erase(std::string(name)) > 0) removed(name, pattern);
    confirm(args, &name, out);
  }
}

void RespListener::added(ByteView name, bool pattern) {
  bytes_ += name.size();
  if (keys_of(name, pattern) && ++watching_ == 1) {
    broker_.subscribe(topic_of(kKeyMissChannel, false), subscriber_);
  }
  if (is_notification_channel(name)) return;
  broker_.subscribe(topic_of(name, pattern), subscriber_);
  broker_bytes_ += bytes_in_broker(name);
}

void RespListener::removed(ByteView name, bool pattern) {
  bytes_ -= name.size();
  if (keys_of(name, pattern) && --watching_ == 0) {
    broker_.unsubscribe(topic_of(kKeyMissChannel, false), subscriber_);
    stream_.reset();
    keys_.reset();
    watches_.clear();
    events_ = std::vector<WatchEvent>();
    next_ = event_bytes_ = 0;
  }
  if (is_notification_channel(name)) return;
  broker_bytes_ -= bytes_in_broker(name);
  const bool has_alias = names(Subscription::kChannel).contains(name) ||
                         names(Subscription::kShardChannel).contains(name);
  if (pattern || !has_alias) broker_.unsubscribe(topic_of(name, pattern), subscriber_);
}

RespListener::~RespListener() {
  for (Names& all : names_) {
    const bool pattern = &all == &names(Subscription::kPattern);
    for (const std::string& name : std::exchange(all, {})) removed(name, pattern);
  }
}

std::optional<Refusal> RespListener::check(const RespArgs& args, Handler& node,
                                           const Caller& caller) {
  const bool pattern = wants_patterns(args);
  for (const ByteView name : std::span(args).subspan(1)) {
    if (keys_of(name, pattern)) continue;
    if (name.starts_with("__keyspace@") || name.starts_with("__keyevent@")) {
      return Refusal{Reason::kInvalid,
                     "refused: only databases 0 to 15 exist. Use a name like __keyspace@0__:KEY or "
                     "__keyevent@0__:EVENT"};
    }
    if (auto refusal = check_subscribe(node, caller, name, pattern)) return refusal;
  }
  return std::nullopt;
}

bool RespListener::has_lost_quorum(const Handler& node) const {
  if (!node.has_lost_quorum()) return false;
  const auto is_cp = [&](const std::string& name) {
    return !is_notification_channel(name) && !is_sentinel_channel(name) &&
           node.mode_of(name) == Mode::kCp;
  };
  return (keys_ && node.mode_of(keys_->from) == Mode::kCp) ||
         std::ranges::any_of(names(Subscription::kChannel), is_cp) ||
         std::ranges::any_of(names(Subscription::kShardChannel), is_cp) ||
         std::ranges::any_of(names(Subscription::kPattern), is_cp, glob_prefix);
}

// ---- What happens -------------------------------------------------------------------------------

// In place of the watch there is, from now on. A stream answers at once.
std::optional<std::string> RespListener::watch(const Keys& keys) {
  WatchRequest request;
  request.range = {keys.from, keys.to.empty() ? std::string(1, '\0') : keys.to};
  request.id = ++last_;
  watches_[last_] = UINT64_MAX;
  stream_->create(std::move(request));
  if (last_ > 1) stream_->ask_progress();  // the one before may go then
  while (std::optional<WatchMessage> message = stream_->next()) {
    const bool is_answer = message->created;
    if (auto no = take(*std::move(message))) {
      watches_.erase(last_);
      return no;
    }
    if (is_answer) break;
  }
  return std::nullopt;
}

std::optional<std::string> RespListener::take(WatchMessage message) {
  if (message.end) return "CLUSTERDOWN " + message.end->detail;
  if (message.created && message.canceled) {
    return (message.denied ? "NOPERM " : "ERR ") + message.cancel_reason;
  }
  if (message.created) {
    for (auto& [id, upto] : watches_) {
      if (id < message.id) upto = std::min(upto, message.header.revision.value);
    }
    return std::nullopt;
  }
  if (message.id == kOfStream) {
    // All of them have told everything up to here.
    std::erase_if(watches_, [&](const auto& watch) {
      if (watch.second > message.header.revision.value) return false;
      stream_->cancel(watch.first);
      return true;
    });
    return std::nullopt;
  }
  const auto watch = watches_.find(message.id);
  if (watch == watches_.end()) return std::nullopt;  // given up
  if (message.compacted) {
    return "ERR notifications were dropped because the client read them too slowly. Subscribe "
           "again and reread the keys";
  }
  if (message.canceled) return "NOPERM " + message.cancel_reason;
  std::erase_if(message.events, [&](const WatchEvent& event) {
    return event.kv.mod_revision.value > watch->second;
  });
  for (const WatchEvent& event : message.events) event_bytes_ += sizeof event + event.kv.key.size();
  std::ranges::move(message.events, std::back_inserter(events_));
  return std::nullopt;
}

std::optional<std::string> RespListener::tell(RespWriter& out, const std::string& said,
                                              std::size_t bytes, NotifyMask mask) {
  while (stream_ && said.size() < bytes) {
    if (next_ < events_.size()) {
      const KeyValue& event = events_[next_++].kv;
      if (event.version == 1) notify(event.key, "new", mask, out);
      notify(event.key, event.value, mask, out);
      continue;
    }
    events_ = std::vector<WatchEvent>();
    next_ = event_bytes_ = 0;
    std::optional<WatchMessage> message = stream_->next();
    if (!message) break;
    if (auto end = take(*std::move(message))) return end;
  }
  return std::nullopt;
}

void RespListener::notify(ByteView key, ByteView event, NotifyMask mask, RespWriter& out) const {
  const std::size_t number = database_of(key);
  const Database database(number);
  if (!mask.selects(event) || !database.contains(key)) return;
  const auto& [keyspace, keyevent] = notification_prefixes(number);
  if (mask.has('K')) publish(std::string(keyspace).append(database.name_of(key)), event, out);
  if (mask.has('E')) publish(std::string(keyevent).append(event), database.name_of(key), out);
}

void RespListener::publish(const std::string& channel, ByteView text, RespWriter& out) const {
  deliver({}, channel, text, out);
  for (const std::string& pattern : names(Subscription::kPattern)) {
    if (matches_glob(pattern, channel)) {
      write_message(out, Subscription::kPattern, pattern, channel, text);
    }
  }
}

void RespListener::deliver(const pubsub::Topic& topic, ByteView channel, ByteView payload,
                           RespWriter& out) const {
  if (topic.kind == pubsub::Topic::Kind::kPattern) {
    return write_message(out, Subscription::kPattern, topic.name, channel, payload);
  }
  for (const Subscription kind : {Subscription::kChannel, Subscription::kShardChannel}) {
    if (names(kind).contains(channel)) write_message(out, kind, channel, channel, payload);
  }
}

}  // namespace capstan::net
