// The payload of a fragment (notation: core/util/coding.h):
//
//   u8 frame kind of the message, u8 flags (1 ends the message, 2 the stream has more),
//   v replication group, u8 stream kind, data
//
// A fragment with only flag 2 and no data announces a stream. One without flags discards the
// unfinished message of its stream.
#include "net/peer/channel.h"

#include <algorithm>

#include "core/util/check.h"
#include "core/util/coding.h"
#include "net/peer/mutants.h"

namespace capstan::net {
namespace {

constexpr std::uint8_t kEndsMessage = 1, kStreamHasMore = 2;
constexpr std::size_t kFragmentBytesMax = std::size_t{256} << 10;
constexpr std::size_t kArrivingStreamsMax = 8 * (kKeyspacesMax + 2);
constexpr std::size_t kUnansweredPingsMax = 1024;

}  // namespace

// ---- Sending ------------------------------------------------------------------------------------

bool Channel::send(StreamId stream, FrameKind kind, std::string message, Micros now) {
  if (turns_.empty() && message.size() <= room()) {
    sent_ += frame_bytes(message.size());
    emit_(kind, std::move(message));
    ping_if_due(now);
    return true;
  }
  const auto [at, is_new] = queues_.try_emplace(stream);
  Queue& queue = at->second;
  // Only the bytes before a message count, so a message of any size can pass.
  if (!is_new && queue.bytes >= options_.queue_bytes_max) return false;
  queue.bytes += message.size();
  queued_bytes_ += message.size();
  queue.messages.push_back({kind, std::move(message)});
  if (!is_new) return true;
  turns_.push_back(stream);
  if (room() == 0 && options_.fragments && !mutants::streams_unannounced) {
    emit_fragment(stream, kind, kStreamHasMore, {});
  }
  pump(now);
  return true;
}

void Channel::cancel(StreamId stream) {
  const auto at = queues_.find(stream);
  if (at == queues_.end()) return;
  if (options_.fragments) emit_fragment(stream, at->second.messages.front().kind, 0, {});
  queued_bytes_ -= at->second.bytes;
  queues_.erase(at);
  std::erase(turns_, stream);
}

void Channel::pump(Micros now) {
  while (!turns_.empty() && room() > 0) {
    const StreamId id = turns_.front();
    turns_.pop_front();
    const auto at = queues_.find(id);
    send_part(id, at->second);
    if (at->second.messages.empty()) {
      queues_.erase(at);
    } else if (mutants::streams_in_sequence) {
      turns_.push_front(id);
    } else {
      turns_.push_back(id);
    }
    ping_if_due(now);
  }
  ping_if_due(now);  // the window may have shrunk or paused
  CAPSTAN_ASSERT(turns_.size() == queues_.size());
  CAPSTAN_ASSERT(turns_.empty() || !pings_.empty());  // C2
}

void Channel::send_part(StreamId id, Queue& queue) {
  Message& message = queue.messages.front();
  std::size_t size = message.payload.size() - queue.offset;
  if (options_.fragments && !mutants::messages_unsplit) {
    size = std::min(
        size, std::clamp(window_.step_bytes(), CongestionWindow::kPacketBytes, kFragmentBytesMax));
  }
  const bool ends = queue.offset + size == message.payload.size();
  if (options_.fragments) {
    const bool has_more = !ends || queue.messages.size() > 1;
    emit_fragment(id, message.kind, (ends ? kEndsMessage : 0) | (has_more ? kStreamHasMore : 0),
                  ByteView(message.payload).substr(queue.offset, size));
  } else {
    emit_(message.kind, std::move(message.payload));
  }
  sent_ += frame_bytes(size);
  queue.bytes -= size;
  queued_bytes_ -= size;
  queue.offset = ends ? 0 : queue.offset + size;
  if (ends) queue.messages.pop_front();
}

void Channel::emit_fragment(StreamId id, FrameKind kind, std::uint8_t flags, ByteView data) {
  std::string fragment;
  fragment.reserve(data.size() + 16);
  put_u8(fragment, std::to_underlying(kind));
  put_u8(fragment, flags);
  put_varint(fragment, id.group.value);
  put_u8(fragment, std::to_underlying(id.kind));
  fragment.append(data);
  emit_(FrameKind::kFragment, std::move(fragment));
}

// ---- Confirmation -------------------------------------------------------------------------------

void Channel::ping_if_due(Micros now) {
  const std::size_t step = std::max(window_.step_bytes(), CongestionWindow::kPacketBytes);
  if (sent_ - pinged_ < step && (turns_.empty() || !pings_.empty())) return;
  std::string ping;
  put_u64(ping, stamp_ping(now));
  emit_(FrameKind::kPing, std::move(ping));
}

std::uint64_t Channel::stamp_ping(Micros now) {
  last_stamp_ = std::max(last_stamp_ + 1, static_cast<std::uint64_t>(now));
  // A later pong confirms the same bytes.
  if (pings_.size() == kUnansweredPingsMax) pings_.pop_back();
  pings_.push_back({last_stamp_, now, sent_});
  pinged_ = sent_;
  return last_stamp_;
}

void Channel::on_pong(std::uint64_t stamp, Micros now, Micros host_delay,
                      std::optional<Micros> peer_time) {
  const auto answered = std::ranges::lower_bound(pings_, stamp, {}, &Ping::stamp);
  if (answered == pings_.end() || answered->stamp != stamp) return;
  window_.take({.round_trip = std::max<Micros>(now - answered->sent_at, 0),
                .host_delay = host_delay,
                .confirmed = answered->position - confirmed_,
                .in_flight = in_flight_bytes(),
                .outward = peer_time.transform([&](Micros at) { return at - answered->sent_at; })},
               now);
  confirmed_ = answered->position;
  pings_.erase(pings_.begin(), answered + 1);
  pump(now);
}

// ---- Receiving ----------------------------------------------------------------------------------

std::pair<FrameKind, bool> Channel::describe_fragment(ByteView fragment) {
  Reader in(fragment);
  const FrameKind kind{in.u8()};
  return {kind, (in.u8() & kEndsMessage) != 0};
}

Result<std::optional<Channel::Message>> Channel::on_fragment(ByteView fragment) {
  Reader in(fragment);
  const FrameKind kind{in.u8()};
  const std::uint8_t flags = in.u8();
  const StreamId id{GroupId{in.varint()}, StreamKind{in.u8()}};
  if (!in.ok() || flags > (kEndsMessage | kStreamHasMore)) {
    return fail(ErrorCode::kMalformed, "fragment: invalid header");
  }
  const auto at = incoming_.try_emplace(id).first;
  if (incoming_.size() > kArrivingStreamsMax) {
    return fail(ErrorCode::kTooLarge, "fragment: too many streams");
  }
  if (at->second.size() + in.left() > kFrameBytesMax) {
    return fail(ErrorCode::kTooLarge, "fragment: the message exceeds the size limit");
  }
  at->second.append(in.raw(in.left()));
  std::optional<Message> complete;
  if ((flags & kEndsMessage) != 0) complete = {kind, std::exchange(at->second, {})};
  if ((flags & kStreamHasMore) == 0) incoming_.erase(at);
  return complete;
}

StreamState Channel::stream(StreamId id, Micros now) const {
  const auto queue = queues_.find(id);
  const Micros unanswered = pings_.empty() ? 0 : now - pings_.front().sent_at;
  return {.queued_bytes = queue == queues_.end() ? 0 : queue->second.bytes,
          .arriving = incoming_.contains(id),
          .round_trip = std::max(window_.round_trip(), unanswered),
          .least_round_trip = window_.least_round_trip(),
          .window_bytes = window_.bytes(),
          .bytes_per_second = window_.bytes_per_second()};
}

}  // namespace capstan::net
