// The layout of the pages (notation: core/util/coding.h; entries: cp/state/pages/entry_page.h).
//
//   root                    v last page number, page
//   prefix, v page number   page
//   page                    u8 0 for a leaf or 1, entries
//   value of an inner entry v page number, v count
#include "cp/state/pages/page_tree.h"

#include <algorithm>
#include <iterator>
#include <ranges>
#include <utility>

#include "core/util/check.h"
#include "core/util/concat.h"
#include "core/util/sliced_task.h"
#include "cp/raft/mutants.h"

namespace capstan::cp {
namespace {

constexpr std::size_t kSplitChildrenMin = 2;  // so that long names cannot split for ever
constexpr std::size_t kLoadedPageOverhead = 512;

// The shortest name above `left` that does not exceed `right`.
std::string name_between(ByteView left, ByteView right) {
  const auto common = std::ranges::mismatch(left, right).in2 - right.begin();
  return std::string(right.substr(0, static_cast<std::size_t>(common) + 1));
}

// A list grows at an end, so an edit there leaves the other entries together.
std::size_t split_position(const EntryPage& page, std::optional<std::size_t> edited,
                           std::size_t fewest) {
  const std::size_t last = page.size() - fewest;
  if (edited && *edited >= last) return last;
  std::size_t at = fewest;
  while (edited != 0U && at < last && 2 * page.bytes_before(at) < page.bytes().size()) ++at;
  return at;
}

}  // namespace

// ---- Rows ---------------------------------------------------------------------------------------

PageTree::Link PageTree::link_at(const Node& parent, std::size_t at) {
  Reader in(parent.page.value(at));
  return {in.varint(), in.varint()};
}

void PageTree::set_link(Node& parent, std::size_t at, Link link) {
  std::string value;
  put_varint(value, link.page);
  put_varint(value, link.count);
  parent.page.set_value(at, value);
}

void PageTree::decode(Node& node, ByteView row) {
  node.is_inner = row.starts_with('\1');
  node.page.assign(row.empty() ? row : row.substr(1));
  node.children.clear();
  if (node.is_inner) node.children.resize(node.page.size());
  node.is_changed = node.leads_to_change = false;
}

void PageTree::load(ByteView row_prefix, ByteView root, std::size_t size) {
  Reader in(root);
  row_prefix_ = row_prefix;
  last_page_ = root.empty() ? 0 : in.varint();
  decode(root_, in.raw(in.left()));
  CAPSTAN_ASSERT(in.done() && (root_.is_inner || root_.page.size() == size));
  size_ = size;
  unsaved_bytes_ = 0;
  freed_.clear();
}

ByteView PageTree::row_name(std::uint64_t page) const {
  row_name_.clear();
  append_all(row_name_, row_prefix_);
  put_varint(row_name_, page);
  return row_name_;
}

// The read limit of a request counts the entries that it uses, and not their neighbors.
std::unique_ptr<PageTree::Node> PageTree::read(std::uint64_t page) const {
  auto node = std::make_unique<Node>();
  store_.table.show(kPageSpace, row_name(page), [&](ByteView row) {
    decode(*node, row);
    store_.table.add_work(0 - row.size());
  });
  CAPSTAN_ASSERT(node->page.size() > 0);
  node->number = page;
  node->has_row = true;
  return node;
}

PageTree::Node& PageTree::child(Node& parent, std::size_t at) const {
  std::unique_ptr<Node>& node = parent.children[at];
  if (node) return *node;
  node = read(link_at(parent, at).page);
  store_.loaded_bytes += kLoadedPageOverhead + node->page.bytes().size();
  return *node;
}

void PageTree::save(std::string& out) {
  CAPSTAN_ASSERT(!SlicedTask::can_suspend());
  for (const std::uint64_t page : freed_) store_.table.erase(kPageSpace, row_name(page));
  freed_.clear();
  save_children(root_);
  unsaved_bytes_ = 0;
  put_varint(out, last_page_);
  put_u8(out, root_.is_inner ? 1 : 0);
  out += root_.page.bytes();
}

void PageTree::save_children(Node& node) {
  node.is_changed = node.leads_to_change = false;
  for (const std::unique_ptr<Node>& below : node.children) {
    if (!below || !below->leads_to_change) continue;
    if (below->is_changed) {
      encoded_.clear();
      append_all(encoded_, ByteView(below->is_inner ? "\1" : "\0", 1), below->page.bytes());
      store_.table.put(kPageSpace, row_name(below->number), encoded_);
      below->has_row = true;
    }
    save_children(*below);
  }
}

void PageTree::release_below(Node& node) {
  for (std::unique_ptr<Node>& below : node.children) {
    if (below) below->leads_to_change ? release_below(*below) : below.reset();
  }
}

// ---- Reading ------------------------------------------------------------------------------------

std::size_t PageTree::position_for(const Node& parent, ByteView name) {
  const std::size_t at = parent.page.lower_bound(name, 1);
  return at < parent.page.size() && parent.page.name(at) == name ? at : at - 1;
}

void PageTree::descend(ByteView name) const {
  path_.clear();
  Node* node = &root_;
  while (node->is_inner) {
    path_.push_back({node, position_for(*node, name)});
    node = &child(*node, path_.back().at);
  }
  path_.push_back({node, node->page.lower_bound(name)});
}

std::optional<ByteView> PageTree::find(ByteView name) const {
  descend(name);
  const auto [leaf, at] = path_.back();
  is_found_ = at < leaf->page.size() && leaf->page.name(at) == name;
  return is_found_ ? std::optional(leaf->page.value(at)) : std::nullopt;
}

bool PageTree::prefetch(ByteView name, const LoadRow& load) const {
  for (Node* node = &root_; node->is_inner;) {
    const std::size_t at = position_for(*node, name);
    if (!node->children[at] && !load(kPageSpace, row_name(link_at(*node, at).page))) return false;
    node = &child(*node, at);
  }
  return true;
}

std::size_t PageTree::rank(ByteView name) const {
  descend(name);
  std::size_t before = path_.back().at;
  for (const auto& [node, end] : path_) {
    for (std::size_t at = 0; node->is_inner && at < end; ++at) before += link_at(*node, at).count;
  }
  return before;
}

void PageTree::walk_from(ByteView name, bool backwards, const Visitor& visit) const {
  descend(name);
  walk_path(backwards, visit);
}

// A list is mostly read at its ends, so each page is searched from the nearer one.
void PageTree::walk_at(std::size_t rank, bool backwards, const Visitor& visit) const {
  CAPSTAN_ASSERT(rank < size_);
  path_.clear();
  Node* node = &root_;
  for (std::size_t size = size_; node->is_inner; node = &child(*node, path_.back().at)) {
    const bool from_end = 2 * rank > size;
    std::size_t skip = from_end ? size - 1 - rank : rank;
    std::size_t at = from_end ? node->page.size() - 1 : 0;
    for (; (size = link_at(*node, at).count) <= skip; from_end ? --at : ++at) skip -= size;
    rank = from_end ? size - 1 - skip : skip;
    path_.push_back({node, at});
  }
  path_.push_back({node, backwards ? rank + 1 : rank});
  walk_path(backwards, visit);
}

// The visitor may search, so the walk needs its own path.
void PageTree::walk_path(bool backwards, const Visitor& visit) const {
  if (!root_.is_inner) {
    walk_node(root_, path_.back().at, backwards, visit);
    return;
  }
  const std::vector<Step> path = path_;
  for (const auto& [node, at] : path | std::views::reverse) {
    if (!walk_node(*node, node->is_inner && !backwards ? at + 1 : at, backwards, visit)) return;
  }
}

// Visits the positions from `from` upwards, or those before it downwards.
bool PageTree::walk_node(const Node& node, std::size_t from, bool backwards,
                         const Visitor& visit) const {
  for (std::size_t left = backwards ? from : node.page.size() - from; left > 0; --left) {
    const std::size_t at = backwards ? left - 1 : node.page.size() - left;
    if (!node.is_inner) {
      const ByteView name = node.page.name(at), value = node.page.value(at);
      SlicedTask::count_work(1 + (name.size() + value.size()) / 1024);
      if (!visit(name, value)) return false;
      continue;
    }
    const std::unique_ptr<Node> passing =
        node.children[at] ? nullptr : read(link_at(node, at).page);
    const Node& below = passing ? *passing : *node.children[at];
    if (!walk_node(below, backwards ? below.page.size() : 0, backwards, visit)) return false;
  }
  return true;
}

// ---- Writing ------------------------------------------------------------------------------------

// The parent must lead to a change already.
void PageTree::touch(Node& node) {
  if (!node.is_changed) unsaved_bytes_ += kLoadedPageOverhead + node.page.bytes().size();
  node.is_changed = node.leads_to_change = true;
}

void PageTree::count_on_path(int by) {
  size_ += static_cast<std::size_t>(by);
  for (const auto& [node, at] : path_) {
    node->leads_to_change = true;
    if (node->is_inner && by == 0) continue;
    touch(*node);
    if (!node->is_inner) continue;
    const Link link = link_at(*node, at);
    set_link(*node, at, {link.page, link.count + static_cast<std::uint64_t>(by)});
  }
}

bool PageTree::is_overfull(const Node& node) const {
  return node.page.bytes().size() > store_.page_bytes &&
         node.page.size() >= 2 * (node.is_inner ? kSplitChildrenMin : 1);
}

void PageTree::put_found(ByteView name, ByteView value) {
  count_on_path(is_found_ ? 0 : 1);
  const auto [leaf, at] = path_.back();
  is_found_ ? leaf->page.set_value(at, value) : leaf->page.insert(at, name, value);
  for (std::size_t depth = path_.size() - 1; depth > 0; --depth) {
    split(*path_[depth - 1].node, path_[depth - 1].at, path_[depth].at);
  }
  for (std::optional edited = path_.front().at; is_overfull(root_); edited.reset()) {
    grow_root();
    split(root_, 0, edited);
  }
  path_.clear();
}

void PageTree::grow_root() {
  auto only = std::make_unique<Node>(std::exchange(root_, {}));
  only->number = ++last_page_;
  root_.is_inner = true;
  root_.page.insert(0, {}, {});
  set_link(root_, 0, {only->number, size_});
  root_.children.push_back(std::move(only));
}

// Restores T3 for one child.
void PageTree::split(Node& parent, std::size_t at, std::optional<std::size_t> edited) {
  Node& left = *parent.children[at];
  if (!is_overfull(left)) return;
  const std::size_t cut = split_position(left.page, edited, left.is_inner ? kSplitChildrenMin : 1);
  const std::string bound = left.is_inner
                                ? std::string(left.page.name(cut))
                                : name_between(left.page.name(cut - 1), left.page.name(cut));
  auto right = std::make_unique<Node>(
      Node{.page = left.page.split_off(cut), .children = {}, .number = ++last_page_});
  std::uint64_t moved = left.is_inner ? 0 : right->page.size();
  if (left.is_inner) {
    right->is_inner = true;
    right->page.set_name(0, {});
    std::ranges::move(left.children | std::views::drop(cut), std::back_inserter(right->children));
    left.children.resize(cut);
    for (std::size_t n = 0; n < right->page.size(); ++n) moved += link_at(*right, n).count;
  }
  for (Node* node : {&parent, &left, right.get()}) touch(*node);
  store_.loaded_bytes += kLoadedPageOverhead + store_.page_bytes;
  set_link(parent, at, {left.number, link_at(parent, at).count - moved});
  parent.page.insert(at + 1, bound, {});
  set_link(parent, at + 1, {right->number, moved});
  parent.children.insert(parent.children.begin() + static_cast<std::ptrdiff_t>(at) + 1,
                         std::move(right));
  split(parent, at + 1, std::nullopt);
  split(parent, at, std::nullopt);
}

// A page looks for a neighbor only when it falls below a quarter, so a queue does not on each pop.
void PageTree::erase_found() {
  CAPSTAN_ASSERT(is_found_);
  count_on_path(-1);
  std::size_t before = path_.back().node->page.bytes().size();
  path_.back().node->page.erase(path_.back().at);
  for (std::size_t depth = path_.size() - 1; depth > 0; --depth) {
    const std::size_t after = path_[depth].node->page.bytes().size();
    const auto [parent, at] = path_[depth - 1];
    const bool has_become_small = after < store_.page_bytes / 4 && before >= store_.page_bytes / 4;
    before = parent->page.bytes().size();
    if (after == 0) {
      remove_child(*parent, at);
    } else if (has_become_small && !(at > 0 && merge(*parent, at - 1))) {
      merge(*parent, at);
    }
  }
  shrink_root();
  path_.clear();
}

// Joins two children if the result leaves room for insertions.
bool PageTree::merge(Node& parent, std::size_t left) {
  if (left + 1 == parent.page.size()) return false;
  Node &first = child(parent, left), &second = child(parent, left + 1);
  const ByteView bound = first.is_inner ? parent.page.name(left + 1) : ByteView();
  const std::size_t bytes = first.page.bytes().size() + bound.size() + second.page.bytes().size();
  if (bytes > store_.page_bytes / 4 * 3) return false;
  if (first.is_inner && !Mutants::on(Mutant::kMergeDropsBound)) second.page.set_name(0, bound);
  touch(first);
  first.page.append(second.page);
  std::ranges::move(second.children, std::back_inserter(first.children));
  set_link(parent, left,
           {first.number, link_at(parent, left).count + link_at(parent, left + 1).count});
  remove_child(parent, left + 1);
  return true;
}

void PageTree::remove_child(Node& parent, std::size_t at) {
  const auto gone = parent.children.begin() + static_cast<std::ptrdiff_t>(at);
  if ((*gone)->has_row) freed_.push_back((*gone)->number);
  parent.children.erase(gone);
  parent.page.erase(at);
  if (at == 0 && parent.page.size() > 0) parent.page.set_name(0, {});
}

void PageTree::shrink_root() {
  while (root_.is_inner && root_.page.size() == 1) {
    Node only = std::move(child(root_, 0));
    if (std::exchange(only.has_row, false)) freed_.push_back(only.number);
    only.number = 0;
    root_ = std::move(only);
  }
  CAPSTAN_ASSERT(!root_.is_inner || root_.page.size() > 1);
}

}  // namespace capstan::cp
