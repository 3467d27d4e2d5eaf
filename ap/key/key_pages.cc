// The layout of the pages (notation and parts: ap/key/key_codec.cc).
//
//   name  = prefix, v page number
//   root  = v last page number, v has its own cell, node
//   node  = v 0 and cells, or a list of children
//   child = b lower bound, v page number, summary, live tally, v is mixed, [if so: shown tally]
//   tally = v count, u64 hash
//
// The hash of a cell covers its element, the tag and value of a visible register, and the sum and
// kind of its visible increments.
#include "ap/key/key_pages.h"

#include <algorithm>
#include <span>
#include <utility>

#include "ap/key/mutants.h"
#include "ap/wire/field_buffer.h"
#include "core/util/check.h"
#include "core/util/hash.h"

namespace capstan::ap {
namespace {

CellTally tally_of_cell(ByteView element, const KeyCell& cell, const DotSpans& visible) {
  if (!cell.exists(visible)) return {};
  std::uint64_t hash = xxh3(element);
  if (cell.reg.is_shown(visible)) {
    const auto& [stamp, dot] = cell.reg.tag;
    const FieldBuffer tag(stamp.value, dot.actor.node.value, dot.actor.incarnation,
                          dot.sequence.value);
    hash = xxh3(tag.bytes(), hash);
    if (cell.reg.value) hash = xxh3(*cell.reg.value, hash);
  }
  const CellContents counter = cell.read_counter(visible);
  if (counter.sum) hash = xxh3(counter.sum->text(), hash + std::to_underlying(counter.kind));
  return {1, hash};
}

// The shortest name above `left` that does not exceed `right`.
std::string separator(ByteView left, ByteView right) {
  const auto common = std::ranges::mismatch(left, right).in2 - right.begin();
  return std::string(right.substr(0, static_cast<std::size_t>(common) + 1));
}

std::size_t child_bytes(ByteView lower_bound, const CellSummary& summary) {
  constexpr std::size_t kFixedBytes = 20, kSpanBytes = 6;
  return kFixedBytes + lower_bound.size() +
         kSpanBytes * (summary.writes.size() + summary.live.size() + summary.tombstones.size());
}

}  // namespace

KeyPages::KeyPages(Table& table, Place place) : table_(table), place_(std::move(place)) {}

// ---- Rows ---------------------------------------------------------------------------------------

std::string KeyPages::name_of(std::uint64_t page) const {
  std::string name = place_.prefix;
  put_varint(name, page);
  return name;
}

KeyPages::Node KeyPages::read_node(KeyReader& in) {
  Node node;
  node.children.resize(in.number());
  if (node.children.empty()) node.cells = in.cells();
  for (Child& child : node.children) {
    child = {std::string(in.bytes()), in.number(), in.summary(), {in.number(), in.fixed()}};
    if (in.number() != 0) child.shown = {in.number(), in.fixed()};
  }
  return node;
}

void KeyPages::write_node(KeyWriter& out, const Node& node) {
  out.number(node.children.size());
  if (node.children.empty()) out.cells(node.cells);
  for (const Child& child : node.children) {
    out.bytes(child.lower_bound);
    out.number(child.page);
    out.summary(child.summary);
    out.number(child.live.count);
    out.fixed(child.live.hash);
    out.number(child.shown.count > 0 ? 1 : 0);
    if (child.shown.count == 0) continue;
    out.number(child.shown.count);
    out.fixed(child.shown.hash);
  }
}

void KeyPages::load(KeyReader& root, DotSpans visible) {
  last_page_ = root.number();
  has_own_cell_ = root.number() != 0;
  root_ = read_node(root);
  saved_visible_ = std::move(visible);
}

// The backend has verified the checksum, so a page that does not decode is a bug.
KeyPages::Node& KeyPages::open(const Child& child) const {
  if (child.node) return *child.node;
  table_.show(place_.space, name_of(child.page), [&](ByteView bytes) {
    KeyReader in(bytes);
    child.node = std::make_unique<Node>(read_node(in));
    CAPSTAN_ASSERT(in.done());
  });
  CAPSTAN_ASSERT(child.node);
  return *child.node;
}

// ---- Cells --------------------------------------------------------------------------------------

std::size_t KeyPages::child_for(const Node& node, ByteView element) {
  const auto others = std::span(node.children).subspan(1);
  return static_cast<std::size_t>(
      std::ranges::upper_bound(others, element, {}, &Child::lower_bound) - others.begin());
}

const KeyCell& KeyPages::get(ByteView element) const {
  static const KeyCell kAbsent;
  if (element == kOwnCell && !has_own_cell_) return kAbsent;
  const Node* node = &root_;
  while (!node->children.empty()) node = &open(node->children[child_for(*node, element)]);
  return node->cells.get(element);
}

void KeyPages::set(ByteView element, KeyCell cell) {
  if (element == kOwnCell) has_own_cell_ = !cell.empty();
  Node* node = &root_;
  for (; !node->children.empty(); node = &open(node->children[child_for(*node, element)])) {
    node->is_changed = true;
  }
  node->is_changed = true;
  node->cells.set(element, std::move(cell));
}

void KeyPages::scan(ByteView first, const Filter& filter, const Visitor& visit) const {
  scan_node(root_, first, filter, visit);
}

// A scan releases the pages that it has loaded, so a key may exceed the memory. It visits all
// cells of a leaf, so that a caller can limit its work by their number.
bool KeyPages::scan_node(const Node& node, ByteView first, const Filter& filter,
                         const Visitor& visit) const {
  if (node.children.empty()) {
    return std::ranges::all_of(node.cells, [&](const auto& entry) {
      return entry.first < first || visit(entry.first, entry.second);
    });
  }
  for (const Child& child : std::span(node.children).subspan(child_for(node, first))) {
    if (!child.is_changed() && !filter(child.summary)) continue;
    const Child unloaded{.page = child.page};
    if (!scan_node(open(child.node ? child : unloaded), first, filter, visit)) return false;
  }
  return true;
}

CellSummary KeyPages::summary_of(const Node& node) {
  CellSummary all = node.cells.summary();
  for (const Child& child : node.children) {
    child.is_changed() ? all.add(summary_of(*child.node)) : all.add(child.summary);
  }
  return all;
}

// ---- Tallies ------------------------------------------------------------------------------------

KeyPages::Query KeyPages::query_for(const DotSpans& visible) const {
  if (root_.children.empty()) return {visible, {}};
  DotSpans changed = saved_visible_.without(visible);
  if (key_mutants::restored_cells_uncounted) return {visible, changed};
  for (const DotSpan& span : visible.without(saved_visible_)) changed.add(span);
  return {visible, changed};
}

std::optional<CellTally> KeyPages::stored_tally(const Child& child, const Query& query) {
  const DotSpans& live = child.summary.live;
  if (child.is_changed()) return std::nullopt;
  if (query.visible.contains(live)) return child.live;
  if (!query.visible.intersects(live)) return CellTally();
  const bool is_stale = query.changed.intersects(live) && !key_mutants::mixed_page_not_recounted;
  return is_stale ? std::nullopt : std::optional(child.shown);
}

CellTally KeyPages::tally_of(const Child& child, const Query& query) const {
  if (const std::optional<CellTally> stored = stored_tally(child, query)) return *stored;
  const Child unloaded{.page = child.page};
  return tally_of(open(child.node ? child : unloaded), query);
}

CellTally KeyPages::tally_of(const Node& node, const Query& query) const {
  CellTally sum;
  for (const auto& [element, cell] : node.cells)
    sum.add(tally_of_cell(element, cell, query.visible));
  for (const Child& child : node.children) sum.add(tally_of(child, query));
  return sum;
}

std::size_t KeyPages::count(const DotSpans& visible) const {
  return root_.children.empty() ? root_.cells.count(visible) : tally(visible).count;
}

std::size_t KeyPages::rank(ByteView element, const DotSpans& visible) const {
  const Query query = query_for(visible);
  std::size_t before = 0;
  const Node* node = &root_;
  while (!node->children.empty()) {
    const std::size_t at = child_for(*node, element);
    for (const Child& child : std::span(node->children).first(at)) {
      before += tally_of(child, query).count;
    }
    node = &open(node->children[at]);
  }
  for (const auto& [name, cell] : node->cells) before += name < element && cell.exists(visible);
  return before;
}

std::string KeyPages::element_at(std::size_t rank, const DotSpans& visible) const {
  const Query query = query_for(visible);
  const Node* node = &root_;
  while (!node->children.empty()) {
    const auto child = std::ranges::find_if(node->children, [&](const Child& one) {
      const std::size_t count = tally_of(one, query).count;
      if (rank < count) return true;
      rank -= count;
      return false;
    });
    CAPSTAN_ASSERT(child != node->children.end());
    node = &open(*child);
  }
  const auto at = std::ranges::find_if(
      node->cells, [&](const auto& entry) { return entry.second.exists(visible) && rank-- == 0; });
  CAPSTAN_ASSERT(at != node->cells.end());
  return at->first;
}

// ---- Saving -------------------------------------------------------------------------------------

void KeyPages::save(KeyWriter& root, const DotSpans& visible) {
  const Query query = query_for(visible);
  flush(root_, query);
  if (root_.is_changed) balance_root(query);
  root_.is_changed = false;
  saved_visible_ = visible;
  root.number(last_page_);
  root.number(has_own_cell_ ? 1 : 0);
  write_node(root, root_);
}

// Stores the changed pages below `node`, and restores P1 for its children.
void KeyPages::flush(Node& node, const Query& query) {
  std::vector<Child> children;
  children.reserve(node.children.size());
  for (Child& child : node.children) {
    if (stored_tally(child, query)) {
      children.push_back(std::move(child));
      continue;
    }
    node.is_changed = true;
    Node& below = open(child);
    flush(below, query);
    if (!below.is_changed) {
      child.shown = tally_of(below, {query.visible, {}});
      child.node.reset();
      children.push_back(std::move(child));
      continue;
    }
    std::vector<Child> parts = split(std::move(below));
    if (parts.empty()) {
      table_.erase(place_.space, name_of(child.page));
      continue;
    }
    parts.front().lower_bound = std::move(child.lower_bound);
    parts.front().page = child.page;
    for (Child& part : parts) store(children.emplace_back(std::move(part)), query);
  }
  node.children = std::move(children);
}

std::size_t KeyPages::bytes_of(const Node& node) const {
  std::size_t bytes = 0;
  for (const auto& [element, cell] : node.cells) bytes += encoded_bytes(element, cell);
  for (const Child& child : node.children) bytes += child_bytes(child.lower_bound, child.summary);
  return bytes;
}

// Returns parts of about equal size, which are not stored yet. An empty node has none.
std::vector<KeyPages::Child> KeyPages::split(Node node) const {
  std::vector<Child> parts;
  const std::size_t bytes = bytes_of(node);
  if (bytes <= place_.page_bytes) {
    if (bytes > 0) parts.push_back({.node = std::make_unique<Node>(std::move(node))});
    return parts;
  }
  const std::size_t target = bytes / (bytes / place_.page_bytes + 1);
  std::size_t filled = 0;
  const auto is_full = [&](std::size_t more) {
    return filled >= target || filled + more > place_.page_bytes;
  };
  const auto begin_part = [&](std::string lower_bound) {
    parts.push_back({.lower_bound = std::move(lower_bound), .node = std::make_unique<Node>()});
    filled = 0;
  };
  begin_part({});
  ByteView previous;
  for (const auto& [element, cell] : node.cells) {
    const std::size_t more = encoded_bytes(element, cell);
    if (filled > 0 && is_full(more)) begin_part(separator(previous, element));
    parts.back().node->cells.set(element, cell);
    filled += more;
    previous = element;
  }
  for (Child& child : node.children) {
    // Two children for each node keep the tree from growing without end.
    const std::size_t more = child_bytes(child.lower_bound, child.summary);
    if (parts.back().node->children.size() > 1 && is_full(more)) begin_part(child.lower_bound);
    parts.back().node->children.push_back(std::move(child));
    filled += more;
  }
  return parts;
}

// The children of the node have been flushed.
void KeyPages::store(Child& child, const Query& query) {
  const std::unique_ptr<Node> node = std::move(child.node);
  if (child.page == 0) child.page = ++last_page_;
  child.summary = summary_of(*node);
  const DotSpans& live = child.summary.live;
  child.live = tally_of(*node, {live, {}});
  const bool is_mixed = !query.visible.contains(live) && query.visible.intersects(live);
  child.shown = is_mixed ? tally_of(*node, {query.visible, {}}) : CellTally();
  KeyWriter out;
  write_node(out, *node);
  table_.put(place_.space, name_of(child.page), out.finish());
}

// A large value gets a page of its own, so that a new head does not rewrite it.
void KeyPages::balance_root(const Query& query) {
  if (root_.children.size() != 1) {
    while (bytes_of(root_) > place_.page_bytes &&
           (root_.children.empty() || root_.children.size() > 2)) {
      std::vector<Child> parts = split(std::exchange(root_, {}));
      for (Child& part : parts) store(part, query);
      root_.children = std::move(parts);
    }
    return;
  }
  while (root_.children.size() == 1) {
    Node& only = open(root_.children.front());
    if (only.children.empty() && bytes_of(only) > place_.page_bytes) return;
    table_.erase(place_.space, name_of(root_.children.front().page));
    root_ = Node(std::move(only));
  }
}

}  // namespace capstan::ap
