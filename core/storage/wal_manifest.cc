// The layout of the WAL manifest (notation: core/util/coding.h).
//
//   "capstanM", u64 oldest sequence, u64 newest sequence, u64 first batch of the newest segment,
//   u64 total size of the segments, u64 XXH3-64 of the preceding bytes,
//   u64 LMDB transaction ID at the last release of a segment, u64 XXH3-64 of the preceding bytes
//
// The manifest lists the segments that must exist. It is named `0.past` so that release 0.1.0,
// which does not update it, deletes it at startup. A missing or corrupted manifest is rebuilt.
//
// A `base.lmdb` that ends before that transaction is an old copy, and counts as corrupted. The ID
// is ignored if its checksum is missing or wrong, because release 0.2.0 writes only the first 48
// bytes.
#include "core/storage/wal_manifest.h"

#include "core/util/coding.h"
#include "core/util/hash.h"

namespace capstan::wal {
namespace {

constexpr ByteView kManifestMagic = "capstanM";
constexpr std::size_t kManifestBytes = 64;  // within one sector, so an overwrite cannot tear
// Release 0.2.0 reads and overwrites only this part. That invalidates the checksum of the rest.
constexpr std::size_t kSegmentListBytes = 48;

std::string encode_manifest(const Manifest& manifest) {
  std::string out(kManifestMagic);
  put_u64(out, manifest.oldest);
  put_u64(out, manifest.newest);
  put_u64(out, manifest.newest_first_batch);
  put_u64(out, manifest.bytes);
  put_u64(out, xxh3(out));
  put_u64(out, manifest.backend_commit);
  put_u64(out, xxh3(out));
  return out;
}

Status overwrite_manifest(Directory& directory, ByteView bytes) {
  Result<std::unique_ptr<File>> file = directory.open(kManifestName);
  const bool missing = !file && file.error().code == ErrorCode::kNotFound;
  if (missing) file = directory.create(kManifestName);
  if (!file) return std::unexpected(file.error());
  Status done = (*file)->write(0, std::span(&bytes, 1));
  if (done) done = (*file)->sync();
  if (done && missing) done = directory.sync();
  return done;
}

}  // namespace

Result<std::optional<Manifest>> load_manifest(Directory& directory) {
  const Result<std::unique_ptr<File>> file = directory.open(kManifestName);
  if (!file && file.error().code == ErrorCode::kNotFound) return std::nullopt;
  if (!file) return std::unexpected(file.error());
  const Result<std::string> bytes = (*file)->read_uncached(0, kManifestBytes);
  if (!bytes) return std::unexpected(bytes.error());
  if (bytes->size() < kSegmentListBytes) return std::nullopt;
  Reader in(ByteView(*bytes).substr(kManifestMagic.size()));
  Manifest manifest{
      .oldest = in.u64(), .newest = in.u64(), .newest_first_batch = in.u64(), .bytes = in.u64()};
  in.u64();
  manifest.backend_commit = in.u64();
  const std::string expected = encode_manifest(manifest);
  if (!expected.starts_with(bytes->substr(0, kSegmentListBytes))) return std::nullopt;
  if (expected != *bytes) manifest.backend_commit = 0;
  return manifest;
}

Status store_manifest(Directory& directory, const Manifest& manifest) {
  Status done = overwrite_manifest(directory, encode_manifest(manifest));
  if (done || done.error().code != ErrorCode::kNoSpace) return done;
  done = directory.remove(kManifestName);
  if (!done && done.error().code != ErrorCode::kNotFound) return done;
  return directory.sync();
}

}  // namespace capstan::wal
