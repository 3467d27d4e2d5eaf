#include "core/storage/lmdb_records.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <iterator>
#include <map>
#include <string>
#include <vector>

namespace capstan::lmdb {
namespace {

// Holds records in the stored order and counts the moves over them.
class CountingCursor final : public RecordCursor {
 public:
  explicit CountingCursor(const std::vector<std::string>& keys) {
    for (const std::string& key : keys) {
      std::string record(record_bytes(key, "v"), '\0');
      fill_record({Space::kNow, key, "v"}, record.data());
      records_.emplace(StoredKey(key, 1).view(), record);
    }
  }
  int seek(Way way, ByteView bound) override {
    way_ = way;
    at_ = way == Way::kDown && bound.empty() ? records_.end()
                                             : records_.lower_bound(std::string(bound));
    return way == Way::kUp ? arrive() : next();
  }
  int next() override {
    if (way_ == Way::kDown && at_ == records_.begin()) return MDB_NOTFOUND;
    std::advance(at_, way_ == Way::kUp ? 1 : -1);
    return arrive();
  }
  std::size_t moves() const { return moves_; }

 private:
  int arrive() {
    ++moves_;
    if (at_ == records_.end()) return MDB_NOTFOUND;
    set(at_->first, at_->second);
    return 0;
  }

  std::map<std::string, std::string> records_;
  std::map<std::string, std::string>::const_iterator at_;
  Way way_ = Way::kUp;
  std::size_t moves_ = 0;
};

TEST_CASE("lmdb records: many scans within a group of long keys read the group once") {
  const std::string prefix(kPrefix, 'k');
  std::vector<std::string> keys{"a", prefix};
  for (int i = 100; i < 300; ++i) keys.push_back(prefix + std::to_string(i));
  keys.emplace_back("z");
  for (const Way way : {Way::kUp, Way::kDown}) {
    CountingCursor cursor(keys);
    SortedGroups kept;
    std::vector<std::string> found;
    const Visitor collect = [&](ByteView key, ByteView) {
      found.emplace_back(key);
      return true;
    };
    for (const std::string& key : keys) {
      REQUIRE(run({Space::kNow, key, key + '\0', way, collect, &kept}, cursor));
    }
    CHECK((found == keys));
    CHECK(cursor.moves() <= 5 * keys.size());

    // A scan continues with the neighbors of the kept group.
    found.clear();
    REQUIRE(run({Space::kNow, {}, {}, way, collect, &kept}, cursor));
    if (way == Way::kDown) std::ranges::reverse(found);
    CHECK((found == keys));
  }
}

}  // namespace
}  // namespace capstan::lmdb
