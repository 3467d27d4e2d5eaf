#include "sim/shaped_links.h"

#include <algorithm>
#include <variant>

#include "core/util/check.h"
#include "core/util/coding.h"
#include "sim/network.h"

namespace capstan::sim {
namespace {

using net::FrameKind;

constexpr std::size_t kSegmentBytes = 1448, kPacketHeaderBytes = 66;  // TCP over Ethernet

FrameKind frame_kind_of(const node::PeerMessage& message) {
  if (std::holds_alternative<cp::Message>(message)) return FrameKind::kCp;
  if (std::holds_alternative<node::AccessMessage>(message)) return FrameKind::kAccesses;
  return std::holds_alternative<ap::Message>(message) ? FrameKind::kAp : FrameKind::kLifecycle;
}

node::PeerMessage message_in(FrameKind kind, const std::string& payload) {
  node::PeerMessage like = node::LifecycleMessage();
  if (kind == FrameKind::kCp) like = cp::Message();
  if (kind == FrameKind::kAp) like = ap::Message();
  if (kind == FrameKind::kAccesses) like = node::AccessMessage();
  Result<node::PeerMessage> message = decode(like, payload);
  CAPSTAN_ASSERT(message.has_value());
  return *std::move(message);
}

}  // namespace

ShapedLinks::Way& ShapedLinks::open(int from, int to) {
  Way& way = ways_.at({from, to});
  if (way.channel) return way;
  const auto emit = [this, from, to](FrameKind kind, std::string payload) {
    transmit(from, to, kind, std::move(payload));
  };
  way.channel.emplace(net::Channel::Options{.fragments = way.shape.fragments}, emit, way.window);
  note_unblocked(from, to);
  ping(from, to);
  return way;
}

void ShapedLinks::close(int a, int b) {
  if (!is_shaped(a, b)) return;
  for (Way* way : {&ways_.at({a, b}), &ways_.at({b, a})}) {
    if (way->channel) way->window = way->channel->window();
    way->channel.reset();
    ++way->connection;
  }
}

void ShapedLinks::ping(int from, int to) {
  Way& way = ways_.at({from, to});
  way.pinged_at = time_.now();
  std::string payload;
  put_u64(payload, way.channel->stamp_ping(time_.now()));
  transmit(from, to, FrameKind::kPing, std::move(payload));
}

Micros ShapedLinks::busy_time(int from, int to) const {
  Micros sum = 0;
  for (const Way* way : {&ways_.at({from, to}), &ways_.at({to, from})}) {
    const auto link = bottlenecks_.find(way->shape.bottleneck);
    if (link != bottlenecks_.end()) sum += link->second.busy_until(time_.now());
  }
  return sum;
}

void ShapedLinks::note_unblocked(int from, int to) {
  Way& way = ways_.at({from, to});
  if (way.channel->is_blocked()) return;
  way.unblocked_at = time_.now();
  way.busy_then = busy_time(from, to);
}

void ShapedLinks::send(int from, int to, const node::PeerMessage& message) {
  Way& way = open(from, to);
  if (time_.now() - way.pinged_at >= kSecond) ping(from, to);  // as the transport does
  note_unblocked(from, to);
  if (const std::optional<StreamId> stream = node::stream_of(message)) {
    way.channel->send(*stream, frame_kind_of(message), encode(message), time_.now());
  } else {
    transmit(from, to, frame_kind_of(message), encode(message));
  }
}

void ShapedLinks::transmit(int from, int to, FrameKind kind, std::string payload) {
  Way& way = ways_.at({from, to});
  Bottleneck& link = bottlenecks_[way.shape.bottleneck];
  std::size_t bytes = net::frame_bytes(payload.size());
  // A ping mostly shares the packet of the data before it.
  if (kind != FrameKind::kPing) {
    bytes += (bytes + kSegmentBytes - 1) / kSegmentBytes * kPacketHeaderBytes;
  }
  const auto duration = static_cast<Micros>(bytes * kSecond / way.shape.bytes_per_second);
  longest_wait_ = std::max(longest_wait_, link.free_at - time_.now());
  link.free_at = std::max(link.free_at, time_.now()) + duration;
  link.busy += duration;
  way.sent_bytes += bytes;
  way.last_arrival = std::max(way.last_arrival, link.free_at + way.shape.delay);
  time_.at(way.last_arrival,
           [this, from, to, kind, number = way.connection, frame = std::move(payload)]() mutable {
             if (ways_.at({from, to}).connection == number)
               arrive(from, to, kind, std::move(frame));
           });
}

void ShapedLinks::arrive(int from, int to, FrameKind kind, std::string payload) {
  Way& back = open(to, from);
  if (kind == FrameKind::kPing) {
    put_u64(payload, static_cast<std::uint64_t>(time_.now() + to * kSecond));  // clocks differ
    return transmit(to, from, FrameKind::kPong, std::move(payload));
  }
  if (kind == FrameKind::kPong) {
    Reader in(payload);
    const std::uint64_t stamp = in.u64();
    return back.channel->on_pong(stamp, time_.now(), 0, static_cast<Micros>(in.u64()));
  }
  back.received_bytes += net::frame_bytes(payload.size());
  if (kind != FrameKind::kFragment) return deliver_(from, to, message_in(kind, payload));
  const auto message = back.channel->on_fragment(payload);
  CAPSTAN_ASSERT(message.has_value());
  if (*message) deliver_(from, to, message_in((*message)->kind, (*message)->payload));
}

StreamState ShapedLinks::stream(int from, int to, StreamId id) const {
  const auto way = ways_.find({from, to});
  if (way == ways_.end() || !way->second.channel) return {};
  return way->second.channel->stream(id, time_.now());
}

void ShapedLinks::cancel(int from, int to, StreamId id) {
  const auto way = ways_.find({from, to});
  if (way != ways_.end() && way->second.channel) way->second.channel->cancel(id);
}

InboundTraffic ShapedLinks::inbound(int node) const {
  InboundTraffic sum;
  for (const auto& [ends, way] : ways_) {
    if (ends.first != node) continue;
    sum.bytes += way.received_bytes;
    sum.link_is_full = sum.link_is_full || (way.channel && way.channel->is_receiving());
  }
  return sum;
}

std::uint64_t ShapedLinks::sent_bytes(int from, int to) const {
  return is_shaped(from, to) ? ways_.at({from, to}).sent_bytes : 0;
}

ShapedLinks::Backlog ShapedLinks::backlog(int from, int to) const {
  const Way& way = ways_.at({from, to});
  if (!way.channel || !way.channel->is_blocked()) return {};
  return {time_.now() - way.unblocked_at, busy_time(from, to) - way.busy_then};
}

}  // namespace capstan::sim
