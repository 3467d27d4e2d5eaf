#include "cp/raft/peer_marks.h"

#include "core/util/coding.h"
#include "core/util/fields.h"

namespace capstan::cp {
namespace {

constexpr std::uint8_t kPeerMarksFormat = 1;
constexpr std::size_t kOwnStartsKept = 16;

constexpr auto kAsDiskMark = [](auto io, auto& mark) {
  actor_fields(io, mark.life);
  io.varint(mark.start);
  io.u64(mark.nonce);
};

}  // namespace

bool PeerMarks::observe(MemberId peer, const DiskMark& mark) {
  if (mark.start == 0) return false;
  DiskMark& known = marks_[peer];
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

void PeerMarks::forget_removed(const Config& config) {
  std::erase_if(marks_, [&](const auto& each) { return config.was_removed(each.first); });
}

std::string PeerMarks::encode() const {
  std::string out;
  if (marks_.empty() && own_nonces_.empty()) return out;
  put_u8(out, kPeerMarksFormat);
  Fields(out).map(marks_, kAsU64, kAsDiskMark);
  Fields(out).map(own_nonces_, kAsVarint, kAsU64);
  return out;
}

PeerMarks PeerMarks::decode(ByteView bytes) {
  Reader in(bytes);
  if (in.u8() != kPeerMarksFormat) return {};
  PeerMarks out;
  Fields(in).map(out.marks_, kAsU64, kAsDiskMark);
  for (std::uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
    const auto start = static_cast<Incarnation>(in.varint());
    out.started(start, in.u64());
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
