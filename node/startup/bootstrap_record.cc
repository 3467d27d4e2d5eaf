#include "node/startup/bootstrap_record.h"

#include <algorithm>

#include "core/util/coding.h"
#include "core/util/hash.h"

namespace capstan::node {
namespace {

constexpr const char* kBootstrapFile = "bootstrap";
constexpr std::uint8_t kBootstrapFormat = 1;
constexpr std::size_t kBootstrapBytesMax = std::size_t{1} << 20;

// A list of URLs takes the place of the host.
void put_host_port(std::string& out, const PeerUrls& address) {
  put_bytes(out, address.list().empty() ? address.host : to_text(address));
  put_varint(out, static_cast<std::uint64_t>(address.port));
}

PeerUrls read_host_port(Reader& in) {
  PeerUrls address{std::string(in.bytes()), static_cast<int>(in.varint())};
  if (!is_url_list(address.host)) return address;
  const std::optional<PeerUrls> list = peer_urls_of(address.host);
  if (!list) in.reject();
  return list.value_or(address);
}

std::string encode_bootstrap(const BootstrapRecord& record) {
  std::string body;
  put_u8(body, kBootstrapFormat);
  put_u64(body, record.cluster.value);
  put_u64(body, record.self.value);
  put_host_port(body, record.address);
  for (const bool flag : {record.joined, record.accepted, record.removed}) put_u8(body, flag);
  put_varint(body, record.members.size());
  for (const ConfiguredMember& member : record.members) {
    put_u64(body, member.id.value);
    put_bytes(body, member.name);
    put_host_port(body, member.peer);
    put_u8(body, member.witness);
    put_varint(body, member.client_urls.size());
    for (const std::string& url : member.client_urls) put_bytes(body, url);
  }
  std::string out;
  put_u64(out, xxh3(body));
  return out + body;
}

Result<BootstrapRecord> decode_bootstrap(ByteView bytes) {
  Reader in(bytes);
  const std::uint64_t checksum = in.u64();
  if (!in.ok() || checksum != xxh3(bytes.substr(sizeof checksum))) {
    return fail(ErrorCode::kCorrupt, "bootstrap: checksum mismatch");
  }
  if (in.u8() != kBootstrapFormat) in.reject();
  BootstrapRecord record;
  record.cluster = {in.u64()};
  record.self = {in.u64()};
  record.address = read_host_port(in);
  for (bool* flag : {&record.joined, &record.accepted, &record.removed}) *flag = in.u8() != 0;
  for (std::uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
    ConfiguredMember& member = record.members.emplace_back();
    member.id = {in.u64()};
    member.name = in.bytes();
    member.peer = read_host_port(in);
    member.witness = in.u8() != 0;
    for (std::uint64_t urls = in.varint(); urls > 0 && in.ok(); --urls) {
      member.client_urls.emplace_back(in.bytes());
    }
  }
  if (!in.done() || std::ranges::count(record.members, record.self, &ConfiguredMember::id) != 1) {
    return fail(ErrorCode::kCorrupt, "bootstrap: unknown format");
  }
  return record;
}

}  // namespace

Result<BootstrapRecord> load_bootstrap_record(Directory& directory) {
  const Result<std::unique_ptr<File>> file = directory.open(kBootstrapFile);
  if (!file) return std::unexpected(file.error());
  const Result<std::string> bytes = (*file)->read(0, kBootstrapBytesMax);
  if (!bytes) return std::unexpected(bytes.error());
  return decode_bootstrap(*bytes);
}

Status store_bootstrap_record(Directory& directory, const BootstrapRecord& record) {
  return replace_file(directory, kBootstrapFile, encode_bootstrap(record));
}

}  // namespace capstan::node
