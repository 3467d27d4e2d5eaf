#include "datatypes/counted_tree.h"

#include <doctest/doctest.h>

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "core/storage/memory_base.h"
#include "core/util/random.h"

namespace capstan {
namespace {

using SortedKeys = std::vector<std::string>;

std::size_t tree_rows(const Table& table) {
  std::size_t rows = 0;
  table.scan(Space::kTally, {}, {}, [&](ByteView, ByteView) { return ++rows > 0; });
  return rows;
}

void check_tree(const CountedTree& tree, const Table& table, const SortedKeys& model,
                const std::string& probe, Rng& rng) {
  REQUIRE(tree.empty(table) == model.empty());
  const auto rank = std::ranges::lower_bound(model, probe) - model.begin();
  REQUIRE(tree.rank(table, probe) == static_cast<std::size_t>(rank));
  const std::size_t skip = rng.below(model.size() + 2), limit = 1 + rng.below(20);
  const bool backwards = rng.chance(0.5);
  SortedKeys got, want;
  tree.walk(table, skip, backwards, [&](ByteView key) {
    got.emplace_back(key);
    return got.size() < limit;
  });
  for (std::size_t i = skip; i < std::min(model.size(), skip + limit); ++i) {
    want.push_back(model[backwards ? model.size() - 1 - i : i]);
  }
  REQUIRE((got == want));
}

}  // namespace

TEST_CASE("counted tree: ranks and walks are those of a sorted vector") {
  // Long common prefixes make the tree deep.
  for (const std::size_t common : {0U, 100U, 2000U}) {
    CAPTURE(common);
    Rng rng(common);
    MemoryBase base;
    Table table(base);
    const CountedTree tree("t");
    SortedKeys model;
    const auto any_key = [&] {
      if (rng.chance(0.01)) return std::string(rng.below(3), '\0');
      return std::string(common, 'p') + std::to_string(rng.below(100'000));
    };
    const auto change = [&](bool grows) {
      if (rng.chance(grows ? 0.8 : 0.1)) {
        const std::string key = any_key();
        const auto at = std::ranges::lower_bound(model, key);
        if (at != model.end() && *at == key) return;
        tree.insert(table, key);
        model.insert(at, key);
      } else if (!model.empty()) {
        const std::size_t rank = rng.chance(0.5) ? 0 : rng.below(model.size());
        tree.erase(table, model[rank]);
        model.erase(model.begin() + static_cast<std::ptrdiff_t>(rank));
      }
    };
    for (int step = 0; step < 1200 || !model.empty(); ++step) {
      change(step < 1200);
      check_tree(tree, table, model, any_key(), rng);
      if (step % 200 != 100) continue;
      const SortedKeys before = model;
      table.set_savepoint();
      for (int i = 0; i < 100; ++i) change(step % 400 == 100);
      table.roll_back();
      model = before;
      REQUIRE(base.commit(*table.freeze()));
      table.thaw_done();
    }
    CHECK(tree_rows(table) == 0);
  }
}

TEST_CASE("counted tree: batches of edits split and remove many nodes at once") {
  for (const std::size_t common : {0U, 100U, 2000U}) {
    CAPTURE(common);
    Rng rng(common);
    MemoryBase base;
    Table table(base);
    const CountedTree tree("t");
    std::set<std::string> model;
    const auto key_at = [&](std::uint64_t number) {
      return std::string(common, '\x90') + std::to_string(number);
    };
    constexpr int kRounds = 40;
    for (int round = 1; round <= kRounds; ++round) {
      std::map<std::string, bool> inserts;
      const std::uint64_t first = rng.below(3000), width = 1 + rng.below(3000);
      for (std::uint64_t i = rng.below(300); i > 0; --i) {
        const std::string key = key_at(first + rng.below(width));
        inserts[key] = !model.contains(key);
      }
      // A run of erased keys empties whole subtrees, and sometimes the tree.
      if (round == kRounds) inserts.clear();
      std::size_t run = round % 20 == 0 ? model.size() : rng.below(200);
      auto at = round % 4 == 0 ? model.begin() : model.lower_bound(key_at(first));
      for (; at != model.end() && run > 0; ++at, --run) inserts[*at] = false;

      std::vector<CountedTree::Edit> edits;
      for (const auto& [key, inserted] : inserts) {
        edits.push_back({key, inserted});
        if (inserted) model.insert(key);
        if (!inserted) model.erase(key);
      }
      tree.apply(table, edits);

      const SortedKeys sorted(model.begin(), model.end());
      SortedKeys walked;
      tree.walk(table, 0, false, [&](ByteView key) { return !walked.emplace_back(key).empty(); });
      REQUIRE((walked == sorted));
      for (int i = 0; i < 20; ++i) check_tree(tree, table, sorted, key_at(rng.below(6000)), rng);
      table.scan(Space::kTally, {}, {}, [&](ByteView, ByteView node) {
        CHECK(node.size() <= std::max<std::size_t>(1024, 3 * (common + 16)));
        return true;
      });
    }
    CHECK(tree_rows(table) == 0);
  }
}

TEST_CASE("counted tree: a query reads a logarithmic number of bytes") {
  const auto work_of = [](int size) {
    MemoryBase base;
    Table table(base);
    const CountedTree tree("t");
    SortedKeys keys;
    for (int i = 0; i < size; ++i) keys.push_back(std::to_string(1'000'000 + i));
    tree.append(table, keys);
    const std::uint64_t before = table.work();
    for (std::size_t rank = 0; rank < keys.size(); rank += keys.size() / 50) {
      REQUIRE(tree.rank(table, keys[rank]) == rank);
      tree.walk(table, rank, false, [&](ByteView key) {
        CHECK(key == keys[rank]);
        return false;
      });
    }
    const std::uint64_t work = table.work() - before;
    tree.clear(table);
    CHECK(tree_rows(table) == 0);
    return work;
  };
  CHECK(work_of(100'000) < 3 * work_of(1000));
}

}  // namespace capstan
