#include "net/resp/resp_listener.h"

#include <algorithm>
#include <span>
#include <utility>

#include "core/api/key_range.h"
#include "net/service/json_text.h"

namespace capstan::net {
namespace {

constexpr std::int64_t kOfStream = -1;
constexpr std::string_view kOfKey = "__keyspace@0__:", kOfEvent = "__keyevent@0__:";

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

// Of which keys this may tell; nullopt: there is no such channel.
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
    if (!more) {
      return "ERR refused: '" + std::string(name.substr(0, 128)) +
             "' is not a supported channel. Only keyspace notifications are available: "
             "__keyspace@0__:KEY and __keyevent@0__:EVENT. To send a message, SET a key and "
             "subscribe to its channel";
    }
    bytes += name.size();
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
  if (!keys_ || keys->from != keys_->from || keys->to != keys_->to) {
    if (auto no = watch(*keys)) return no;
    keys_ = std::move(keys);
  }
  for (const ByteView name : std::span(args).subspan(1)) {
    if (names.emplace(name).second) bytes_ += name.size();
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
    if (names.erase(std::string(name)) > 0) bytes_ -= name.size();
    say_count(out, pattern ? "punsubscribe" : "unsubscribe", &name,
              channels_.size() + patterns_.size());
  }
}

void RespListener::say_nothing_left(const RespArgs& args, RespWriter& out) {
  RespListener(nullptr).unsubscribe(args, out);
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
    return (message.cancel_reason.contains("permission") ? "NOPERM " : "ERR ") +
           message.cancel_reason;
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
  while (said.size() < bytes) {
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
  if (channels_.contains(channel)) {
    out.push(3);
    out.bulk("message");
    out.bulk(channel);
    out.bulk(text);
  }
  for (const std::string& pattern : patterns_) {
    if (!matches_glob(pattern, channel)) continue;
    out.push(4);
    out.bulk("pmessage");
    out.bulk(pattern);
    out.bulk(channel);
    out.bulk(text);
  }
}

}  // namespace capstan::net
