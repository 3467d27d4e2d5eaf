// Replicas that hold one key twice: in memory, where tests/crdt/key checks it against the oracle,
// and in the pages of a table. Every step changes both, and then compares them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <string>

#include "ap/key/stored_key.h"
#include "core/storage/memory_base.h"
#include "tests/crdt/key/memory_key.h"

namespace capstan::ap::test {

class PagedReplicas {
 public:
  PagedReplicas(std::size_t replicas, std::size_t page_bytes);

  void run(std::size_t at, const std::function<void(KeyCommand&, const KeyView& before)>& command);
  void sync(std::size_t from, std::size_t to);
  // The pages are swept in steps of `cells_per_step`.
  void free_values(std::size_t at, std::size_t cells_per_step);
  void collect(std::size_t at, std::size_t cells_per_step);
  // Deletes the key and collects it. No row may remain.
  void finish();

  std::int64_t now = 1;
  std::string failure;  // the first difference
  std::size_t pages_max = 0;

 private:
  struct Replica {
    MemoryBase base;
    Table table{base};
    key_test::MemoryKey memory;
    Actor actor;
    VersionVector vector, trimmed;
  };

  StoredKey open(std::size_t at) { return {replicas_[at].table, Space::kCell, "k", page_bytes_}; }
  Dot next_dot(std::size_t at) const;
  void expect(bool holds, const char* otherwise);
  void save_and_compare(std::size_t at, StoredKey& stored);
  void compare(std::size_t at, const StoredKey& stored);
  std::size_t rows_of(std::size_t at) const;

  std::deque<Replica> replicas_;
  std::size_t page_bytes_;
  std::uint64_t stamp_ = 0;
};

// These return the first difference, or nothing.
std::string run_paged_history(std::uint64_t seed, std::size_t* pages_max);
std::string renewal_restores_part_of_a_page();

}  // namespace capstan::ap::test
