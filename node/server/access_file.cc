#include "node/server/access_file.h"

#include "core/util/coding.h"
#include "core/util/hash.h"
#include "core/util/trace.h"

namespace capstan::node {
namespace {

constexpr const char* kAccessFile = "access";
constexpr std::uint8_t kAccessFileFormat = 1;

Result<std::string> read_access_file(Directory& directory, NodeId node) {
  const Result<std::unique_ptr<File>> file = directory.open(kAccessFile);
  if (!file) return std::unexpected(file.error());
  const Result<std::uint64_t> size = (*file)->size();
  if (!size) return std::unexpected(size.error());
  const Result<std::string> bytes = (*file)->read(0, *size);
  if (!bytes) return std::unexpected(bytes.error());
  Reader in(*bytes);
  const std::uint8_t format = in.u8();
  const std::uint64_t checksum = in.u64();
  const ByteView rules = in.bytes();
  if (!in.done() || format != kAccessFileFormat || checksum != xxh3(rules, node.value)) {
    return fail(ErrorCode::kCorrupt, "access: checksum mismatch");
  }
  return std::string(rules);
}

Status write_access_file(Directory& directory, NodeId node, ByteView rules) {
  std::string bytes;
  put_u8(bytes, kAccessFileFormat);
  put_u64(bytes, xxh3(rules, node.value));
  put_bytes(bytes, rules);
  return replace_file(directory, kAccessFile, bytes);
}

}  // namespace

SavedAccess open_access_file(const std::shared_ptr<Directory>& directory, NodeId node) {
  SavedAccess access;
  access.save = [directory, node](ByteView rules) {
    return write_access_file(*directory, node, rules);
  };
  if (Result<std::string> rules = read_access_file(*directory, node)) {
    access.rules = *std::move(rules);
  } else if (rules.error().code != ErrorCode::kNotFound) {
    trace(Level::kWarn, "access_unreadable", rules.error().context + "; rewriting the file");
  }
  return access;
}

SavedAccess open_access_file(const std::string& data_dir, NodeId node) {
  Result<std::unique_ptr<Directory>> directory = open_directory(data_dir, false);
  if (directory) return open_access_file(*std::move(directory), node);
  return {
      .save = [error = directory.error()](ByteView) -> Status { return std::unexpected(error); }};
}

}  // namespace capstan::node
