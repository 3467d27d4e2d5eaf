// The layout of a hello (notation: core/util/coding.h).
//
//   hello = u32 format 1, u8 knock (asks the peer to dial back), u8 mode, u64 cluster ID,
//           u64 token hash, u64 sender's member ID, u64 dialled member ID (0 in a reply),
//           u64 node ID, b name, sorted initial members: list(b name, b address),
//           list(b client URL), u8 flags (1 existing cluster, 2 request members,
//           4 also request an AP backend copy, 8 send refusals in the typed form,
//           16 the sender can resume a copy),
//           b sender's address, requested members: list(u64 ID,
//           b name, b address), b initial witness name (or empty), u64 current witness ID (or 0),
//           u8 supported cluster version, u8 active cluster version, i64 wall-clock time,
//           b sender's peer URLs, b lifecycle greeting, b zone, v copy ID (or 0),
//           v received parts of that copy
//
// New hello fields are only appended. An older hello may end before the flags, the witness, the
// versions, the URLs, the greeting or the zone. A member's address, here and in stored membership,
// is `HOST:PORT`. Cluster version 2 also allows a sorted, comma-separated list of URLs
// (`core/util/url.h`).
#include "net/peer/peer_hello.h"

#include <algorithm>

#include "core/util/coding.h"
#include "core/util/limits.h"

namespace capstan::net {

std::string printable(ByteView text, std::size_t size_max) {
  std::string out(text.substr(0, size_max));
  std::replace_if(out.begin(), out.end(), [](char c) { return c < ' ' || c > '~'; }, '?');
  return out;
}

std::string encode_hello(const Hello& hello) {
  std::string out;
  put_u32(out, hello.format);
  put_u8(out, hello.knock ? 1 : 0);
  put_u8(out, static_cast<std::uint8_t>(hello.mode));
  put_u64(out, hello.cluster.value);
  put_u64(out, hello.token_hash);
  put_u64(out, hello.self.value);
  put_u64(out, hello.to.value);
  put_u64(out, hello.node.value);
  put_bytes(out, hello.name);
  put_varint(out, hello.members.size());
  for (const HelloMember& member : hello.members) {
    put_bytes(out, member.name);
    put_bytes(out, member.address);
  }
  put_varint(out, hello.client_urls.size());
  for (const std::string& url : hello.client_urls) put_bytes(out, url);
  put_u8(out,
         static_cast<std::uint8_t>(hello.formed | hello.asks << 1 | hello.copies << 2 |
                                   hello.reads_typed_refusals << 3 | hello.resumes_copies << 4));
  put_bytes(out, hello.address);
  put_varint(out, hello.known.size());
  for (const KnownMember& member : hello.known) {
    put_u64(out, member.id.value);
    put_bytes(out, member.name);
    put_bytes(out, member.address);
  }
  put_bytes(out, hello.witness);
  const auto known_witness = std::ranges::find(hello.known, true, &KnownMember::witness);
  put_u64(out, known_witness == hello.known.end() ? 0 : known_witness->id.value);
  put_u8(out, static_cast<std::uint8_t>(hello.versions.supported));
  put_u8(out, static_cast<std::uint8_t>(hello.versions.active));
  put_u64(out, static_cast<std::uint64_t>(hello.wall));
  put_bytes(out, hello.urls);
  put_bytes(out, hello.lifecycle);
  put_bytes(out, hello.zone);
  put_varint(out, hello.copy_id);
  put_varint(out, hello.copy_parts);
  return out;
}

Result<Hello> decode_hello(ByteView payload) {
  Reader in(payload);
  Hello hello;
  hello.versions = {};
  hello.format = in.u32();
  hello.knock = in.u8() != 0;
  hello.mode = static_cast<Mode>(in.u8());
  hello.cluster = {in.u64()};
  hello.token_hash = in.u64();
  hello.self = {in.u64()};
  hello.to = {in.u64()};
  hello.node = {in.u64()};
  hello.name = printable(in.bytes());
  for (std::uint64_t left = in.varint(); left > 0 && in.plausible(left, 2); --left) {
    hello.members.push_back({std::string(in.bytes()), std::string(in.bytes())});
  }
  for (std::uint64_t left = in.varint(); left > 0 && in.plausible(left, 1); --left) {
    hello.client_urls.emplace_back(in.bytes());
  }
  if (in.ok() && !in.done()) {  // a build before members could change ends here
    const std::uint8_t flags = in.u8();
    hello.formed = (flags & 1) != 0;
    hello.asks = (flags & 2) != 0;
    hello.copies = (flags & 4) != 0;
    hello.reads_typed_refusals = (flags & 8) != 0;
    hello.resumes_copies = (flags & 16) != 0;
    hello.address = printable(in.bytes(), kPeerAddressMax);
    for (std::uint64_t left = in.varint(); left > 0 && in.plausible(left, 10); --left) {
      hello.known.push_back(
          {{in.u64()}, printable(in.bytes()), printable(in.bytes(), kPeerAddressMax)});
    }
  }
  if (in.ok() && !in.done()) {  // a build before witnesses ends here
    hello.witness = printable(in.bytes());
    const MemberId witness{in.u64()};
    for (KnownMember& member : hello.known) member.witness = witness && member.id == witness;
  }
  if (in.ok() && !in.done()) {  // version 0.1.0 ends here
    hello.versions.supported = ClusterVersion{in.u8()};
    hello.versions.active = ClusterVersion{in.u8()};
    hello.wall = static_cast<Micros>(in.u64());
  }
  if (in.ok() && !in.done()) hello.urls = printable(in.bytes(), 2 * kPeerAddressMax);
  if (in.ok() && !in.done()) hello.lifecycle = in.bytes();  // version 0.2.0 ends before it
  if (in.ok() && !in.done()) {                              // version 0.4.0 ends here
    hello.zone = printable(in.bytes());
    hello.copy_id = in.varint();
    hello.copy_parts = in.varint();
  }
  // What a later format adds behind is not for us.
  if (!in.ok()) return fail(ErrorCode::kMalformed, "malformed handshake");
  return hello;
}

std::optional<PeerUrls> announced_urls(const Hello& hello) {
  if (std::optional<PeerUrls> urls = peer_urls_of(hello.urls)) return urls;
  return peer_urls_of(hello.address);
}

namespace {

constexpr std::string_view kSameList =
    ": give every node the same member list (--join or --initial-cluster)";

std::string members_text(std::size_t count) {
  return std::to_string(count) + (count == 1 ? " member" : " members");
}

// The first entry of `a` that is not in `b`, as "n3=10.0.0.3:2380".
std::string first_missing(const std::vector<HelloMember>& a, const std::vector<HelloMember>& b) {
  for (const HelloMember& member : a) {
    if (std::find(b.begin(), b.end(), member) == b.end()) {
      return printable(member.name) + '=' + printable(member.address);
    }
  }
  return {};
}

}  // namespace

std::optional<PeerRefusal> mismatch(const Hello& ours, const Hello& theirs) {
  using enum PeerRefusal::Cause;
  const std::string us = ours.name, them = theirs.name;
  if (theirs.format != ours.format) {
    return PeerRefusal{kOther, them + " uses peer protocol version " +
                                   std::to_string(theirs.format) + ", " + us + " uses " +
                                   std::to_string(ours.format) +
                                   ": run the same version of capstan on both"};
  }
  if (theirs.token_hash != ours.token_hash) {
    return PeerRefusal{
        kFlags,
        them + " and " + us +
            " were started with different cluster tokens: they belong to different clusters, or " +
            "--initial-cluster-token is wrong on one of them"};
  }
  if (theirs.mode != ours.mode && ours.default_has_switched && !theirs.asks) {
    return PeerRefusal{kFoundingMode,
                       them + " created its data directory without reaching the cluster of " + us +
                           ", which was founded with --mode=" + std::string(to_text(ours.mode)) +
                           std::string(kRefusalOfFoundingMode) +
                           std::to_string(ours.default_ap_epoch.value),
                       ours.default_ap_epoch};
  }
  if (theirs.mode != ours.mode && !ours.default_has_switched) {
    // The flag of a member can differ from its cluster's first mode after a default switch.
    if (theirs.formed && !ours.formed) {
      return PeerRefusal{kFlags, "the cluster of " + them + " was started with --mode=" +
                                     std::string(to_text(theirs.mode)) + ", " + us +
                                     " with --mode=" + std::string(to_text(ours.mode)) + ": give " +
                                     us + " the same --mode as the cluster"};
    }
    return PeerRefusal{kFlags, them +
                                   " was started with --mode=" + std::string(to_text(theirs.mode)) +
                                   ", " + us + " with --mode=" + std::string(to_text(ours.mode)) +
                                   ": give every node the same --mode"};
  }
  if (!compatible(ours.versions, theirs.versions)) {
    const bool we_are_newer = ours.versions.active > theirs.versions.supported;
    const Hello& newer = we_are_newer ? ours : theirs;
    const Hello& older = we_are_newer ? theirs : ours;
    return PeerRefusal{
        kOther, newer.name + " uses cluster version " +
                    std::to_string(number_of(newer.versions.active)) + ", but " + older.name +
                    " supports up to " + std::to_string(number_of(older.versions.supported)) +
                    ": upgrade " + older.name + " or raise its --max-cluster-version"};
  }
  if (theirs.asks) return std::nullopt;
  const bool lists_hold = theirs.cluster != ours.cluster || !(theirs.formed || ours.formed);
  if (lists_hold && theirs.members.size() != ours.members.size()) {
    return PeerRefusal{
        kMemberList, them + " was started with " + members_text(theirs.members.size()) + ", " + us +
                         " with " + std::to_string(ours.members.size()) + std::string(kSameList)};
  }
  if (lists_hold && !std::ranges::is_permutation(theirs.members, ours.members)) {
    return PeerRefusal{kMemberList, them + " was started with " +
                                        first_missing(theirs.members, ours.members) + ", " + us +
                                        " with " + first_missing(ours.members, theirs.members) +
                                        std::string(kSameList)};
  }
  if (lists_hold && theirs.witness != ours.witness) {
    const auto said = [](const Hello& hello) {
      return hello.witness.empty() ? "without --witness"
                                   : "with --witness=" + printable(hello.witness);
    };
    return PeerRefusal{kMemberList, them + " was started " + said(theirs) + ", " + us + " " +
                                        said(ours) + ": give every node the same --witness"};
  }
  if (theirs.cluster != ours.cluster) {
    return PeerRefusal{kOtherCluster, them + std::string(kRefusalOfOtherCluster) + us +
                                          ": check --join and the cluster token"};
  }
  if (theirs.self == ours.self && theirs.node == ours.node) {
    return PeerRefusal{kWrongAddress, us + " connected to itself at another member's address" +
                                          std::string(kRefusalOfWrongAddress)};
  }
  if (theirs.self == ours.self) {
    return PeerRefusal{kOther,
                       "another node is also named " + us + ": give each node a unique name"};
  }
  if (theirs.to && theirs.to != ours.self) {
    return PeerRefusal{kWrongAddress, them + " expected a different member at the address of " +
                                          us + std::string(kRefusalOfWrongAddress)};
  }
  return std::nullopt;
}

std::vector<std::string> printable_urls(const Hello& hello) {
  std::vector<std::string> out;
  for (const std::string& url : hello.client_urls) {
    if (out.size() == 16) break;
    out.push_back(printable(url));
  }
  return out;
}

}  // namespace capstan::net
