#include "cp/state/recent_removals.h"

#include <cstddef>
#include <cstdint>
#include <string>

#include "core/util/check.h"
#include "core/util/coding.h"
#include "core/util/hash.h"
#include "cp/raft/mutants.h"

namespace capstan::cp {
namespace {

class RemovalBucket {
 public:
  RemovalBucket(const Table& table, ByteView key) : hash_(xxh3(key, 0)) {
    put_varint(name_, hash_ % kBuckets);
    row_ = table.get(Space::kMeta, name_).value_or(std::string(kWord, '\0'));
    CAPSTAN_ASSERT(row_.size() % kEntry == kWord);
    while (entry_ < row_.size() && word_at(entry_) != hash_) entry_ += kEntry;
  }

  Revision last() const {
    if (entry_ < row_.size()) return {word_at(entry_ + kWord)};
    return {Mutants::on(Mutant::kEvictedRemovalForgotten) ? 0 : word_at(0)};
  }

  void record(Table& table, Revision revision) && {
    CAPSTAN_ASSERT(word_at(row_.size() - kWord) <= revision.value);
    row_.erase(entry_, kEntry);
    // The revision of the oldest entry becomes the first word.
    if (row_.size() > kEntries * kEntry) row_.erase(0, kEntry);
    put_u64(row_, hash_);
    put_u64(row_, revision.value);
    table.put(Space::kMeta, name_, row_);
  }

 private:
  static constexpr std::size_t kBuckets = 2048, kEntries = 16;
  static constexpr std::size_t kWord = sizeof(std::uint64_t), kEntry = 2 * kWord;

  std::uint64_t word_at(std::size_t at) const { return Reader(ByteView(row_).substr(at)).u64(); }

  std::uint64_t hash_;
  std::string name_ = "cp/removed/";
  std::string row_;
  std::size_t entry_ = kWord;  // the offset of the key's entry, or the end of the row
};

}  // namespace

void record_removal(Table& table, ByteView key, Revision revision) {
  RemovalBucket(table, key).record(table, revision);
}

Revision last_removal(const Table& table, ByteView key) { return RemovalBucket(table, key).last(); }

}  // namespace capstan::cp
