#include "core/storage/wal_manifest.h"

#include "core/util/coding.h"
#include "core/util/hash.h"

namespace capstan::wal {
namespace {

constexpr ByteView kManifestMagic = "capstanM";
constexpr std::size_t kManifestBytes = 48;  // within one sector, so an overwrite cannot tear

std::string encode_manifest(const Manifest& manifest) {
  std::string out(kManifestMagic);
  put_u64(out, manifest.oldest);
  put_u64(out, manifest.newest);
  put_u64(out, manifest.newest_first_batch);
  put_u64(out, manifest.bytes);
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
  if (bytes->size() != kManifestBytes) return std::nullopt;
  Reader in(ByteView(*bytes).substr(kManifestMagic.size()));
  const Manifest manifest{
      .oldest = in.u64(), .newest = in.u64(), .newest_first_batch = in.u64(), .bytes = in.u64()};
  if (encode_manifest(manifest) != *bytes) return std::nullopt;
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
