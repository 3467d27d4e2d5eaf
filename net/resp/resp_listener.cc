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

}  // namespace

// ---- Subscriptions ------------------------------------------------------------------------------

// The keys of each database for which a name can receive notifications.
RespListener::KeysByDatabase RespListener::keys_of(ByteView name, bool pattern) {
  const std::string begins = pattern ? glob_prefix(name) : std::string(name);
  const auto with_prefix = [](const std::string& prefix) {
    std::string end = prefix.empty() ? "" : end_of_prefix(prefix);
    if (end == std::string(1, '\0')) end.clear();
    return EventFeed::Keys{prefix, std::move(end)};
  };
  KeysByDatabase keys;
  for (std::size_t database = 0; database < kDatabases; ++database) {
    const auto& [keyspace, keyevent] = notification_prefixes(database);
    if (begins.starts_with(keyspace)) {
      const std::string key = database_prefix(database) + begins.substr(keyspace.size());
      keys[database] = pattern ? with_prefix(key) : EventFeed::Keys{key, key + '\0'};
    } else if (begins.starts_with(keyevent) ||
               (pattern && (keyspace.starts_with(begins) || keyevent.starts_with(begins)))) {
      keys[database] = with_prefix(database_prefix(database));
    }
  }
  return keys;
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
  KeysByDatabase keys;
  std::size_t bytes = bytes_;
  for (const ByteView name : std::span(args).subspan(1)) {
    bytes += name.size();
    for (const auto& [database, more] : keys_of(name, pattern)) {
      keys.try_emplace(database, more).first->second.include(more);
    }
  }
  Names& names = names_[std::to_underlying(subscription_of(args))];
  if (bytes > kRespChannelBytesMax ||
      names.size() + args.size() - 1 > (pattern ? kRespPatternsMax : kRespChannelsMax)) {
    return "ERR refused: a connection can subscribe to at most " +
           std::to_string(kRespChannelsMax) + " channels and " + std::to_string(kRespPatternsMax) +
           " patterns, with a total of " + std::to_string(kRespChannelBytesMax) +
           " bytes. Open another connection for more";
  }
  for (const auto& [database, range] : keys) {
    if (!feeds_.contains(database)) feeds_.emplace(database, open_stream_(database == 0));
    if (auto no = feeds_.at(database).include(range)) {
      std::erase_if(feeds_,
                    [this](const auto& one) { return watching_ == 0 || !one.second.keys(); });
      return no;
    }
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
  if (!keys_of(name, pattern).empty() && ++watching_ == 1) {
    broker_.subscribe(topic_of(kKeyMissChannel, false), subscriber_);
  }
  if (is_notification_channel(name)) return;
  broker_.subscribe(topic_of(name, pattern), subscriber_);
  broker_bytes_ += bytes_in_broker(name);
}

void RespListener::removed(ByteView name, bool pattern) {
  bytes_ -= name.size();
  if (!keys_of(name, pattern).empty() && --watching_ == 0) {
    broker_.unsubscribe(topic_of(kKeyMissChannel, false), subscriber_);
    feeds_.clear();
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
    if (!keys_of(name, pattern).empty()) continue;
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
  const auto has_cp_keys = [&](const auto& feed) {
    return node.mode_of(feed.second.keys().value_or(EventFeed::Keys()).from) == Mode::kCp;
  };
  return std::ranges::any_of(feeds_, has_cp_keys) ||
         std::ranges::any_of(names(Subscription::kChannel), is_cp) ||
         std::ranges::any_of(names(Subscription::kShardChannel), is_cp) ||
         std::ranges::any_of(names(Subscription::kPattern), is_cp, glob_prefix);
}

// ---- What happens -------------------------------------------------------------------------------

std::size_t RespListener::memory_bytes() const {
  std::size_t bytes = bytes_ + 64 * total() + broker_bytes_;
  for (const auto& [database, feed] : feeds_) bytes += feed.memory_bytes();
  return bytes;
}

// The revisions restore the order of the events within one replication group.
std::optional<std::string> RespListener::tell(RespWriter& out, const std::string& said,
                                              std::size_t bytes, NotifyMask mask) {
  while (said.size() < bytes) {
    EventFeed* first = nullptr;
    bool is_own = false;
    for (auto& [database, feed] : feeds_) {
      if (auto end = feed.fill()) return end;
      const KeyValue* event = feed.front();
      if (event == nullptr || (first && first->front()->mod_revision <= event->mod_revision))
        continue;
      first = &feed;
      is_own = Database(database).contains(event->key);
    }
    if (first == nullptr) break;
    const KeyValue& event = *first->front();
    if (is_own && event.version == 1) notify(event.key, "new", mask, out);
    if (is_own) notify(event.key, event.value, mask, out);
    first->pop();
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
