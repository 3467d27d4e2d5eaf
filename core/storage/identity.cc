// The file `identity` is replaced by an atomic rename. Its node ID is random and identifies the
// disk. Its incarnation grows at each start, by a random step in AP stores. Its token hash is an
// XXH3-64. A stored mode is 1 for CP and 2 for AP.
#include "core/storage/identity.h"

#include "core/util/coding.h"
#include "core/util/hash.h"

namespace capstan {

namespace {

//   magic (8)  version (4)  mode (1)  cluster (8)  node (8)  incarnation (4)  name: varint size,
//   bytes  member (8)  token hash (8)  cluster version (1)  checksum: XXH3-64 of all before it (8)
constexpr ByteView kMagic = "capstanI";
constexpr std::uint32_t kVersion = 3;
// Ends with the token hash. It is written at cluster version 1, so that a downgrade can read it.
constexpr std::uint32_t kVersionOfFirstRelease = 2;
constexpr std::uint32_t kVersionOfNames = 1;  // ends with the name
constexpr std::size_t kBytesMax = 4096;
constexpr const char* kName = "identity";

std::string encoded(const Identity& identity) {
  std::string out(kMagic);
  const bool upgraded = identity.cluster_version > ClusterVersion::k1;
  put_u32(out, upgraded ? kVersion : kVersionOfFirstRelease);
  put_u8(out, static_cast<std::uint8_t>(identity.mode));
  put_u64(out, identity.cluster.value);
  put_u64(out, identity.node.value);
  put_u32(out, identity.incarnation);
  put_bytes(out, identity.name);
  put_u64(out, identity.member.value);
  put_u64(out, identity.token_hash);
  if (upgraded) put_u8(out, static_cast<std::uint8_t>(identity.cluster_version));
  put_u64(out, xxh3(out));
  return out;
}

Result<Identity> decoded(ByteView bytes) {
  const auto rotten = [] {
    return fail(ErrorCode::kCorrupt,
                "identity: checksum mismatch. Restore the whole data directory, or move it away so "
                "that the node rejoins its cluster");
  };
  if (bytes.size() < kMagic.size() + sizeof(std::uint64_t) || !bytes.starts_with(kMagic)) {
    return rotten();
  }
  const ByteView covered = bytes.substr(0, bytes.size() - sizeof(std::uint64_t));
  if (Reader(bytes.substr(covered.size())).u64() != xxh3(covered)) return rotten();
  Reader reader(covered.substr(kMagic.size()));
  // The checksum is the last word in every version, so a newer number is not rot.
  const std::uint32_t version = reader.u32();
  if (version > kVersion) {
    return fail(ErrorCode::kMismatch, "identity: format " + std::to_string(version) +
                                          ", but this version supports formats up to " +
                                          std::to_string(kVersion));
  }
  Identity identity;
  const std::uint8_t mode = reader.u8();
  if (mode != static_cast<std::uint8_t>(Mode::kCp) &&
      mode != static_cast<std::uint8_t>(Mode::kAp)) {
    return fail(ErrorCode::kMismatch,
                "identity: mode " + std::to_string(mode) +
                    " is unknown; expected cp (1) or ap (2). A newer version may have written this "
                    "directory. Use that version, or another --data-dir");
  }
  identity.mode = static_cast<Mode>(mode);
  identity.cluster = {reader.u64()};
  identity.node = {reader.u64()};
  identity.incarnation = reader.u32();
  identity.name = reader.bytes();
  if (version != kVersionOfNames) {
    identity.member = {reader.u64()};
    identity.token_hash = reader.u64();
  }
  if (version > kVersionOfFirstRelease) identity.cluster_version = ClusterVersion{reader.u8()};
  if (!reader.done() || identity.cluster_version < ClusterVersion::k1) return rotten();
  return identity;
}

}  // namespace

Result<Identity> load_identity(Directory& directory) {
  Result<std::unique_ptr<File>> file = directory.open(kName);
  if (!file) return std::unexpected(file.error());
  const Result<std::string> bytes = (*file)->read(0, kBytesMax);
  if (!bytes) return std::unexpected(bytes.error());
  return decoded(*bytes);
}

Status store_identity(Directory& directory, const Identity& identity) {
  return replace_file(directory, kName, encoded(identity));
}

Status check_identity(const Identity& have, const IdentityWanted& want, const std::string& path) {
  const auto mismatch = [&](const std::string& what, const std::string& advice = {}) {
    return fail(ErrorCode::kMismatch,
                "the data directory " + path + " " + what +
                    "; use the original configuration, or give this node another --data-dir" +
                    advice);
  };
  if (have.cluster_version > want.max_cluster_version) {
    return fail(ErrorCode::kMismatch, "the data directory " + path + " uses cluster version " +
                                          std::to_string(number_of(have.cluster_version)) +
                                          ", but this node supports up to " +
                                          std::to_string(number_of(want.max_cluster_version)) +
                                          "; upgrade capstan or raise --max-cluster-version");
  }
  if (have.mode != want.mode) {
    return mismatch(
        "was created with --mode=" + std::string(to_text(have.mode)) +
            ", but this node was started with --mode=" + std::string(to_text(want.mode)),
        ". To change the mode of a running cluster, use capstan switch-mode --default --mode=" +
            std::string(to_text(want.mode)));
  }
  if (have.name != want.name) {
    return mismatch("belongs to the member named " + have.name + ", but this node is named " +
                    want.name);
  }
  if (have.member && have.token_hash != want.token_hash) {
    return mismatch("was created with a different cluster token");
  }
  if (!have.member && have.cluster != want.cluster) {
    const std::string list = want.cluster_text.empty() ? "" : " (" + want.cluster_text + ")";
    return mismatch(
        "belongs to another cluster: its token or member list differs from the one given" + list);
  }
  return {};
}

}  // namespace capstan
