#include "net/resp/resp_event_feed.h"

#include <algorithm>
#include <iterator>

namespace capstan::net {
namespace {

constexpr std::int64_t kOfStream = -1;

}  // namespace

void EventFeed::Keys::include(const Keys& other) {
  from = std::min(from, other.from);
  if (!to.empty() && (other.to.empty() || to < other.to)) to = other.to;
}

// A stream answers at once.
std::optional<std::string> EventFeed::include(Keys keys) {
  if (keys_) keys.include(*keys_);
  if (keys == keys_) return std::nullopt;
  WatchRequest request;
  request.range = {keys.from, keys.to.empty() ? std::string(1, '\0') : keys.to};
  request.id = ++last_;
  watches_[last_] = UINT64_MAX;
  stream_->create(std::move(request));
  if (last_ > 1) stream_->ask_progress();  // its reply ends the previous watch
  while (std::optional<WatchMessage> message = stream_->next()) {
    const bool is_answer = message->created;
    if (auto no = take(*std::move(message))) {
      watches_.erase(last_);
      return no;
    }
    if (is_answer) break;
  }
  keys_ = std::move(keys);
  return std::nullopt;
}

std::optional<std::string> EventFeed::fill() {
  while (front() == nullptr) {
    events_ = std::vector<WatchEvent>();
    next_ = event_bytes_ = 0;
    std::optional<WatchMessage> message = stream_->next();
    if (!message) break;
    if (auto end = take(*std::move(message))) return end;
  }
  return std::nullopt;
}

std::optional<std::string> EventFeed::take(WatchMessage message) {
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
    // Every watch has reported its events up to this revision.
    std::erase_if(watches_, [&](const auto& watch) {
      if (watch.second > message.header.revision.value) return false;
      stream_->cancel(watch.first);
      return true;
    });
    return std::nullopt;
  }
  const auto watch = watches_.find(message.id);
  if (watch == watches_.end()) return std::nullopt;  // it was replaced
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

}  // namespace capstan::net
