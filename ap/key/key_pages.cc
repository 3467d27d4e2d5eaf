// The layout of the pages (notation and parts: ap/wire/key_codec.cc and ap/key/page.h). An entry of
// a leaf is an element and its cell. Any other entry is a lower bound and a subtree.
//
//   name            = "p", escaped key, v page number
//   header of root  = v initials, [unless 0: v last page number, subtree], own cell
//                     (ap/key/own_cell.cc)
//   other header    = v height
//   subtree         = live tally, shown tally, v page number, v height, summary
//   tally           = v count, [unless 0: u64 hash, v bytes]
#include "ap/key/key_pages.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "ap/key/mutants.h"
#include "ap/key/page_links.h"
#include "core/util/check.h"
#include "core/util/sliced_task.h"

namespace capstan::ap {
namespace {

constexpr std::size_t kChildrenMin = 2;  // after a split, so that long names cannot split for ever

CellSummary summary_of_cell(const KeyCell& cell) {
  CellSummary summary;
  summary.add(cell);
  return summary;
}

bool is_mixed(const CellSummary& summary, const DotSpans& visible) {
  return !visible.contains(summary.live) && visible.intersects(summary.live);
}

// The shortest name above `left` that does not exceed `right`.
std::string separator(ByteView left, ByteView right) {
  const auto common = std::ranges::mismatch(left, right).in2 - right.begin();
  return std::string(right.substr(0, static_cast<std::size_t>(common) + 1));
}

}  // namespace

void each_cell_of_page(ByteView row, const KeyCells::Visitor& visit) {
  const PageView view(row);
  if (view.read_header().number() > 0) return;
  const Page page(view);
  for (std::size_t at = 0; at < page.size() && visit(page.name(at), page.entry(at).cell());) ++at;
}

std::int64_t page_balance(ByteView name, ByteView row) {
  if (name.starts_with(kHeadPrefix)) return KeyPages::links_of_root(PageView(row));
  if (!name.starts_with(kPagePrefix)) return 0;
  const PageView page(row);
  return static_cast<std::int64_t>(page.read_header().number() > 0 ? Page(page).size() : 0) - 1;
}

// ---- Rows ---------------------------------------------------------------------------------------

std::int64_t KeyPages::links_of_root(const PageView& root) {
  KeyReader header = root.read_header();
  std::size_t children = 0;
  if (header.number() != 0) {
    header.number();
    if (read_subtree(header).height > 0) children = Page(root).size();
  }
  return static_cast<std::int64_t>(children) + (OwnCell::is_in_page(header) ? 1 : 0);
}

KeyPages::Subtree KeyPages::read_subtree(KeyReader& in) {
  const auto tally = [&in] {
    const std::uint64_t count = in.number();
    return count > 0 ? CellTally{count, in.fixed(), in.number()} : CellTally();
  };
  const CellTally live = tally(), shown = tally();
  return {{}, in.number(), in.number(), in.summary(), live, shown};
}

void KeyPages::write_subtree(KeyWriter out, const Subtree& tree) {
  for (const CellTally* tally : {&tree.live, &tree.shown}) {
    out.number(tally->count);
    if (tally->count == 0) continue;
    out.fixed(tally->hash);
    out.number(tally->bytes);
  }
  out.number(tree.page);
  out.number(tree.height);
  out.summary(tree.summary);
}

KeyReader KeyPages::load(const PageView& root) {
  KeyReader in = root.read_header();
  initials_ = static_cast<std::uint32_t>(in.number());
  if (has_elements()) {
    last_page_ = in.number();
    root_ = read_subtree(in);
    root_.node = std::make_unique<Node>(root);
  }
  own_.load(in);
  return in;
}

// Only the root of a new tree has no row.
KeyPages::Node& KeyPages::load_node(Subtree& tree) const {
  if (tree.page == 0) return *(tree.node = std::make_unique<Node>());
  place_.rows.show(name_of(tree.page),
                   [&](ByteView bytes) { tree.node = std::make_unique<Node>(PageView(bytes)); });
  CAPSTAN_ASSERT(tree.node);
  return *tree.node;
}

KeyPages::Subtree& KeyPages::child_at(Node& node, std::size_t at) {
  if (const auto known = node.children.find(at); known != node.children.end()) return known->second;
  KeyReader in = node.page.entry(at);
  Subtree& child = node.children.emplace(at, read_subtree(in)).first->second;
  CAPSTAN_ASSERT(in.done());
  child.lower_bound = node.page.name(at);
  return child;
}

// ---- Cells --------------------------------------------------------------------------------------

// The first child is stored with an empty lower bound.
std::size_t KeyPages::position_for(const Node& node, ByteView element) {
  const std::size_t at = node.page.lower_bound(element);
  return at < node.page.size() && node.page.name(at) == element ? at : at - 1;
}

const KeyCell& KeyPages::find(ByteView element) const {
  static const KeyCell kAbsent;
  if (!has_elements()) return kAbsent;
  Subtree* tree = &root_;
  while (tree->height > 0) tree = &child_at(open(*tree), position_for(open(*tree), element));
  Node& leaf = open(*tree);
  if (const auto known = leaf.cells.find(element); known != leaf.cells.end()) return known->second;
  const std::size_t at = leaf.page.lower_bound(element);
  if (at == leaf.page.size() || leaf.page.name(at) != element) return kAbsent;
  return leaf.cells.emplace(element, leaf.page.entry(at).cell()).first->second;
}

void KeyPages::set(ByteView element, KeyCell&& cell) {
  SlicedTask::count_work(2);
  if (element != kOwnCell) return set_element(element, std::move(cell));
  own_.replace(std::move(cell), replaced_.emplace_back().cell);
}

void KeyPages::set_element(ByteView element, KeyCell&& cell) {
  const KeyCell& old = find(element);
  const CellSummary summary = summary_of_cell(cell);
  const CellSummary before = summary_of_cell(old);
  const bool is_only = root_.height == 0 && root_.live.count == 1 && !before.live.empty();
  const CellTally was = is_only ? root_.live : tally_of_cell(element, old, before.live);
  const CellTally is = tally_of_cell(element, cell, summary.live);
  const auto shown_of = [&](const KeyCell& one, const DotSpans& writes, CellTally all) {
    return saved_visible_.contains(writes) ? all : tally_of_cell(element, one, saved_visible_);
  };
  const CellTally live = is - was;
  const CellTally shown = shown_of(cell, summary.live, is) - shown_of(old, before.live, was);
  const bool narrows =
      cell.empty() || !before.tombstones.empty() || (!old.empty() && !old.exists(saved_visible_));
  initials_ |= bit_of(element);
  for (Subtree* tree = &root_;;) {
    tree->shown = stored_tally(*tree, saved_visible_).value_or(CellTally()) + shown;
    tree->live = tree->live + live;
    tree->summary.add(summary);
    Node& node = open(*tree);
    node.is_changed = true;
    node.needs_summary |= narrows;
    if (tree->height == 0) {
      const auto known = node.cells.find(element);
      KeyCell& stored =
          known != node.cells.end() ? known->second : node.cells[std::string(element)];
      replaced_.emplace_back(std::string(element), std::move(stored));
      stored = std::move(cell);
      return;
    }
    tree = &child_at(node, position_for(node, element));
  }
}

bool KeyPages::each_cell(const Node& leaf, ByteView first, const Visitor& visit) {
  const Page& page = leaf.page;
  std::size_t at = page.lower_bound(first);
  const auto visit_stored = [&](std::size_t end) {
    for (; at < end; ++at) {
      if (!visit(page.name(at), page.entry(at).cell())) return false;
    }
    return true;
  };
  for (auto known = leaf.cells.lower_bound(first); known != leaf.cells.end(); ++known) {
    const auto& [element, cell] = *known;
    if (!visit_stored(page.lower_bound(element))) return false;
    if (at < page.size() && page.name(at) == element) ++at;
    if (!cell.empty() && !visit(element, cell)) return false;
  }
  return visit_stored(page.size());
}

void KeyPages::scan(ByteView first, const Filter& filter, const Visitor& visit) const {
  if (first == kOwnCell && !own_.get().empty() && filter(summary_of_cell(own_.get())) &&
      !visit(kOwnCell, own_.get())) {
    return;
  }
  if (has_elements()) scan_subtree(root_, first, filter, visit);
}

void KeyPages::each_in_root(const Visitor& visit) const {
  if (!own_.has_page() && !own_.get().empty() && !visit(kOwnCell, own_.get())) return;
  if (has_elements() && root_.height == 0) each_cell(open(root_), {}, visit);
}

// A scan releases the pages that it has loaded, so a key may exceed the memory. It visits all
// cells of a leaf, so that a caller can limit its work by their number.
bool KeyPages::scan_subtree(Subtree& tree, ByteView first, const Filter& filter,
                            const Visitor& visit) const {
  if (!filter(tree.summary)) return true;
  const bool was_loaded = tree.node != nullptr;
  Node& node = open(tree);
  bool goes_on = true;
  CellSummary exact;
  if (tree.height == 0) {
    goes_on = each_cell(node, {}, [&](ByteView element, const KeyCell& cell) {
      exact.add(cell);
      return element < first || visit(element, cell);
    });
  }
  for (std::size_t at = 0; tree.height > 0 && at < node.page.size() && goes_on; ++at) {
    Subtree& child = child_at(node, at);
    if (at >= position_for(node, first)) goes_on = scan_subtree(child, first, filter, visit);
    node.needs_summary |= child.node && child.node->needs_summary;
    exact.add(child.summary);
  }
  node.needs_summary |= goes_on && !filter(exact);
  node.is_changed |= node.needs_summary;
  if (!was_loaded && !node.is_changed) tree.node.reset();
  return goes_on;
}

// A narrower summary can make a mixed subtree uniform, but never the reverse, so P1 holds.
void KeyPages::summarize(Subtree& tree) {
  if (!tree.node || !tree.node->needs_summary) return;
  Node& node = *tree.node;
  tree.summary = {};
  if (tree.height == 0) {
    each_cell(node, {}, [&](ByteView /*element*/, const KeyCell& cell) {
      tree.summary.add(cell);
      return true;
    });
  }
  for (std::size_t at = 0; tree.height > 0 && at < node.page.size(); ++at) {
    summarize(child_at(node, at));
    tree.summary.add(child_at(node, at).summary);
  }
}

CellSummary KeyPages::summary() const {
  summarize(root_);
  CellSummary all = root_.summary;
  all.add(own_.get());
  return all;
}

// ---- Tallies ------------------------------------------------------------------------------------

std::optional<CellTally> KeyPages::stored_tally(const Subtree& tree,
                                                const DotSpans& visible) const {
  const DotSpans& live = tree.summary.live;
  if (visible.contains(live)) return tree.live;
  if (!visible.intersects(live)) return CellTally();
  const bool hides = saved_visible_.without(visible).intersects(live);
  const bool shows = visible.without(saved_visible_).intersects(live);
  const bool is_stale = (hides && !key_mutants::hidden_cells_counted) ||
                        (shows && !key_mutants::restored_cells_uncounted);
  return is_stale ? std::nullopt : std::optional(tree.shown);
}

CellTally KeyPages::tally_of(Subtree& tree, const DotSpans& visible) const {
  if (const std::optional<CellTally> stored = stored_tally(tree, visible)) return *stored;
  const bool was_loaded = tree.node != nullptr;
  Node& node = open(tree);
  CellTally sum;
  if (tree.height == 0) {
    each_cell(node, {}, [&](ByteView element, const KeyCell& cell) {
      sum = sum + tally_of_cell(element, cell, visible);
      return true;
    });
    if (!was_loaded) tree.node.reset();
  }
  for (std::size_t at = 0; tree.height > 0 && at < node.page.size(); ++at) {
    sum = sum + tally_of(child_at(node, at), visible);
  }
  return sum;
}

// Most keys hide no write. The first number of an entry is its count then.
std::size_t KeyPages::count_at(Node& node, std::size_t at, const DotSpans& visible,
                               bool hides_nothing) const {
  if (hides_nothing && !node.children.contains(at)) return node.page.entry(at).number();
  return tally_of(child_at(node, at), visible).count;
}

std::size_t KeyPages::rank(ByteView element, const DotSpans& visible) const {
  std::size_t before = element == kOwnCell ? 0 : own_count(visible);
  Subtree* tree = &root_;
  while (tree->height > 0) {
    Node& node = open(*tree);
    const std::size_t end = position_for(node, element);
    const bool hides_nothing = visible.contains(tree->summary.live);
    for (std::size_t at = 0; at < end; ++at) before += count_at(node, at, visible, hides_nothing);
    tree = &child_at(node, end);
  }
  each_cell(open(*tree), {}, [&](ByteView name, const KeyCell& cell) {
    before += name < element && cell.exists(visible) ? 1 : 0;
    return name < element;
  });
  return before;
}

std::size_t KeyPages::count(char initial, const DotSpans& visible) const {
  if (!may_have(initial)) return 0;
  if (initials_ == bit_of({&initial, 1})) return elements(visible).count;
  const char after = static_cast<char>(initial + 1);
  return rank({&after, 1}, visible) - rank({&initial, 1}, visible);
}

// A list is mostly read at its ends, so the search starts at the nearer one.
std::string KeyPages::element_at(std::size_t rank, const DotSpans& visible) const {
  const std::size_t size = count(visible);
  CAPSTAN_ASSERT(rank < size);
  std::string found;
  if (2 * rank > size) {
    each_back(size - 1 - rank, visible, [&](ByteView element, const KeyCell& /*cell*/) {
      found = element;
      return false;
    });
    return found;
  }
  if (own_.exists(visible) && rank-- == 0) return found;
  Subtree* tree = &root_;
  while (tree->height > 0) {
    Node& node = open(*tree);
    const bool hides_nothing = visible.contains(tree->summary.live);
    std::size_t at = 0;
    for (;; ++at) {
      const std::size_t count = count_at(node, at, visible, hides_nothing);
      if (rank < count) break;
      rank -= count;
    }
    tree = &child_at(node, at);
  }
  each_cell(open(*tree), {}, [&](ByteView element, const KeyCell& cell) {
    found = element;
    return !cell.exists(visible) || rank-- > 0;
  });
  return found;
}

void KeyPages::each(ByteView first, const DotSpans& visible, const Visitor& visit) const {
  if (first == kOwnCell && own_.exists(visible) && !visit(kOwnCell, own_.get())) return;
  each_in(root_, first, visible, visit);
}

// The visitor can read cells, which loads their pages. A page is released only after its last cell.
bool KeyPages::each_in(Subtree& tree, ByteView first, const DotSpans& visible,
                       const Visitor& visit) const {
  if (const auto stored = stored_tally(tree, visible); stored && stored->count == 0) return true;
  const bool was_loaded = tree.node != nullptr;
  Node& node = open(tree);
  if (tree.height == 0) {
    const auto if_existing = [&](ByteView element, const KeyCell& cell) {
      return !cell.exists(visible) || visit(element, cell);
    };
    if (!each_cell(node, first, std::cref(if_existing))) return false;
  } else {
    const bool hides_nothing = visible.contains(tree.summary.live);
    for (std::size_t at = position_for(node, first); at < node.page.size(); ++at) {
      if (hides_nothing && count_at(node, at, visible, true) == 0) continue;
      if (!each_in(child_at(node, at), first, visible, visit)) return false;
    }
  }
  if (!was_loaded && !node.is_changed) tree.node.reset();
  return true;
}

void KeyPages::each_back(std::size_t skip, const DotSpans& visible, const Visitor& visit) const {
  if (each_back_in(root_, skip, visible, visit) && skip == 0 && own_.exists(visible)) {
    visit(kOwnCell, own_.get());
  }
}

bool KeyPages::each_back_in(Subtree& tree, std::size_t& skip, const DotSpans& visible,
                            const Visitor& visit) const {
  if (const std::size_t count = tally_of(tree, visible).count; count <= skip) {
    skip -= count;
    return true;
  }
  const bool was_loaded = tree.node != nullptr;
  Node& node = open(tree);
  const auto take = [&](ByteView element, const KeyCell& cell) {
    if (!cell.exists(visible)) return true;
    if (skip == 0) return visit(element, cell);
    --skip;
    return true;
  };
  const bool hides_nothing = visible.contains(tree.summary.live);
  auto known = node.cells.rbegin();
  for (std::size_t at = node.page.size(); at-- > 0;) {
    if (tree.height > 0) {
      const std::size_t count = count_at(node, at, visible, hides_nothing);
      if (count <= skip) {
        skip -= count;
      } else if (!each_back_in(child_at(node, at), skip, visible, visit)) {
        return false;
      }
      continue;
    }
    bool is_overridden = false;
    for (; known != node.cells.rend() && known->first >= node.page.name(at); ++known) {
      is_overridden = known->first == node.page.name(at);
      if (!take(known->first, known->second)) return false;
    }
    if (!is_overridden && !take(node.page.name(at), node.page.entry(at).cell())) return false;
  }
  for (; known != node.cells.rend(); ++known) {
    if (!take(known->first, known->second)) return false;
  }
  if (!was_loaded && !node.is_changed) tree.node.reset();
  return true;
}

// ---- Saving -------------------------------------------------------------------------------------

// Restores P1 for a new head. Only an entry changes, so a leaf is not rewritten.
void KeyPages::recount(Subtree& tree, const DotSpans& visible) {
  const std::optional<CellTally> stored = stored_tally(tree, visible);
  tree.shown = is_mixed(tree.summary, visible) ? tally_of(tree, visible) : CellTally();
  if (!tree.node || tree.height == 0) return;
  tree.node->is_changed |= !stored;
  for (auto& [at, child] : tree.node->children) recount(child, visible);
}

PageBuilder KeyPages::save(const DotSpans& visible) && {
  // The own cell compares `visible` with the stored head, which save_elements() replaces.
  const CellTally own = own_.tally(visible);
  PageBuilder root = has_elements() ? save_elements(visible) : PageBuilder(own_.head_bytes());
  KeyWriter header = root.header();
  header.number(initials_);
  if (has_elements()) {
    header.number(last_page_);
    write_subtree(header, root_);
  }
  own_.save(header, own);
  return root;
}

PageBuilder KeyPages::save_elements(const DotSpans& visible) {
  recount(root_, visible);
  saved_visible_ = visible;
  Node& node = open(root_);
  node.needs_summary |= root_.height > 0 && node.page.size() == 1 && node.is_changed;
  Contents contents;
  std::optional<PageBuilder> page = edited_page(root_, contents);
  return page ? *std::move(page) : balanced_root(std::move(contents));
}

// A large value keeps a page of its own, so that a new head does not rewrite it.
PageBuilder KeyPages::balanced_root(Contents contents) {
  while (contents.children.size() == 1) {
    Subtree& only = contents.children.front();
    if (only.height == 0 && open(only).page.entry_bytes() > place_.page_bytes) break;
    const std::string row = name_of(only.page);
    contents = contents_of(only, {});
    place_.rows.erase(row);
  }
  PageBuilder page = build(contents, 0, contents.size());
  while (page.entry_bytes() > place_.page_bytes &&
         (contents.children.empty() || contents.size() >= 2 * kChildrenMin)) {
    std::vector<Subtree> parts;
    store_parts(contents, 0, contents.size(), 0, parts);
    contents = {{}, std::move(parts)};
    page = build(contents, 0, contents.size());
  }
  root_ = describe(contents, 0, contents.size());
  if (contents.children.empty()) initials_ = 0;
  for (const auto& [element, cell] : contents.cells) initials_ |= bit_of(element);
  return page;
}

// Stores the changed children. Returns the page if it still fits and its summary still holds, which
// decodes no other entry. Otherwise it fills `contents`.
std::optional<PageBuilder> KeyPages::edited_page(Subtree& tree, Contents& contents) {
  Node& node = open(tree);
  Replacements stored;
  bool is_edit = !node.needs_summary;
  for (auto& [at, child] : node.children) {
    is_edit &= !(stored[at] = store(std::move(child))).empty();
  }
  if (is_edit) {
    PageBuilder page(node.page);
    std::size_t next = 0;
    for (const auto& [element, cell] : node.cells) {
      const std::size_t at = node.page.lower_bound(element);
      page.copy(node.page, next, at);
      page.add(element, [&cell = cell](KeyWriter out) { out.cell(cell); });
      next = at < node.page.size() && node.page.name(at) == element ? at + 1 : at;
    }
    for (const auto& [at, parts] : stored) {
      page.copy(node.page, std::exchange(next, at + 1), at);
      for (const Subtree& part : parts) {
        page.add(&part == parts.data() ? node.page.name(at) : part.lower_bound,
                 [&](KeyWriter out) { write_subtree(out, part); });
      }
    }
    page.copy(node.page, next, node.page.size());
    if (page.entry_bytes() <= place_.page_bytes) return page;
  }
  contents = contents_of(tree, std::move(stored));
  return std::nullopt;
}

KeyPages::Contents KeyPages::contents_of(Subtree& tree, Replacements stored) const {
  Node& node = open(tree);
  Contents contents;
  if (tree.height == 0) {
    each_cell(node, {}, [&](ByteView element, const KeyCell& cell) {
      contents.cells.emplace_back(element, cell);
      return true;
    });
  }
  for (std::size_t at = 0; tree.height > 0 && at < node.page.size(); ++at) {
    if (!stored.contains(at)) stored[at].push_back(std::move(child_at(node, at)));
    std::ranges::move(stored[at], std::back_inserter(contents.children));
  }
  return contents;
}

// A list grows at an end, so new cells there leave the others together. Returns the size of the
// contents in any other case.
std::size_t KeyPages::cut_for_end(const Node& node, const Contents& contents) {
  const std::size_t stored = node.page.size(), size = contents.size();
  if (node.needs_summary || contents.cells.size() <= stored) return size;
  if (contents.cells[stored - 1].first == node.page.name(stored - 1)) return stored;
  return contents.cells[size - stored].first == node.page.name(0) ? size - stored : size;
}

// Returns the subtrees that replace `tree`.
std::vector<KeyPages::Subtree> KeyPages::store(Subtree tree) {
  std::vector<Subtree> parts;
  if (tree.node && tree.node->is_changed) {
    Contents contents;
    std::optional<PageBuilder> page = edited_page(tree, contents);
    if (page) {
      page->header().number(tree.height);
      place_.rows.put(name_of(tree.page), page->finish());
    } else if (contents.size() == 0) {
      place_.rows.erase(name_of(tree.page));
      return parts;
    } else {
      const std::size_t cut = cut_for_end(*tree.node, contents);
      store_parts(contents, 0, cut, tree.page, parts);
      if (cut < contents.size()) store_parts(contents, cut, contents.size(), 0, parts);
      parts.front().lower_bound = std::move(tree.lower_bound);
      return parts;
    }
  }
  tree.node.reset();
  parts.push_back(std::move(tree));
  return parts;
}

// The first part gets `page`, unless that is 0.
void KeyPages::store_parts(const Contents& contents, std::size_t first, std::size_t end,
                           std::uint64_t page, std::vector<Subtree>& parts) {
  SlicedTask::count_work(1 + (end - first) / 4);
  PageBuilder row = build(contents, first, end);
  const std::size_t size = end - first, fewest = contents.cells.empty() ? kChildrenMin : 1;
  const std::size_t count =
      std::min((row.entry_bytes() - 1) / place_.page_bytes + 1, size / fewest);
  for (std::size_t n = 0; count > 1 && n < count; ++n) {
    store_parts(contents, first + size * n / count, first + size * (n + 1) / count,
                std::exchange(page, 0), parts);
  }
  if (count > 1) return;
  Subtree& part = parts.emplace_back(describe(contents, first, end));
  part.page = page == 0 ? ++last_page_ : page;
  if (first > 0) {
    part.lower_bound = contents.cells.empty() ? contents.children[first].lower_bound
                                              : separator(contents.cells[first - 1].first,
                                                          contents.cells[first].first);
  }
  row.header().number(part.height);
  place_.rows.put(name_of(part.page), row.finish());
}

PageBuilder KeyPages::build(const Contents& contents, std::size_t first, std::size_t end) {
  PageBuilder page;
  for (std::size_t at = first; at < end; ++at) {
    if (contents.children.empty()) {
      page.add(contents.cells[at].first,
               [&](KeyWriter out) { out.cell(contents.cells[at].second); });
    } else {
      page.add(at == first ? ByteView() : contents.children[at].lower_bound,
               [&](KeyWriter out) { write_subtree(out, contents.children[at]); });
    }
  }
  return page;
}

KeyPages::Subtree KeyPages::describe(const Contents& contents, std::size_t first,
                                     std::size_t end) const {
  Subtree tree;
  for (std::size_t at = first; at < end; ++at) {
    if (contents.children.empty()) {
      const auto& [element, cell] = contents.cells[at];
      tree.summary.add(cell);
      tree.live = tree.live + tally_of_cell(element, cell, tree.summary.live);
      tree.shown = tree.shown + tally_of_cell(element, cell, saved_visible_);
    } else {
      const Subtree& child = contents.children[at];
      tree.height = child.height + 1;
      tree.summary.add(child.summary);
      tree.live = tree.live + child.live;
      tree.shown = tree.shown + stored_tally(child, saved_visible_).value_or(CellTally());
    }
  }
  if (!is_mixed(tree.summary, saved_visible_)) tree.shown = {};
  return tree;
}

}  // namespace capstan::ap
