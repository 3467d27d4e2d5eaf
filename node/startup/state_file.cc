// The layout of the files `access`, `lifecycle` and `switched` (notation: core/util/coding.h).
//
//   u8 1, u64 XXH3-64 of the content seeded with the node ID, b content
//
// The content of `switched` is empty. That of `access` is empty while the node needs its peers to
// confirm the users and roles. A full disk cannot write that, but can rename the file. A missing
// `access` therefore counts as empty if `access.outdated` exists.
#include "node/startup/state_file.h"

#include <tuple>

#include "core/util/coding.h"
#include "core/util/hash.h"
#include "core/util/trace.h"
#include "node/startup/node_files.h"

namespace capstan::node {
namespace {

constexpr std::uint8_t kStateFileFormat = 1;
constexpr const char* kOutdatedAccessFile = "access.outdated";

Result<std::string> read_state_file(Directory& directory, const std::string& name, NodeId node) {
  const Result<std::unique_ptr<File>> file = directory.open(name);
  if (!file && name == kAccessFile && directory.open(kOutdatedAccessFile)) return "";
  if (!file) return std::unexpected(file.error());
  const Result<std::uint64_t> size = (*file)->size();
  if (!size) return std::unexpected(size.error());
  const Result<std::string> bytes = (*file)->read(0, *size);
  if (!bytes) return std::unexpected(bytes.error());
  Reader in(*bytes);
  const std::uint8_t format = in.u8();
  const std::uint64_t checksum = in.u64();
  const ByteView content = in.bytes();
  if (!in.done() || format != kStateFileFormat || checksum != xxh3(content, node.value)) {
    return fail(ErrorCode::kCorrupt, name + ": checksum mismatch");
  }
  return std::string(content);
}

Status write_state_file(Directory& directory, const std::string& name, NodeId node,
                        ByteView content) {
  std::string bytes;
  put_u8(bytes, kStateFileFormat);
  put_u64(bytes, xxh3(content, node.value));
  put_bytes(bytes, content);
  Status done = replace_file(directory, name, bytes);
  if (name != kAccessFile) return done;
  if (done) std::ignore = directory.remove(kOutdatedAccessFile);
  const bool is_renamed = !done && content.empty() && directory.rename(name, kOutdatedAccessFile);
  return is_renamed ? directory.sync() : done;
}

}  // namespace

SavedBytes open_state_file(const std::shared_ptr<Directory>& directory, const std::string& name,
                           NodeId node) {
  SavedBytes saved;
  saved.save = [directory, name, node](ByteView content) {
    return write_state_file(*directory, name, node, content);
  };
  if (Result<std::string> content = read_state_file(*directory, name, node)) {
    saved.bytes = *std::move(content);
  } else if (content.error().code != ErrorCode::kNotFound) {
    saved.unreadable = true;
    trace(Level::kWarn, name + "_unreadable", content.error().context + "; rewriting the file");
  }
  return saved;
}

SavedBytes open_state_file(const std::string& data_dir, const std::string& name, NodeId node,
                           FileSystem& files) {
  Result<std::unique_ptr<Directory>> directory = files.open(data_dir, false);
  if (directory) return open_state_file(*std::move(directory), name, node);
  return {
      .save = [error = directory.error()](ByteView) -> Status { return std::unexpected(error); }};
}

}  // namespace capstan::node
