#include "cp/raft/peer_marks.h"

#include <algorithm>

#include "core/util/coding.h"
#include "core/util/fields.h"
#include "cp/raft/mutants.h"

namespace capstan::cp {
namespace {

constexpr std::uint8_t kPeerMarksFormat = 1, kPeerMarksWithReplaced = 2;
constexpr std::size_t kOwnStartsKept = 16, kReplacedDisksKept = 16;

constexpr auto kAsDiskMark = [](auto io, auto& mark) {
  actor_fields(io, mark.life);
  io.varint(mark.start);
  io.u64(mark.nonce);
};

}  // namespace

bool PeerMarks::observe(MemberId peer, const DiskMark& mark) {
  if (mark.start == 0 || is_replaced(mark.life)) return false;
  DiskMark& known = marks_[peer];
  if (known.start != 0 && known.life.node != mark.life.node &&
      !Mutants::on(Mutant::kReplacedDiskForgotten)) {
    std::erase_if(replaced_, [&](const Actor& old) { return old.node == mark.life.node; });
    if (replaced_.size() == kReplacedDisksKept) replaced_.erase(replaced_.begin());
    replaced_.push_back(known.life);
  }
  if (known.life.node != mark.life.node || known.life < mark.life) {
    known = mark;
    return true;
  }
  if (known.life != mark.life) return false;
  known.committed = std::max(known.committed, mark.committed);
  if (mark.start <= known.start) return false;
  known.start = mark.start;
  known.nonce = mark.nonce;
  return true;
}

DiskMark PeerMarks::of(MemberId peer) const {
  const auto found = marks_.find(peer);
  return found == marks_.end() ? DiskMark{} : found->second;
}

// A mark of a later life makes the peer start a new one, which observe() accepts.
DiskMark PeerMarks::for_peer(MemberId peer, const Actor& life) const {
  if (!is_replaced(life)) return of(peer);
  const Actor& last = *std::ranges::find(replaced_, life.node, &Actor::node);
  return {.life = {last.node, last.incarnation + 1}, .start = 1, .committed = {}};
}

bool PeerMarks::is_replaced(const Actor& life) const {
  return std::ranges::any_of(
      replaced_, [&](const Actor& old) { return old.node == life.node && life <= old; });
}

void PeerMarks::forget_removed(const Config& config) {
  std::erase_if(marks_, [&](const auto& each) { return config.was_removed(each.first); });
}

std::string PeerMarks::encode() const {
  std::string out;
  if (marks_.empty() && own_nonces_.empty()) return out;
  put_u8(out, replaced_.empty() ? kPeerMarksFormat : kPeerMarksWithReplaced);
  Fields(out).map(marks_, kAsU64, kAsDiskMark);
  Fields(out).map(own_nonces_, kAsVarint, kAsU64);
  for (const Actor& life : replaced_) actor_fields(Fields(out), life);
  return out;
}

PeerMarks PeerMarks::decode(ByteView bytes) {
  Reader in(bytes);
  const std::uint8_t format = in.u8();
  if (format != kPeerMarksFormat && format != kPeerMarksWithReplaced) return {};
  PeerMarks out;
  Fields(in).map(out.marks_, kAsU64, kAsDiskMark);
  for (std::uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
    const auto start = static_cast<Incarnation>(in.varint());
    out.started(start, in.u64());
  }
  while (format == kPeerMarksWithReplaced && in.ok() && in.left() > 0) {
    actor_fields(Fields(in), out.replaced_.emplace_back());
  }
  return in.done() ? out : PeerMarks{};
}

void PeerMarks::started(Incarnation start, std::uint64_t nonce) {
  own_nonces_[start] = nonce;
  if (own_nonces_.size() > kOwnStartsKept) own_nonces_.erase(own_nonces_.begin());
}

bool PeerMarks::is_rolled_back(const Actor& life, Index last, const DiskMark& seen) const {
  if (seen.start == 0 || seen.life.node != life.node) return false;
  if (seen.life != life) return seen.life > life;
  const auto own = own_nonces_.lower_bound(seen.start);
  return own == own_nonces_.end() || (own->first == seen.start && own->second != seen.nonce) ||
         seen.committed > last;
}

}  // namespace capstan::cp
