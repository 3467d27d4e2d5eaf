#include "net/pubsub/broker.h"

#include <algorithm>

#include "core/util/check.h"
#include "net/pubsub/mutants.h"

namespace capstan::pubsub {

void Broker::subscribe(const Topic& topic, Subscriber& subscriber) {
  CAPSTAN_ASSERT(!delivering_ && topic.kind <= Topic::Kind::kPattern);
  std::set<Subscriber*>& all = subscribers_[topic];
  all.insert(&subscriber);
  set_count(topic, all.size());
}

void Broker::unsubscribe(const Topic& topic, Subscriber& subscriber) {
  CAPSTAN_ASSERT(!delivering_);
  const auto found = subscribers_.find(topic);
  if (found == subscribers_.end()) return;
  CAPSTAN_ASSERT(local_.count(topic) == found->second.size());
  found->second.erase(&subscriber);
  set_count(topic, found->second.size());
  if (found->second.empty()) subscribers_.erase(found);
}

void Broker::set_count(const Topic& topic, std::uint64_t count) {
  if (local_.count(topic) == count) return;
  local_.set(topic, count);
  for (auto& [peer, link] : links_) link.count_changed(topic);
  wants_flush_();
}

// The channel comes before the patterns, as in Redis.
template <class Map, class Visit>
void Broker::each_match(const Map& topics, ByteView channel, const Visit& visit) const {
  const auto exact = topics.find({Topic::Kind::kChannel, std::string(channel)});
  if (exact != topics.end()) visit(exact->first, exact->second);
  for (auto at = topics.lower_bound({Topic::Kind::kPattern, ""});
       at != topics.end() && at->first.kind == Topic::Kind::kPattern; ++at) {
    if (matches_(at->first.name, channel)) visit(at->first, at->second);
  }
}

std::uint64_t Broker::deliver(ByteView channel, ByteView payload) {
  CAPSTAN_ASSERT(!delivering_);
  delivering_ = true;
  std::uint64_t receivers = 0;
  each_match(subscribers_, channel, [&](const Topic& topic, const std::set<Subscriber*>& all) {
    for (Subscriber* subscriber : all) subscriber->on_message(topic, channel, payload);
    receivers += all.size();
  });
  delivering_ = false;
  return receivers;
}

std::uint64_t Broker::publish(ByteView channel, ByteView payload) {
  ++published_;
  std::uint64_t receivers = deliver(channel, payload);
  for (auto& [peer, link] : links_) {
    if (link.publish(channel, payload)) {
      each_match(link.remote().subscribers, channel,
                 [&](const Topic&, std::uint64_t count) { receivers += count; });
    } else {
      ++dropped_;
    }
  }
  if (!links_.empty()) wants_flush_();
  return receivers;
}

bool Broker::is_congested() const {
  return !mutants::window_ignored &&
         std::ranges::any_of(links_, [](const auto& entry) { return entry.second.is_congested(); });
}

std::uint64_t Broker::count(const Topic& topic) const {
  std::uint64_t sum = local_.count(topic);
  for (const auto& [peer, link] : links_) sum += link.remote().count(topic);
  return sum;
}

std::set<ByteView> Broker::names(Topic::Kind kind) const {
  std::set<ByteView> found;
  const auto add = [&](const NodeState& node) {
    for (auto at = node.subscribers.lower_bound({kind, ""});
         at != node.subscribers.end() && at->first.kind == kind; ++at) {
      found.insert(at->first.name);
    }
  };
  add(local_);
  for (const auto& [peer, link] : links_) add(link.remote());
  return found;
}

void Broker::set_ready(bool ready) {
  if (std::exchange(local_.ready, ready) != ready) wants_flush_();
}

bool Broker::is_ready(MemberId peer) const {
  const auto found = links_.find(peer);
  return found != links_.end() && found->second.remote().ready;
}

void Broker::note_sentinel_client(const std::string& host, Micros now) {
  sentinel_clients_[host] = now + kSentinelClientTime;
  set_count({Topic::Kind::kSentinelClient, host}, 1);
}

std::uint64_t Broker::setting(ByteView name) const {
  const auto found = settings_.find(name);
  return found == settings_.end() ? 0 : found->second;
}

void Broker::raise_setting(const std::string& name, std::uint64_t value) {
  if (value <= setting(name) && !mutants::older_setting_adopted) return;
  settings_[name] = value;
  if (shares_settings_) set_count({Topic::Kind::kSetting, name}, value);
}

void Broker::share_settings() {
  if (std::exchange(shares_settings_, true) || mutants::early_setting_not_shared) return;
  for (const auto& [name, value] : settings_) set_count({Topic::Kind::kSetting, name}, value);
}

void Broker::link_up(MemberId peer) {
  link_down(peer);
  links_.try_emplace(peer, local_);
}

void Broker::link_down(MemberId peer) {
  links_.erase(peer);
  wants_flush_();
}

bool Broker::receive(MemberId from, ByteView frame) {
  const auto found = links_.find(from);
  if (found == links_.end()) return true;
  wants_flush_();
  const bool valid = found->second.receive(
      frame, [this](ByteView channel, ByteView payload) { deliver(channel, payload); });
  const auto& topics = found->second.remote().subscribers;
  for (auto at = topics.lower_bound({Topic::Kind::kSetting, ""}); at != topics.end(); ++at) {
    raise_setting(at->first.name, at->second);
  }
  return valid;
}

void Broker::flush(Micros now, const Send& send) {
  // Sending can close a link.
  std::vector<std::pair<MemberId, std::string>> frames;
  for (auto& [peer, link] : links_) {
    for (std::string& frame : link.take_frames(now)) frames.emplace_back(peer, std::move(frame));
  }
  for (auto& [peer, frame] : frames) send(peer, std::move(frame));
  if (waiting_.empty() || is_congested()) return;
  for (const std::function<void()>& wake : std::exchange(waiting_, {})) wake();
}

void Broker::tick(Micros now) {
  std::erase_if(sentinel_clients_, [&](const auto& client) {
    if (client.second <= now) set_count({Topic::Kind::kSentinelClient, client.first}, 0);
    return client.second <= now;
  });
  wants_flush_();
}

}  // namespace capstan::pubsub
