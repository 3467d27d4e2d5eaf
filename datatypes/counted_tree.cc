#include "datatypes/counted_tree.h"

#include <algorithm>
#include <vector>

#include "core/util/check.h"
#include "core/util/coding.h"

namespace capstan {
namespace {

constexpr std::uint64_t kRootNode = 0;
constexpr char kLeafNode = 0, kInnerNode = 1;
constexpr std::size_t kNodeHeaderBytes = 1;
constexpr std::size_t kNodeBytesMax = 1024;
// A split leaves this many entries on each side, so long keys make a node exceed kNodeBytesMax.
constexpr std::size_t kSplitEntriesMin = 2;

struct NodeEntry {
  ByteView key;
  std::uint64_t child = 0;
  std::uint64_t count = 1;
  std::size_t begin = 0, end = 0;  // offsets in the node
};

bool is_leaf_node(ByteView node) { return node.front() == kLeafNode; }

inline std::uint64_t node_varint(ByteView node, std::size_t& at) {
  std::uint64_t value = 0;
  for (unsigned shift = 0;; shift += 7) {
    CAPSTAN_ASSERT(at < node.size() && shift < 64);
    const auto byte = static_cast<std::uint8_t>(node[at++]);
    value |= std::uint64_t{byte & 0x7fU} << shift;
    if (byte < 0x80) return value;
  }
}

// A search decodes up to a hundred entries per node.
[[gnu::always_inline]] inline NodeEntry node_entry_at(ByteView node, std::size_t offset) {
  std::size_t at = offset;
  const std::uint64_t key_bytes = node_varint(node, at);
  CAPSTAN_ASSERT(key_bytes <= node.size() - at);
  NodeEntry entry{.key = {node.data() + at, key_bytes}, .begin = offset};
  at += key_bytes;
  if (!is_leaf_node(node)) {
    entry.child = node_varint(node, at);
    entry.count = node_varint(node, at);
  }
  entry.end = at;
  return entry;
}

std::vector<NodeEntry> node_entries(ByteView node) {
  std::vector<NodeEntry> entries;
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

// Advances `found` by `stride` entries at a time while their keys do not exceed `key`.
void advance_in_node(ByteView node, ByteView key, int stride, NodePosition& found) {
  for (NodePosition probe = found;; found = probe) {
    for (int i = 0; i < stride; ++i) {
      if (probe.entry.end == node.size()) return;
      probe = {node_entry_at(node, probe.entry.end), probe.keys_before + probe.entry.count};
    }
    if (probe.entry.key > key) return;
  }
}

// In a leaf, finds the first entry that is not less than `key`, or an empty entry at the end. In an
// inner node, finds the child that covers `key`.
NodePosition seek_in_node(ByteView node, ByteView key) {
  const NodeEntry end{.key = {}, .begin = node.size(), .end = node.size()};
  if (node.size() == kNodeHeaderBytes) return {end};
  NodePosition found{node_entry_at(node, kNodeHeaderBytes)};
  for (const int stride : {6, 1}) advance_in_node(node, key, stride, found);
  if (!is_leaf_node(node) || found.entry.key >= key) return found;
  return {found.entry.end < node.size() ? node_entry_at(node, found.entry.end) : end,
          found.keys_before + 1};
}

}  // namespace

void CountedTree::insert(Table& table, ByteView key) const {
  std::string entry;
  put_bytes(entry, key);
  apply(table, kRootNode, {key, entry, 1});
}

void CountedTree::append(Table& table, std::span<const std::string> keys) const {
  while (!keys.empty()) {
    std::string entries;
    std::size_t count = 0;
    while (count < keys.size() && entries.size() < kNodeBytesMax / 2) {
      put_bytes(entries, keys[count++]);
    }
    apply(table, kRootNode, {keys.front(), entries, count});
    keys = keys.subspan(count);
  }
}

void CountedTree::erase(Table& table, ByteView key) const { apply(table, kRootNode, {key}); }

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
  std::string row = prefix_;
  put_varint(row, node);
  return row;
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

std::optional<CountedTree::Split> CountedTree::apply(Table& table, std::uint64_t node,
                                                     const Edit& edit) const {
  std::string bytes = load(table, node);
  const NodeEntry at = seek_in_node(bytes, edit.key).entry;
  if (is_leaf_node(bytes)) {
    const bool present = at.begin < at.end && at.key == edit.key;
    CAPSTAN_ASSERT(present == (edit.added == 0));
    bytes.replace(at.begin, present ? at.end - at.begin : 0, edit.entries);
  } else {
    const std::optional<Split> sibling = apply(table, at.child, edit);
    std::uint64_t count = edit.added == 0 ? at.count - 1 : at.count + edit.added;
    if (sibling) count -= sibling->count;
    std::string entries;
    if (count > 0) put_inner_entry(entries, at.key, at.child, count);
    if (sibling) put_inner_entry(entries, sibling->lower_bound, sibling->node, sibling->count);
    bytes.replace(at.begin, at.end - at.begin, entries);
  }
  std::optional<Split> split = edit.added > 0 ? split_if_full(table, bytes) : std::nullopt;
  if (node == kRootNode) {
    store_root(table, std::move(bytes), split);
  } else if (bytes.size() == kNodeHeaderBytes) {
    table.erase(Space::kTally, row_of(node));
  } else {
    table.put(Space::kTally, row_of(node), bytes);
  }
  return split;
}

// Moves the second half of a full node to a new node.
std::optional<CountedTree::Split> CountedTree::split_if_full(Table& table,
                                                             std::string& bytes) const {
  if (bytes.size() <= kNodeBytesMax) return std::nullopt;
  const std::vector<NodeEntry> entries = node_entries(bytes);
  if (entries.size() < 2 * kSplitEntriesMin) return std::nullopt;
  std::size_t half = kSplitEntriesMin;
  while (half + kSplitEntriesMin < entries.size() && entries[half].end <= bytes.size() / 2) ++half;
  const NodeEntry& first = entries[half];
  ByteView bound = first.key;
  std::string right{bytes.front()};
  if (is_leaf_node(bytes)) {
    // The shortest prefix that separates the two leaves keeps the inner nodes small.
    const auto common = std::ranges::mismatch(bound, entries[half - 1].key).in1 - bound.begin();
    bound = bound.substr(0, static_cast<std::size_t>(common) + 1);
    put_bytes(right, first.key);
  } else {
    put_inner_entry(right, {}, first.child, first.count);
  }
  right.append(bytes, first.end);
  Split split{std::string(bound), create(table, right),
              keys_below(std::span(entries).subspan(half))};
  bytes.resize(first.begin);
  return split;
}

// The root keeps its number while the tree gains and loses levels.
void CountedTree::store_root(Table& table, std::string bytes,
                             const std::optional<Split>& split) const {
  if (bytes.size() == kNodeHeaderBytes) {
    table.erase(Space::kTally, row_of(kRootNode));
    if (table.get(Space::kTally, prefix_)) table.erase(Space::kTally, prefix_);
    return;
  }
  if (split) {
    std::string root{kInnerNode};
    put_inner_entry(root, {}, create(table, bytes), keys_below(node_entries(bytes)));
    put_inner_entry(root, split->lower_bound, split->node, split->count);
    bytes = std::move(root);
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
  std::vector<NodeEntry> entries = node_entries(bytes);
  if (backwards) std::ranges::reverse(entries);
  for (const NodeEntry& entry : entries) {
    if (skip >= entry.count) {
      skip -= entry.count;
    } else if (is_leaf_node(bytes) ? !visit(entry.key)
                                   : !walk_subtree(table, entry.child, skip, backwards, visit)) {
      return false;
    }
  }
  return true;
}

}  // namespace capstan
