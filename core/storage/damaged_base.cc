#include "core/storage/damaged_base.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "core/storage/lmdb_records.h"
#include "core/storage/sorted_run.h"

namespace capstan {
namespace {

// Pages as LMDB 0.9 writes them on this machine (mdb.c: MDB_page, MDB_node).
//
//   page   number (8)  pad (2)  flags (2)  end of offsets (2)  begin of nodes (2)  offsets (2 each)
//   node   size of the data (4)  flags (2)  size of the key (2)  key  data
//
// The data of a large record is the number of the first page that it fills by itself.
constexpr std::size_t kPageHead = 16, kNodeHead = 8;
constexpr std::uint16_t kLeaf = 0x02, kElsewhere = 0x01;
constexpr std::size_t kRecordMax = 16 * 1024 * 1024;  // more than any space holds
constexpr std::size_t kPagesAtOnce = 256;

template <class Number>
Number number_at(ByteView bytes, std::size_t at) {
  Number number;
  std::memcpy(&number, bytes.data() + at, sizeof number);
  return number;
}

class Pages {
 public:
  explicit Pages(const std::string& path) : file_(::open(path.c_str(), O_RDONLY | O_CLOEXEC)) {}
  ~Pages() {
    if (file_ >= 0) ::close(file_);
  }
  Pages(const Pages&) = delete;
  Pages& operator=(const Pages&) = delete;
  bool open() const { return file_ >= 0; }

  // As many bytes as there are, none where the disk fails.
  ByteView read(std::uint64_t offset, std::size_t size, std::string& into) const {
    into.resize(size);
    const ssize_t got = ::pread(file_, into.data(), size, static_cast<off_t>(offset));
    return {into.data(), got > 0 ? static_cast<std::size_t>(got) : 0};
  }

 private:
  const int file_;
};

class PageReader {
 public:
  PageReader(const Pages& pages, std::size_t page_bytes, Space space, const Visitor& visit)
      : pages_(pages), page_bytes_(page_bytes), space_(space), visit_(visit) {}

  // False: no more is wanted.
  bool read(ByteView page) {
    if ((number_at<std::uint16_t>(page, 10) & kLeaf) == 0) return true;
    const std::size_t end = number_at<std::uint16_t>(page, 12);
    for (std::size_t at = kPageHead; at + 2 <= end && at + 2 <= page.size(); at += 2) {
      const std::size_t node = number_at<std::uint16_t>(page, at);
      if (node >= kPageHead && node + kNodeHead <= page.size() && !show(page.substr(node))) {
        return false;
      }
    }
    return true;
  }

 private:
  bool show(ByteView node) {
    const std::size_t size = number_at<std::uint32_t>(node, 0);
    const std::size_t key_size = number_at<std::uint16_t>(node, 6);
    const bool elsewhere = (number_at<std::uint16_t>(node, 4) & kElsewhere) != 0;
    const std::size_t here = elsewhere ? sizeof(std::uint64_t) : size;
    if (key_size == 0 || size > kRecordMax || kNodeHead + key_size + here > node.size())
      return true;
    const ByteView key = node.substr(kNodeHead, key_size);
    ByteView data = node.substr(kNodeHead + key_size, here);
    if (elsewhere) {
      const std::uint64_t page = number_at<std::uint64_t>(data, 0);
      if (page > UINT64_MAX / 2 / page_bytes_) return true;
      data = pages_.read(page * page_bytes_ + kPageHead, size, large_);
      if (data.size() != size) return true;
    }
    if (const Result<lmdb::Row> row = lmdb::row_of(space_, key, data)) {
      return visit_(row->key, row->value);
    }
    return std::ranges::all_of(lmdb::salvage_block(space_, key, data), [&](const auto& entry) {
      const Result<lmdb::Row> row = lmdb::row_of(space_, entry.key, entry.record);
      return !row || visit_(row->key, row->value);
    });
  }

  const Pages& pages_;
  const std::size_t page_bytes_;
  const Space space_;
  const Visitor& visit_;
  std::string large_;
};

}  // namespace

Status read_damaged_base(const std::string& path, Space space, const Visitor& visit) {
  const Pages pages(path);
  if (!pages.open()) {
    return fail(errno == ENOENT ? ErrorCode::kNotFound : ErrorCode::kIo,
                path + ": " + std::strerror(errno));
  }
  struct stat info{};
  if (::stat(path.c_str(), &info) != 0)
    return fail(ErrorCode::kIo, path + ": cannot read the file size");
  const auto page_bytes = static_cast<std::size_t>(::sysconf(_SC_PAGESIZE));
  const auto size = static_cast<std::uint64_t>(info.st_size);
  PageReader reader(pages, page_bytes, space, visit);
  std::string buffer;
  // Where a sector cannot be read the pages around it are asked for one by one.
  for (std::uint64_t at = 0, step = kPagesAtOnce; at < size;) {
    const ByteView bytes = pages.read(at, step * page_bytes, buffer);
    if (bytes.size() < page_bytes && step > 1) {
      step = 1;
      continue;
    }
    for (std::size_t page = 0; page + page_bytes <= bytes.size(); page += page_bytes) {
      if (!reader.read(bytes.substr(page, page_bytes))) return {};
    }
    at += step * page_bytes;
    if (at % (kPagesAtOnce * page_bytes) == 0) step = kPagesAtOnce;
  }
  return {};
}

}  // namespace capstan
