#include "datatypes/counted_tree.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>
#include <optional>
#include <vector>

#include "core/util/check.h"
#include "core/util/coding.h"
#include "core/util/concat.h"

namespace capstan {
namespace {

constexpr std::uint64_t kRootNode = 0;
constexpr char kLeafNode = 0, kInnerNode = 1;
constexpr std::size_t kNodeHeaderBytes = 1;
constexpr std::size_t kNodeBytesMax = 1024;
constexpr std::size_t kSplitBytesMax = 768;  // a new node gets about this much at most
// A split leaves this many entries on each side, so long keys make a node exceed kNodeBytesMax.
constexpr std::size_t kSplitEntriesMin = 2;

struct NodeEntry {
  ByteView key;
  std::uint64_t child = 0;
  std::uint64_t count = 1;
  std::size_t begin = 0, end = 0;  // offsets in the node
};

bool is_leaf_node(ByteView node) { return node.front() == kLeafNode; }

// A search parses and compares many short entries, so these functions are inlined.
[[gnu::always_inline]] inline std::uint64_t node_varint(ByteView node, std::size_t& at) {
  std::uint64_t value = 0;
  for (unsigned shift = 0;; shift += 7) {
    CAPSTAN_ASSERT(at < node.size() && shift < 64);
    const auto byte = static_cast<std::uint8_t>(node[at++]);
    value |= static_cast<std::uint64_t>(byte & 0x7f) << shift;
    if (byte < 0x80) return value;
  }
}

[[gnu::always_inline]] inline NodeEntry node_entry_at(ByteView node, std::size_t offset) {
  NodeEntry entry{.key = {}, .begin = offset};
  const std::size_t size = node_varint(node, offset);
  CAPSTAN_ASSERT(size <= node.size() - offset);
  entry.key = {node.data() + offset, size};
  offset += size;
  if (!is_leaf_node(node)) {
    entry.child = node_varint(node, offset);
    entry.count = node_varint(node, offset);
  }
  entry.end = offset;
  return entry;
}

[[gnu::always_inline]] inline bool sorts_before(ByteView a, ByteView b) {
  const std::size_t common = std::min(a.size(), b.size());
  std::size_t at = 0;
  for (std::uint64_t x = 0, y = 0; at + sizeof x <= common; at += sizeof x) {
    std::memcpy(&x, a.data() + at, sizeof x);
    std::memcpy(&y, b.data() + at, sizeof y);
    if (x != y) return std::byteswap(x) < std::byteswap(y);
  }
  for (; at < common; ++at) {
    if (a[at] != b[at]) return static_cast<std::uint8_t>(a[at]) < static_cast<std::uint8_t>(b[at]);
  }
  return a.size() < b.size();
}

std::vector<NodeEntry> node_entries(ByteView node) {
  constexpr std::size_t kUsualEntries = 64;
  std::vector<NodeEntry> entries;
  entries.reserve(kUsualEntries);
  for (std::size_t at = kNodeHeaderBytes; at < node.size(); at = entries.back().end) {
    entries.push_back(node_entry_at(node, at));
  }
  return entries;
}

void put_inner_entry(std::string& out, ByteView bound, std::uint64_t child, std::uint64_t count) {
  put_bytes(out, bound);
  put_varint(out, child);
  put_varint(out, count);
}

std::uint64_t keys_below(std::span<const NodeEntry> entries) {
  std::uint64_t count = 0;
  for (const NodeEntry& entry : entries) count += entry.count;
  return count;
}

struct NodePosition {
  NodeEntry entry;
  std::uint64_t keys_before = 0;
};

// In a leaf, finds the first entry that is not less than `key`, or an empty entry at the end. In an
// inner node, finds the child that covers `key`. The search begins with the entry at offset `from`.
NodePosition seek_in_node(ByteView node, ByteView key, std::size_t from = kNodeHeaderBytes) {
  std::uint64_t keys_before = 0;
  if (is_leaf_node(node)) {
    for (; from < node.size(); ++keys_before) {
      const NodeEntry entry = node_entry_at(node, from);
      if (!sorts_before(entry.key, key)) return {entry, keys_before};
      from = entry.end;
    }
    return {{.key = {}, .begin = from, .end = from}, keys_before};
  }
  const NodeEntry first = node_entry_at(node, from);
  for (std::uint64_t at = first.end, count = first.count; at < node.size();) {
    const NodeEntry next = node_entry_at(node, at);
    if (sorts_before(key, next.key)) break;
    keys_before += std::exchange(count, next.count);
    from = std::exchange(at, next.end);
  }
  return {node_entry_at(node, from), keys_before};
}

std::string edited_leaf(ByteView leaf, std::span<const CountedTree::Edit> edits) {
  constexpr std::size_t kLineBytes = 64;
  for (std::size_t at = 0; at < std::min(leaf.size(), kNodeBytesMax); at += kLineBytes) {
    __builtin_prefetch(leaf.data() + at, 1);
  }
  std::string out;
  out.reserve(leaf.size() + edits.front().key.size() + kLineBytes);
  std::size_t copied = 0;
  for (const CountedTree::Edit& edit : edits) {
    const NodeEntry at = seek_in_node(leaf, edit.key, std::max(copied, kNodeHeaderBytes)).entry;
    const bool present = at.begin < at.end && at.key == edit.key;
    CAPSTAN_ASSERT(present != edit.inserts);
    out.append(leaf.substr(copied, at.begin - copied));
    if (edit.inserts) put_bytes(out, edit.key);
    copied = present ? at.end : at.begin;
  }
  out.append(leaf.substr(copied));
  return out;
}

// A child of an inner node, and the edits of its keys.
struct EditedChild {
  NodeEntry entry;
  std::span<const CountedTree::Edit> edits;
};

std::vector<EditedChild> edited_children(ByteView node, std::span<const CountedTree::Edit> edits) {
  std::vector<EditedChild> children;
  children.reserve(std::min(edits.size(), Memtable::kExpectedMax));
  for (std::size_t from = kNodeHeaderBytes; !edits.empty(); from = children.back().entry.end) {
    const NodeEntry child = seek_in_node(node, edits.front().key, from).entry;
    std::size_t count = edits.size();
    if (child.end < node.size()) {
      const ByteView bound = node_entry_at(node, child.end).key;
      for (count = 1; count < edits.size() && sorts_before(edits[count].key, bound);) ++count;
    }
    children.push_back({child, edits.first(count)});
    edits = edits.subspan(count);
  }
  return children;
}

}  // namespace

void CountedTree::apply(Table& table, std::span<const Edit> edits) const {
  if (!edits.empty()) edit_subtree(table, kRootNode, edits);
}

void CountedTree::insert(Table& table, ByteView key) const {
  apply(table, std::array{Edit{key, true}});
}

void CountedTree::append(Table& table, std::span<const std::string> keys) const {
  std::vector<Edit> edits;
  edits.reserve(keys.size());
  for (const std::string& key : keys) edits.push_back({key, true});
  apply(table, edits);
}

void CountedTree::erase(Table& table, ByteView key) const {
  apply(table, std::array{Edit{key, false}});
}

void CountedTree::clear(Table& table) const {
  if (empty(table)) return;
  erase_subtree(table, kRootNode);
  table.erase(Space::kTally, prefix_);
}

bool CountedTree::empty(const Table& table) const {
  bool found = false;
  table.show(Space::kTally, row_of(kRootNode), [&](ByteView) { found = true; });
  return !found;
}

std::size_t CountedTree::rank(const Table& table, ByteView key) const {
  std::size_t rank = 0;
  for (std::uint64_t node = kRootNode;;) {
    const std::string bytes = load(table, node);
    const NodePosition found = seek_in_node(bytes, key);
    rank += found.keys_before;
    if (is_leaf_node(bytes)) return rank;
    node = found.entry.child;
  }
}

void CountedTree::walk(const Table& table, std::size_t skip, bool backwards,
                       const KeyVisitor& visit) const {
  walk_subtree(table, kRootNode, skip, backwards, visit);
}

std::string CountedTree::row_of(std::uint64_t node) const {
  std::string number;
  put_varint(number, node);
  return concat(prefix_, number);
}

std::string CountedTree::load(const Table& table, std::uint64_t node) const {
  std::optional<std::string> bytes = table.get(Space::kTally, row_of(node));
  if (bytes) return *std::move(bytes);
  CAPSTAN_ASSERT(node == kRootNode);
  return {kLeafNode};
}

std::uint64_t CountedTree::create(Table& table, ByteView bytes) const {
  const std::optional<std::string> last = table.get(Space::kTally, prefix_);
  const std::uint64_t node = (last ? Reader(*last).varint() : kRootNode) + 1;
  std::string number;
  put_varint(number, node);
  table.put(Space::kTally, prefix_, number);
  table.put(Space::kTally, row_of(node), bytes);
  return node;
}

// Returns the new siblings of the node, in key order.
std::vector<CountedTree::Split> CountedTree::edit_subtree(Table& table, std::uint64_t node,
                                                          std::span<const Edit> edits) const {
  const std::string row = row_of(node);
  std::string bytes;
  table.show(Space::kTally, row, [&](ByteView stored) {
    bytes = is_leaf_node(stored) ? edited_leaf(stored, edits) : std::string(stored);
  });
  if (bytes.empty()) {
    CAPSTAN_ASSERT(node == kRootNode);
    bytes = edited_leaf({&kLeafNode, kNodeHeaderBytes}, edits);
  } else if (!is_leaf_node(bytes)) {
    bytes = edit_children(table, bytes, edits);
  }
  std::vector<Split> splits = split_if_full(table, bytes);
  if (node == kRootNode) {
    store_root(table, std::move(bytes), std::exchange(splits, {}));
  } else if (bytes.size() == kNodeHeaderBytes) {
    table.erase(Space::kTally, row);
  } else {
    table.put(Space::kTally, row, bytes);
  }
  return splits;
}

// Returns the new contents of the inner node.
std::string CountedTree::edit_children(Table& table, ByteView node,
                                       std::span<const Edit> edits) const {
  const std::vector<EditedChild> children = edited_children(node, edits);
  const auto prefetch = [&](std::span<const EditedChild> some) {
    std::array<std::string, Memtable::kExpectedMax> rows;
    std::array<ByteView, Memtable::kExpectedMax> names;
    const std::size_t count = std::min(some.size(), rows.size());
    for (std::size_t i = 0; i < count; ++i) names[i] = rows[i] = row_of(some[i].entry.child);
    table.expect(Space::kTally, std::span(names).first(count));
  };
  constexpr std::size_t kGrowthBytes = 64;
  std::string out;
  out.reserve(node.size() + kGrowthBytes);
  std::size_t copied = 0;
  for (std::size_t i = 0; i < children.size(); ++i) {
    if (i % Memtable::kExpectedMax == 0 && i + 1 < children.size()) {
      prefetch(std::span(children).subspan(i));
    }
    const NodeEntry& child = children[i].entry;
    const std::vector<Split> splits = edit_subtree(table, child.child, children[i].edits);
    std::uint64_t count = child.count;
    for (const Edit& edit : children[i].edits) count = edit.inserts ? count + 1 : count - 1;
    for (const Split& split : splits) count -= split.count;
    out.append(node.substr(copied, child.begin - copied));
    if (count > 0) put_inner_entry(out, child.key, child.child, count);
    for (const Split& split : splits) {
      put_inner_entry(out, split.lower_bound, split.node, split.count);
    }
    copied = child.end;
  }
  out.append(node.substr(copied));
  return out;
}

// Moves the last entries of a full node to new nodes, and returns those in key order.
std::vector<CountedTree::Split> CountedTree::split_if_full(Table& table, std::string& bytes) const {
  std::vector<Split> splits;
  if (bytes.size() <= kNodeBytesMax) return splits;
  std::vector<NodeEntry> entries = node_entries(bytes);
  while (bytes.size() > kNodeBytesMax && entries.size() >= 2 * kSplitEntriesMin) {
    const std::size_t kept_bytes = std::max(bytes.size() / 2, bytes.size() - kSplitBytesMax);
    std::size_t kept = entries.size() - kSplitEntriesMin;
    while (kept > kSplitEntriesMin && entries[kept].begin > kept_bytes) --kept;
    const NodeEntry& first = entries[kept];
    ByteView bound = first.key;
    std::string right{bytes.front()};
    if (is_leaf_node(bytes)) {
      // The shortest prefix that separates the two leaves keeps the inner nodes small.
      const auto common = std::ranges::mismatch(bound, entries[kept - 1].key).in1 - bound.begin();
      bound = bound.substr(0, static_cast<std::size_t>(common) + 1);
      put_bytes(right, first.key);
    } else {
      put_inner_entry(right, {}, first.child, first.count);
    }
    right.append(bytes, first.end);
    splits.push_back(
        {std::string(bound), create(table, right), keys_below(std::span(entries).subspan(kept))});
    bytes.resize(first.begin);
    entries.resize(kept);
  }
  std::ranges::reverse(splits);
  return splits;
}

// The root keeps its number while the tree gains and loses levels.
void CountedTree::store_root(Table& table, std::string bytes, std::vector<Split> splits) const {
  if (bytes.size() == kNodeHeaderBytes) {
    table.erase(Space::kTally, row_of(kRootNode));
    if (table.get(Space::kTally, prefix_)) table.erase(Space::kTally, prefix_);
    return;
  }
  while (!splits.empty()) {
    std::string root{kInnerNode};
    put_inner_entry(root, {}, create(table, bytes), keys_below(node_entries(bytes)));
    for (const Split& split : splits) {
      put_inner_entry(root, split.lower_bound, split.node, split.count);
    }
    bytes = std::move(root);
    splits = split_if_full(table, bytes);
  }
  while (!is_leaf_node(bytes)) {
    const NodeEntry first = node_entry_at(bytes, kNodeHeaderBytes);
    if (first.end < bytes.size()) break;
    bytes = load(table, first.child);
    table.erase(Space::kTally, row_of(first.child));
  }
  table.put(Space::kTally, row_of(kRootNode), bytes);
}

void CountedTree::erase_subtree(Table& table, std::uint64_t node) const {
  const std::string bytes = load(table, node);
  table.erase(Space::kTally, row_of(node));
  if (is_leaf_node(bytes)) return;
  for (const NodeEntry& entry : node_entries(bytes)) erase_subtree(table, entry.child);
}

// Returns false if the visitor has stopped.
bool CountedTree::walk_subtree(const Table& table, std::uint64_t node, std::size_t& skip,
                               bool backwards, const KeyVisitor& visit) const {
  const std::string bytes = load(table, node);
  const auto walk_entry = [&](const NodeEntry& entry) {
    if (skip >= entry.count) {
      skip -= entry.count;
      return true;
    }
    return is_leaf_node(bytes) ? visit(entry.key)
                               : walk_subtree(table, entry.child, skip, backwards, visit);
  };
  if (backwards) {
    const std::vector<NodeEntry> entries = node_entries(bytes);
    return std::all_of(entries.rbegin(), entries.rend(), walk_entry);
  }
  for (std::size_t at = kNodeHeaderBytes; at < bytes.size();) {
    const NodeEntry entry = node_entry_at(bytes, at);
    if (!walk_entry(entry)) return false;
    at = entry.end;
  }
  return true;
}

}  // namespace capstan
