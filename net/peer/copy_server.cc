// The payloads of kCopy frames (notation: core/util/coding.h):
//
//   part          u8 1 if it ends a piece and otherwise 0, data
//   confirmation  v the number of parts received
//
// An empty piece ends the snapshot. A pong carries the stamp of its ping, and the microseconds for
// which the receiver may have delayed it. Without a snapshot ID, each frame is one whole piece.
#include "net/peer/copy_server.h"

#include <algorithm>
#include <utility>

#include "core/util/check.h"
#include "core/util/coding.h"

namespace capstan::net {
namespace {

constexpr std::size_t kCopiesMax = 16;
constexpr int kPiecesPerTick = 2;                          // clients wait for the same thread
constexpr std::size_t kPartBytes = std::size_t{32} << 10;  // a resumption repeats at most this
constexpr std::size_t kUnsentPartsMax = 64;
constexpr StreamId kStream{{}, StreamKind::kCopy};

}  // namespace

void CopyServer::serve(std::unique_ptr<Link> link, const Hello& theirs, Hello ours,
                       const Open& open, Now now) {
  if (theirs.copy_id != 0) {
    const auto copy = std::ranges::find(copies_, theirs.copy_id, &Copy::id);
    if (copy != copies_.end() && copy->receiver == theirs.self &&
        confirm(*copy, theirs.copy_parts)) {
      return attach(*copy, std::move(link), std::move(ours), now.monotonic);
    }
    link->send(FrameKind::kHello, cluster_, encode_hello(ours));  // without an ID: it is gone
    link->end(true);
    return close_(std::move(link));
  }
  // An engine gives one snapshot at a time, and a present receiver matters more than an absent one.
  const bool is_full = copies_.size() >= kCopiesMax;
  abandon_if([&](const Copy& copy) {
    return !copy.link || copy.receiver == theirs.self ||
           (is_full && copy.is_delivered() && copy.link->queued_bytes() == 0);
  });
  if (copies_.size() >= kCopiesMax) return close_(std::move(link));
  Copy& copy = copies_.emplace_back(Copy{.receiver = theirs.self, .rows = open()});
  if (theirs.resumes_copies && copy.rows) {
    // The clock keeps the IDs of this process apart from those of an earlier one.
    copy.id = last_id_ = std::max(last_id_ + 1, static_cast<std::uint64_t>(now.wall));
  }
  attach(copy, std::move(link), std::move(ours), now.monotonic);
  if (!copy.rows) copy.link->send(FrameKind::kCopy, cluster_, {});
}

void CopyServer::attach(Copy& copy, std::unique_ptr<Link> link, Hello ours, Micros now) const {
  if (copy.link) close_(std::move(copy.link));
  ours.copy_id = copy.id;
  link->stage = Link::Stage::kGives;
  link->send(FrameKind::kHello, cluster_, encode_hello(ours));
  const auto emit = [to = link.get(), cluster = cluster_](FrameKind kind, std::string payload) {
    to->send(kind, cluster, std::move(payload));
  };
  if (copy.id != 0) link->channel.emplace(Channel::Options{true, queue_bytes_max_}, emit);
  copy.link = std::move(link);
  copy.sent = 0;
  copy.progress_at = now;
}

void CopyServer::on_frame(const Link& link, const Frame& frame, Micros now, Micros own_delay) {
  const auto copy =
      std::ranges::find_if(copies_, [&](const Copy& each) { return each.link.get() == &link; });
  CAPSTAN_ASSERT(copy != copies_.end());
  if (copy->id == 0) return;
  Reader in(frame.payload);
  if (frame.kind == FrameKind::kPong) {
    const std::uint64_t stamp = in.u64();
    const auto their_delay = static_cast<Micros>(std::min<std::uint64_t>(in.u64(), kPatience));
    if (!in.done()) return;
    copy->link->channel->on_pong(stamp, now, own_delay + their_delay);
  } else if (frame.kind != FrameKind::kCopy || !confirm(*copy, in.varint())) {
    return;
  }
  copy->progress_at = now;
  send_parts(*copy, now);
}

bool CopyServer::confirm(Copy& copy, std::uint64_t parts) {
  if (parts < copy.confirmed || parts - copy.confirmed > copy.parts.size()) return false;
  for (; copy.confirmed < parts; ++copy.confirmed) {
    copy.parts.pop_front();
    copy.sent -= std::min<std::size_t>(copy.sent, 1);
  }
  return true;
}

void CopyServer::send_parts(Copy& copy, Micros now) {
  Channel& channel = *copy.link->channel;
  while (copy.sent < copy.parts.size() && !channel.is_blocked()) {
    const bool is_accepted = channel.send(kStream, FrameKind::kCopy, copy.parts[copy.sent++], now);
    CAPSTAN_ASSERT(is_accepted);
  }
}

bool CopyServer::has_room(const Copy& copy) const {
  if (copy.id == 0) return copy.link->queued_bytes() <= queue_bytes_max_;
  return copy.parts.size() - copy.sent < kUnsentPartsMax;
}

// Returns false if the snapshot has failed.
bool CopyServer::read_piece(Copy& copy, Micros now) const {
  auto piece = copy.rows->next();
  if (!piece) return true;
  if (!*piece) return false;
  copy.progress_at = now;
  if ((*piece)->last) copy.rows.reset();
  if (copy.id == 0) {
    copy.link->send(FrameKind::kCopy, cluster_, std::move((*piece)->bytes));
    return true;
  }
  ByteView rest = (*piece)->bytes;
  for (bool ends = false; !ends;) {
    const ByteView data = rest.substr(0, kPartBytes);
    rest.remove_prefix(data.size());
    ends = rest.empty();
    std::string& part = copy.parts.emplace_back();
    put_u8(part, ends ? 1 : 0);
    part.append(data);
  }
  return true;
}

void CopyServer::tick(Micros now) {
  abandon_if([&](Copy& copy) {
    if (copy.link) {
      const std::size_t queued = copy.link->queued_bytes();
      if (queued < std::exchange(copy.socket_bytes, queued)) copy.progress_at = now;
      for (int i = 0; i < kPiecesPerTick && copy.rows && has_room(copy); ++i) {
        if (!read_piece(copy, now)) return true;
      }
      if (copy.id != 0) send_parts(copy, now);
    }
    return now - copy.progress_at > kPatience;
  });
}

std::unique_ptr<Link> CopyServer::release(const Link& link) {
  const auto copy =
      std::ranges::find_if(copies_, [&](const Copy& each) { return each.link.get() == &link; });
  if (copy == copies_.end()) return nullptr;
  std::unique_ptr<Link> released = std::move(copy->link);
  if (copy->id == 0 || copy->is_delivered()) copies_.erase(copy);
  return released;
}

void CopyServer::abandon(MemberId receiver) {
  abandon_if([&](const Copy& copy) { return copy.receiver == receiver; });
}

void CopyServer::abandon_if(const std::function<bool(Copy&)>& is_over) {
  for (auto copy = copies_.begin(); copy != copies_.end();) {
    if (!is_over(*copy)) {
      ++copy;
      continue;
    }
    if (copy->link) close_(std::move(copy->link));
    copy = copies_.erase(copy);
  }
}

}  // namespace capstan::net
