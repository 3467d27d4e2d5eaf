// The layout of pub/sub frames (notation: core/util/coding.h).
//
//   messages        = u8 0, v position, (b channel, b payload)...
//   update          = u8 1, v position, u8 ready,
//                     (u8 kind (0 channel, 1 pattern, 2 Sentinel client), b name, v subscribers)...
//   acknowledgement = u8 2, v highest position received, v position of the last update received
//
// Cluster version 4 adds the kind 3, a setting with its value (net/resp/resp_notify_mask.cc).
//
// The position starts at 0 on each connection. Each frame adds 1 and the size of the fields after
// the position. A receiver ignores a frame whose position is not new, but acknowledges it. A sender
// requests a missing acknowledgement with its last position and no messages. It repeats only
// updates.
#include "net/pubsub/link.h"

#include <utility>

#include "core/util/check.h"
#include "net/pubsub/mutants.h"

namespace capstan::pubsub {
namespace {

constexpr std::size_t kBodyBytes = 32 << 10;  // a frame ends with the entry that exceeds this
constexpr Micros kProbeInterval = 200 * kMillisecond;

}  // namespace

void NodeState::set(const Topic& topic, std::uint64_t count) {
  if (count == 0) {
    subscribers.erase(topic);
  } else {
    subscribers[topic] = count;
  }
}

std::uint64_t NodeState::count(const Topic& topic) const {
  const auto found = subscribers.find(topic);
  return found == subscribers.end() ? 0 : found->second;
}

Link::Link(const NodeState& local) : local_(local) {
  if (mutants::new_link_not_told) return;
  for (const auto& [topic, count] : local.subscribers) changed_.insert(changed_.end(), topic);
}

bool Link::publish(ByteView channel, ByteView payload) {
  if (stalled_ && is_full()) return false;
  put_bytes(messages_, channel);
  put_bytes(messages_, payload);
  if (messages_.size() >= kBodyBytes) send(FrameType::kMessages, std::exchange(messages_, {}));
  return true;
}

void Link::send(FrameType type, ByteView body) {
  sent_ += body.size() + 1;
  std::string& frame = frames_.emplace_back();
  put_u8(frame, std::to_underlying(type));
  put_varint(frame, sent_);
  frame += body;
}

void Link::send_update() {
  CAPSTAN_ASSERT(update_position_ == 0 && updating_.empty());
  std::string body;
  put_u8(body, local_.ready ? 1 : 0);
  while (!changed_.empty() && body.size() < kBodyBytes) {
    const Topic& topic = *changed_.begin();
    put_u8(body, std::to_underlying(topic.kind));
    put_bytes(body, topic.name);
    put_varint(body, local_.count(topic));
    updating_.insert(changed_.extract(changed_.begin()));
  }
  send(FrameType::kUpdate, body);
  update_position_ = sent_;
  told_ready_ = local_.ready;
}

std::vector<std::string> Link::take_frames(Micros now) {
  CAPSTAN_ASSERT(acknowledged_ <= sent_);
  if (!messages_.empty()) send(FrameType::kMessages, std::exchange(messages_, {}));
  if (update_position_ == 0 && (!changed_.empty() || told_ready_ != local_.ready)) send_update();
  if (waiting_since_) {
    stalled_ = now - *waiting_since_ >= kStallTime && !mutants::stalled_peer_awaited;
    if (now >= probe_at_ && !mutants::no_probe) {
      // On a long round trip, a probe with a new position would itself need a probe.
      std::string& probe = frames_.emplace_back();
      put_u8(probe, std::to_underlying(FrameType::kMessages));
      put_varint(probe, sent_);
      probe_at_ = now + kProbeInterval;
    }
  } else if (acknowledged_ < sent_) {
    waiting_since_ = now;
    probe_at_ = now + kProbeInterval;
  }
  if (std::exchange(owes_acknowledgement_, false)) {
    std::string& frame = frames_.emplace_back();
    put_u8(frame, std::to_underlying(FrameType::kAcknowledgement));
    put_varint(frame, received_);
    put_varint(frame, received_update_);
  }
  return std::exchange(frames_, {});
}

bool Link::receive(ByteView frame, const Deliver& deliver) {
  Reader in(frame);
  const FrameType type = read_enum(in, FrameType::kAcknowledgement);
  const std::uint64_t position = in.varint();
  if (type == FrameType::kMessages) return receive_messages(position, in, deliver);
  return type == FrameType::kUpdate ? receive_update(position, in)
                                    : receive_acknowledgement(position, in);
}

bool Link::accept(std::uint64_t position) {
  owes_acknowledgement_ = true;
  if (position <= received_) return mutants::old_frame_accepted;
  received_ = position;
  return true;
}

bool Link::receive_messages(std::uint64_t position, Reader& in, const Deliver& deliver) {
  std::vector<std::pair<ByteView, ByteView>> messages;
  while (in.ok() && in.left() > 0) {
    const ByteView channel = in.bytes();
    messages.emplace_back(channel, in.bytes());
  }
  if (!in.done() || !accept(position)) return in.done();
  for (const auto& [channel, payload] : messages) deliver(channel, payload);
  return true;
}

bool Link::receive_update(std::uint64_t position, Reader& in) {
  const bool ready = read_flags(in, 1) != 0;
  std::vector<std::pair<Topic, std::uint64_t>> counts;
  while (in.ok() && in.left() > 0) {
    Topic topic{read_enum(in, Topic::Kind::kSetting), std::string(in.bytes())};
    counts.emplace_back(std::move(topic), in.varint());
  }
  if (!in.done() || !accept(position)) return in.done();
  received_update_ = position;
  remote_.ready = ready;
  for (const auto& [topic, count] : counts) remote_.set(topic, count);
  return true;
}

bool Link::receive_acknowledgement(std::uint64_t position, Reader& in) {
  const std::uint64_t last_update = in.varint();
  if (!in.done() || position > sent_) return false;
  if (position <= acknowledged_) return true;
  acknowledged_ = position;
  waiting_since_.reset();
  stalled_ = false;
  if (position < update_position_) return true;
  if (last_update < update_position_ && !mutants::lost_update_ignored) {
    changed_.merge(updating_);
    told_ready_.reset();
  }
  updating_.clear();
  update_position_ = 0;
  return true;
}

}  // namespace capstan::pubsub
