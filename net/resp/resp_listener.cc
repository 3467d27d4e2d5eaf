#include "net/resp/resp_listener.h"

#include <algorithm>
#include <span>
#include <utility>

#include "core/api/key_range.h"
#include "net/service/json_text.h"

namespace capstan::net {
namespace {

constexpr std::int64_t kOfStream = -1;
constexpr std::string_view kOfKey = kKeyspaceChannels, kOfEvent = kKeyeventChannels;

pubsub::Topic topic_of(ByteView name, bool pattern) {
  using enum pubsub::Topic::Kind;
  return {pattern ? kPattern : kChannel, std::string(name)};
}

std::size_t bytes_in_broker(ByteView name) { return 256 + 2 * name.size(); }

bool wants_patterns(const RespArgs& args) { return args[0][0] == 'p' || args[0][0] == 'P'; }

bool ends_before(const std::string& a, const std::string& b) {
  return !a.empty() && (b.empty() || a < b);
}

void say_count(RespWriter& out, std::string_view what, const ByteView* name, std::size_t count) {
  out.push(3);
  out.bulk(what);
  if (name != nullptr) {
    out.bulk(*name);
  } else {
    out.null();
  }
  out.number(static_cast<std::int64_t>(count));
}

}  // namespace

// ---- Subscriptions ------------------------------------------------------------------------------

// Of which keys this may tell; nullopt: it receives no notifications.
std::optional<RespListener::Keys> RespListener::keys_of(ByteView name, bool pattern) {
  const std::string begins = pattern ? glob_prefix(name) : std::string(name);
  if (ByteView(begins).starts_with(kOfKey)) {
    std::string key = begins.substr(kOfKey.size());
    if (!pattern) return Keys{key, key + '\0'};
    std::string end = key.empty() ? "" : end_of_prefix(key);
    if (end == std::string(1, '\0')) end.clear();
    return Keys{std::move(key), std::move(end)};
  }
  const bool may_match = pattern && (kOfKey.starts_with(begins) || kOfEvent.starts_with(begins));
  if (may_match || ByteView(begins).starts_with(kOfEvent)) return Keys{};
  return std::nullopt;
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
  std::set<std::string>& names = pattern ? patterns_ : channels_;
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
    say_count(out, pattern ? "psubscribe" : "subscribe", &name,
              channels_.size() + patterns_.size());
  }
  return std::nullopt;
}

void RespListener::unsubscribe(const RespArgs& args, RespWriter& out) {
  const bool pattern = wants_patterns(args);
  std::set<std::string>& names = pattern ? patterns_ : channels_;
  if (args.size() == 1 && names.empty()) {
    return say_count(out, pattern ? "punsubscribe" : "unsubscribe", nullptr,
                     channels_.size() + patterns_.size());
  }
  const std::set<std::string> all = args.size() == 1 ? names : std::set<std::string>();
  RespArgs gone(args.begin() + 1, args.end());
  gone.insert(gone.end(), all.begin(), all.end());
  for (const ByteView name : gone) {
    if (names.erase(std::string(name)) > 0) removed(name, pattern);
    say_count(out, pattern ? "punsubscribe" : "unsubscribe", &name,
              channels_.size() + patterns_.size());
  }
}

void RespListener::added(ByteView name, bool pattern) {
  bytes_ += name.size();
  if (keys_of(name, pattern)) ++watching_;
  if (is_notification_channel(name)) return;
  broker_.subscribe(topic_of(name, pattern), subscriber_);
  broker_bytes_ += bytes_in_broker(name);
}

void RespListener::removed(ByteView name, bool pattern) {
  bytes_ -= name.size();
  if (keys_of(name, pattern) && --watching_ == 0) {
    stream_.reset();
    keys_.reset();
    watches_.clear();
    events_ = std::vector<WatchEvent>();
    next_ = event_bytes_ = 0;
  }
  if (is_notification_channel(name)) return;
  broker_.unsubscribe(topic_of(name, pattern), subscriber_);
  broker_bytes_ -= bytes_in_broker(name);
}

RespListener::~RespListener() {
  for (const std::string& name : channels_) removed(name, false);
  for (const std::string& name : patterns_) removed(name, true);
}

std::optional<Refusal> RespListener::check(const RespArgs& args, Handler& node,
                                           const Caller& caller) {
  const bool pattern = wants_patterns(args);
  for (const ByteView name : std::span(args).subspan(1)) {
    if (keys_of(name, pattern)) continue;
    if (name.starts_with("__keyspace@") || name.starts_with("__keyevent@")) {
      return Refusal{Reason::kInvalid,
                     "refused: only database 0 exists. Use __keyspace@0__:KEY or "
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
         std::ranges::any_of(channels_, is_cp) ||
         std::ranges::any_of(patterns_, is_cp, glob_prefix);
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
                                              std::size_t bytes) {
  while (stream_ && said.size() < bytes) {
    if (next_ < events_.size()) {
      tell(events_[next_++], out);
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

void RespListener::tell(const WatchEvent& event, RespWriter& out) const {
  publish(std::string(kOfKey) + event.kv.key, event.kv.value, out);
  publish(std::string(kOfEvent) + event.kv.value, event.kv.key, out);
}

void RespListener::publish(const std::string& channel, ByteView text, RespWriter& out) const {
  if (channels_.contains(channel)) write_message(out, nullptr, channel, text);
  for (const std::string& pattern : patterns_) {
    if (matches_glob(pattern, channel)) write_message(out, &pattern, channel, text);
  }
}

}  // namespace capstan::net
