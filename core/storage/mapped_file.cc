#include "core/storage/mapped_file.h"

#include <fcntl.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdint>
#include <fstream>
#include <sstream>

namespace capstan {

namespace {

struct Mapping {
  std::span<char> bytes;
  bool shared = false;
  std::uint64_t inode = 0;
  std::string line;  // of /proc/self/maps
};

// The first that `wanted` says yes to; else an empty one.
template <class F>
Mapping find_mapping(const F& wanted) {
  std::ifstream maps("/proc/self/maps");
  for (Mapping found; std::getline(maps, found.line);) {
    // begin-end perms offset device inode path
    std::istringstream fields(found.line);
    std::uintptr_t begin = 0, end = 0;
    std::string perms, offset, device;
    char dash = 0;
    fields >> std::hex >> begin >> dash >> end >> perms >> offset >> device;
    fields >> std::dec >> found.inode;
    found.bytes = {reinterpret_cast<char*>(begin), end - begin};
    found.shared = perms.ends_with('s');
    if (fields && wanted(found)) return found;
  }
  return {};
}

}  // namespace

std::span<char> mapping_at(const void* address) {
  const auto* const at = static_cast<const char*>(address);
  return find_mapping([at](const Mapping& mapping) {
           return at >= mapping.bytes.data() && at < mapping.bytes.data() + mapping.bytes.size();
         })
      .bytes;
}

void make_mapping_private(const std::string& path) {
  struct stat file_info{};
  if (::stat(path.c_str(), &file_info) != 0) return;
  const std::string name = path.substr(path.rfind('/'));
  const std::span<char> mapping =
      find_mapping([&](const Mapping& found) {
        return found.shared && found.inode == file_info.st_ino && found.line.ends_with(name);
      }).bytes;
  const int file = mapping.empty() ? -1 : ::open(path.c_str(), O_RDWR | O_CLOEXEC);
  if (file < 0) return;
  void* const mapped = ::mmap(mapping.data(), mapping.size(), PROT_READ | PROT_WRITE,
                              MAP_FIXED | MAP_PRIVATE, file, 0);
  ::close(file);
  if (mapped == MAP_FAILED) return;
  // Each page is written once now, so that none has to be fetched later.
  const auto page = static_cast<std::size_t>(::sysconf(_SC_PAGESIZE));
  for (std::size_t at = 0; at < mapping.size(); at += page) {
    volatile char& first = mapping[at];
    first = first;
  }
}

void drop_pages(std::span<char> mapping) {
  if (!mapping.empty()) ::madvise(mapping.data(), mapping.size(), MADV_DONTNEED);
}

}  // namespace capstan
