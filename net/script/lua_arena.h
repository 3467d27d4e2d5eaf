// The memory of one Lua interpreter.
//
// Lua hashes the low 32 bits of an object's address, so addresses decide the order of a table. The
// arena begins at a multiple of 4 GiB, and its allocator keeps all its state inside the arena.
//
// Invariant: equal calls after equal images give equal low address bits and equal failures, in
// every arena and process. An image is valid only in the arena that it came from.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

namespace capstan::net::script {

class LuaArena {
 public:
  static constexpr std::size_t kBytes = std::size_t{256} << 20;

  // The used memory, without the contents of large free blocks. Those are half of the memory after
  // a compilation.
  struct Image {
    struct Span {
      std::size_t offset, size;
    };
    std::vector<Span> spans;  // ascending; the last one ends at used()
    std::string bytes;
  };

  // Reserves the address space of an arena, and checks that `usable_bytes` of it can be committed.
  // Returns null if a limit of the process prevents that.
  static char* map(std::size_t usable_bytes);

  // Takes over a result of map().
  explicit LuaArena(char* base);
  ~LuaArena();
  LuaArena(const LuaArena&) = delete;
  LuaArena& operator=(const LuaArena&) = delete;

  // As lua_Alloc. Returns null if used() would exceed `limit`. Shrinking never fails.
  void* resize(void* block, std::size_t before, std::size_t after, std::size_t limit);
  // Includes freed blocks, which only an allocation of a similar size can reuse.
  std::size_t used() const;
  bool contains(const void* address) const;

  Image image() const;
  void restore(const Image& image);
  // Returns the pages of a large run to the system. Call restore() before the next use.
  void release();

 private:
  struct Header;
  Header& header() const;
  void commit(std::size_t bytes);

  char* base_;
  std::size_t committed_ = 0;
};

}  // namespace capstan::net::script
