// Runs random edits on a PageTree and on a std::map.
#pragma once

#include <array>
#include <cstdint>
#include <iterator>
#include <map>
#include <ranges>
#include <string>
#include <utility>
#include <vector>

#include "core/storage/memory_base.h"
#include "core/util/random.h"
#include "cp/state/pages/page_tree.h"

namespace capstan::test {

class TreeModel {
 public:
  explicit TreeModel(std::size_t page_bytes) : store{table, page_bytes} { tree.load("P", {}, 0); }

  bool put(const std::string& name, const std::string& value) {
    const bool agrees = finds(name);
    tree.put_found(name, model[name] = value);
    return agrees;
  }
  bool erase(const std::string& name) {
    if (!finds(name)) return false;
    if (model.erase(name) > 0) tree.erase_found();
    return true;
  }
  void reopen() {
    std::string root;
    tree.save(root);
    tree.load("P", root, model.size());
  }
  std::vector<std::size_t> row_sizes() const {
    std::vector<std::size_t> sizes;
    table.scan(cp::kPageSpace, {}, {}, [&](ByteView, ByteView row) {
      sizes.push_back(row.size());
      return true;
    });
    return sizes;
  }
  // Compares the rank of `name` and up to `count` entries on each side of it.
  bool agrees_around(const std::string& name, std::size_t count) const {
    const auto at = model.lower_bound(name);
    const auto rank = static_cast<std::size_t>(std::distance(model.begin(), at));
    Entries after, before;
    for (auto it = at; it != model.end() && after.size() < count;) after.emplace_back(*it++);
    for (auto it = at; it != model.begin() && before.size() < count;) before.emplace_back(*--it);
    const auto walked = [&](const auto& walk) {
      Entries seen;
      walk([&](ByteView key, ByteView value) {
        seen.emplace_back(key, value);
        return seen.size() < count;
      });
      return seen;
    };
    return tree.size() == model.size() && tree.rank(name) == rank &&
           walked([&](const Visitor& visit) { tree.walk_from(name, false, visit); }) == after &&
           walked([&](const Visitor& visit) { tree.walk_from(name, true, visit); }) == before &&
           (after.empty() ||
            walked([&](const Visitor& visit) { tree.walk_at(rank, false, visit); }) == after) &&
           (before.empty() ||
            walked([&](const Visitor& visit) { tree.walk_at(rank - 1, true, visit); }) == before);
  }

  MemoryBase base;
  Table table{base};
  cp::PageStore store;
  cp::PageTree tree{store};
  std::map<std::string, std::string> model;

 private:
  using Entries = std::vector<std::pair<std::string, std::string>>;

  bool finds(const std::string& name) const {
    const auto known = model.find(name);
    const std::optional<ByteView> found = tree.find(name);
    return known == model.end() ? !found : found == known->second;
  }
};

// The tree grows and shrinks twice, and must leave no row.
inline bool page_tree_matches_model(std::uint64_t seed) {
  Rng rng(seed);
  TreeModel both(std::array{1UZ, 60UZ, 200UZ, 1400UZ}[seed % 4]);
  const auto any_name = [&] {
    return std::string(rng.chance(0.02) ? 300 : 0, '5') + std::to_string(rng.below(1'500));
  };
  for (int step = 0; step < 6'000; ++step) {
    const std::string name = any_name();
    const auto next = both.model.lower_bound(name);
    if (rng.chance(step / 1'500 % 2 == 0 ? 0.85 : 0.2)) {
      if (!both.put(name, std::string(rng.below(rng.chance(0.03) ? 1'000 : 12), 'v'))) return false;
    } else if (!both.erase(next == both.model.end() ? name : std::string(next->first))) {
      return false;
    }
    if (rng.chance(0.05)) both.reopen();
    if (rng.chance(0.1) && !both.agrees_around(any_name(), 1 + rng.below(40))) return false;
  }
  while (!both.model.empty()) {
    if (!both.erase(std::string(both.model.begin()->first))) return false;
  }
  both.reopen();
  return both.row_sizes().empty();
}

}  // namespace capstan::test
