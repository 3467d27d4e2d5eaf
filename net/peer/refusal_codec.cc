// The layout of a typed refusal (notation: core/util/coding.h).
//
//   u8 0, u8 cause, b text, varint default AP epoch, u8 PeerData, b lifecycle greeting
//
// Plain text never begins with the byte 0. A decoder ignores bytes after the last field. Release
// 0.4.0 ends before the greeting.
#include "net/peer/refusal_codec.h"

#include "core/util/fields.h"
#include "net/peer/legacy_refusal.h"
#include "net/peer/peer_hello.h"

namespace capstan::net {
namespace {

constexpr std::size_t kRefusalTextMax = 1000;

void peer_refusal_fields(auto io, Like<PeerRefusal> auto& refusal) {
  io.constant(0);
  io.u8(refusal.cause);
  io.bytes(refusal.text);
  io.varint(refusal.default_ap_epoch);
  io.u8(refusal.data);
  if (io.has_tail(!refusal.lifecycle.empty())) io.bytes(refusal.lifecycle);
}

}  // namespace

std::string encode_refusal(const PeerRefusal& refusal) {
  std::string out;
  peer_refusal_fields(Fields(out), refusal);
  return out;
}

PeerRefusal decode_refusal(ByteView payload) {
  if (!payload.starts_with('\0')) return legacy_refusal(printable(payload, kRefusalTextMax));
  Reader in(payload);
  PeerRefusal refusal;
  peer_refusal_fields(Fields(in), refusal);
  if (!in.ok()) return {.text = "the peer sent a malformed refusal"};
  if (refusal.cause > PeerRefusal::Cause::kStranger) refusal.cause = PeerRefusal::Cause::kOther;
  if (refusal.data > PeerData::kRestored) refusal.data = PeerData::kCluster;
  refusal.text = printable(refusal.text, kRefusalTextMax);
  return refusal;
}

}  // namespace capstan::net
