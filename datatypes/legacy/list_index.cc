#include "datatypes/legacy/list_index.h"

#include <algorithm>
#include <array>
#include <vector>

#include "core/util/check.h"
#include "core/util/coding.h"
#include "core/util/concat.h"
#include "datatypes/element.h"
#include "datatypes/legacy/rank_index.h"
#include "datatypes/legacy/type_index.h"

namespace capstan {
namespace {

// The gaps between these sizes keep alternating pushes and pops away from the tree.
constexpr std::size_t kEndKeysMax = 24, kEndKeysRefilled = 20, kEndKeysKept = 4;
constexpr std::size_t kEndBytesMax = 4096;

// Modulo 2^64.
std::size_t net_growth(std::span<const CountedTree::Edit> edits) {
  const auto inserts = std::ranges::count(edits, true, &CountedTree::Edit::inserts);
  return 2 * static_cast<std::size_t>(inserts) - edits.size();
}

}  // namespace

bool ListIndex::End::apply(const CountedTree::Edit& edit, std::size_t depth) {
  for (Reader in(keys); in.left() > 0 && depth > 0; --depth) {
    const std::size_t at = keys.size() - in.left();
    const int order = edit.key.compare(in.bytes());
    if (is_tail ? order < 0 : order > 0) continue;
    CAPSTAN_ASSERT(edit.inserts == (order != 0));
    if (edit.inserts) {
      std::string entry;
      put_bytes(entry, edit.key);
      keys.insert(at, entry);
      ++count;
    } else {
      keys.erase(at, keys.size() - in.left() - at);
      --count;
    }
    return true;
  }
  return false;
}

ListIndex::ListIndex(const Table& table, ByteView collection) : row_(concat("e", collection)) {
  table.show(Space::kTally, row_, [this](ByteView bytes) {
    Reader in(bytes);
    stored_ = true;
    in_tree_ = in.varint();
    for (End* end : {&head_, &tail_}) {
      end->count = in.varint();
      append_all(end->keys, in.bytes());
    }
    CAPSTAN_ASSERT(in.done());
  });
  if (!stored_) in_tree_ = tally_of(table, collection);
}

void ListIndex::apply(Table& table, std::span<const CountedTree::Edit> edits) && {
  if (!stored_) {
    if (!has_version_4_indexes(table)) return edit_tree(table, edits);
    in_tree_ -= net_growth(edits);
  }
  if (edits.size() > kEndKeysMax) {
    for (End* end : {&head_, &tail_}) spill(table, *end, 0);
    edit_tree(table, edits);
  } else {
    for (const CountedTree::Edit& edit : edits) apply_one(table, edit);
  }
  for (End* end : {&head_, &tail_}) {
    if (end->count > kEndKeysMax) spill(table, *end, kEndKeysKept);
    if (end->keys.size() > kEndBytesMax) spill(table, *end, 1);
  }
  for (End* end : {&head_, &tail_}) {
    if (end->count == 0 && in_tree_ > 0) refill(table, *end);
  }
  save(table);
}

void ListIndex::apply_one(Table& table, const CountedTree::Edit& edit) {
  if (tail_.apply(edit, 1) || head_.apply(edit, SIZE_MAX) || tail_.apply(edit, SIZE_MAX)) return;
  if (in_tree_ > 0) return edit_tree(table, {&edit, 1});
  CAPSTAN_ASSERT(edit.inserts);
  End& shorter = head_.count < tail_.count ? head_ : tail_;
  put_bytes(shorter.keys, edit.key);
  ++shorter.count;
}

void ListIndex::edit_tree(Table& table, std::span<const CountedTree::Edit> edits) {
  rank_tree(collection()).apply(table, edits);
  in_tree_ += net_growth(edits);
}

void ListIndex::spill(Table& table, End& end, std::size_t kept) {
  Reader in(end.keys);
  for (std::size_t i = 0; i < kept; ++i) in.bytes();
  const std::size_t kept_bytes = end.keys.size() - in.left();
  std::vector<CountedTree::Edit> edits;
  edits.reserve(end.count - kept);
  while (in.left() > 0) edits.push_back({in.bytes(), true});
  if (end.is_tail) std::ranges::reverse(edits);
  edit_tree(table, edits);
  end.keys.resize(kept_bytes);
  end.count = kept;
}

void ListIndex::refill(Table& table, End& end) {
  rank_tree(collection()).walk(table, 0, end.is_tail, [&](ByteView key) {
    put_bytes(end.keys, key);
    return ++end.count < kEndKeysRefilled && end.keys.size() < kEndBytesMax / 2;
  });
  std::vector<CountedTree::Edit> edits;
  edits.reserve(end.count);
  for (Reader in(end.keys); in.left() > 0;) edits.push_back({in.bytes(), false});
  if (end.is_tail) std::ranges::reverse(edits);
  edit_tree(table, edits);
}

void ListIndex::save(Table& table) const {
  CAPSTAN_ASSERT(in_tree_ == 0 || (head_.count > 0 && tail_.count > 0));
  if (head_.count + tail_.count == 0) return table.erase(Space::kTally, row_);
  constexpr std::size_t kCountsBytes = 20;
  std::string bytes;
  bytes.reserve(kCountsBytes + head_.keys.size() + tail_.keys.size());
  put_varint(bytes, in_tree_);
  for (const End* end : {&head_, &tail_}) {
    put_varint(bytes, end->count);
    put_bytes(bytes, end->keys);
  }
  table.put(Space::kTally, row_, bytes);
}

std::size_t ListIndex::rank(const Table& table, ByteView key) const {
  std::size_t rank = rank_tree(collection()).rank(table, key);
  for (const End* end : {&head_, &tail_}) {
    for (Reader in(end->keys); in.left() > 0;) rank += in.bytes() < key ? 1 : 0;
  }
  return rank;
}

void ListIndex::walk(const Table& table, std::size_t skip, bool backwards,
                     const CountedTree::KeyVisitor& visit) const {
  const End &first = backwards ? tail_ : head_, &last = backwards ? head_ : tail_;
  if (skip < first.count) {
    Reader in(first.keys);
    for (std::size_t i = 0; i < first.count; ++i) {
      if (const ByteView key = in.bytes(); i >= skip && !visit(key)) return;
    }
  }
  skip -= std::min(skip, first.count);
  if (skip < in_tree_) {
    bool more = true;
    rank_tree(collection()).walk(table, skip, backwards, [&](ByteView key) {
      return more = visit(key);
    });
    if (!more) return;
  }
  skip -= std::min(skip, in_tree_);
  std::array<ByteView, kEndKeysMax> keys;
  CAPSTAN_ASSERT(last.count <= keys.size());
  std::size_t count = 0;
  for (Reader in(last.keys); count + skip < last.count;) keys[count++] = in.bytes();
  while (count > 0 && visit(keys[count - 1])) --count;
}

}  // namespace capstan
