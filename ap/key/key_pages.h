// The cells of one AP key (crdt/key/cells.h): its own cell (ap/key/own_cell.h), and its elements in
// a B+ tree whose nodes are rows (ap/key/page.h).
//
// A delete or an expiry changes only the key's head, and the tree must count what remains without
// reading it. Each subtree therefore has a summary of its writes, and two tallies:
//
//     its live writes are      its tally is
//     all visible              `live`
//     all hidden               zero
//     mixed                    `shown`, which save() has computed for the stored head
//
// A new head thus rewrites only the paths to mixed leaves. A local delete leaves none. The same
// summaries lead a sync to the changed cells and a sweep to the garbage, without an index in
// memory.
//
// The object keeps the pages that it has changed or searched, so it should live for one command.
//
// Invariants:
//   P1  `live` is exact. So is `shown` for the visible writes at the last save(), if it is mixed.
//   P2  A summary includes those of its cells. A write only widens it. It becomes exact when its
//       page splits, loses a cell or overwrites garbage, and when a scan has read it in vain.
//   P3  No page is empty. A page exceeds the page size only with one cell or a few children.
//
// Source  Sen and Tarjan, "Deletion Without Rebalancing in Multiway Search Trees", 2014.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "ap/key/cell_tally.h"
#include "ap/key/key_rows.h"
#include "ap/key/own_cell.h"
#include "ap/key/page.h"
#include "core/storage/table.h"

namespace capstan::ap {

// For a page that is not a root. An inner page has no cells.
void each_cell_of_page(ByteView row, const KeyCells::Visitor& visit);

class KeyPages final : public KeyCells {
 public:
  // A cell as it was before a set().
  struct Replaced {
    std::string element;
    KeyCell cell;
  };

  explicit KeyPages(const KeyPlace& place) : place_(place) {}
  KeyPages(const KeyPages&) = delete;
  KeyPages& operator=(const KeyPages&) = delete;
  // The caller stores the root, and continues its header with the head. It must call set_visible()
  // with that head before it uses the cells.
  KeyReader load(const PageView& root);
  void set_visible(const DotSpans& visible) { saved_visible_ = visible; }
  // Stores the pages, and returns the root. The object may not be used afterwards.
  PageBuilder save(const DotSpans& visible) &&;

  const KeyCell& get(ByteView element) const override {
    return element.empty() ? own_.get() : find(element);
  }
  void set(ByteView element, KeyCell&& cell) override;
  void scan(ByteView first, const Filter& filter, const Visitor& visit) const override;
  CellSummary summary() const override;
  std::size_t count(const DotSpans& visible) const override {
    return own_count(visible) + elements(visible).count;
  }

  bool has_own_cell(const DotSpans& visible) const { return own_.exists(visible); }
  CellTally tally(const DotSpans& visible) const { return own_.tally(visible) + elements(visible); }
  // The number of existing cells before `element`.
  std::size_t rank(ByteView element, const DotSpans& visible) const;
  // The number of existing cells whose elements begin with a lower-case letter.
  std::size_t count(char initial, const DotSpans& visible) const;
  bool may_have(char initial) const { return (initials_ & bit_of({&initial, 1})) != 0; }
  bool has_elements() const { return initials_ != 0; }
  // The element of an existing cell. Requires rank < count().
  std::string element_at(std::size_t rank, const DotSpans& visible) const;
  // These visit the existing cells: from `first` upwards, or downwards after the last `skip`.
  void each(ByteView first, const DotSpans& visible, const Visitor& visit) const;
  void each_back(std::size_t skip, const DotSpans& visible, const Visitor& visit) const;
  bool is_one_page() const { return root_.height == 0 && !own_.has_page(); }
  // The number of pages that a root refers to.
  static std::int64_t links_of_root(const PageView& root);
  // The cells in the head row. It reads no other row.
  void each_in_root(const Visitor& visit) const;

  // In the order of the calls of set() since forget_replaced().
  std::span<Replaced> replaced() { return replaced_; }
  void forget_replaced() { replaced_.clear(); }

 private:
  struct Node;
  struct Subtree {
    std::string lower_bound = {};  // ignored in a first child
    std::uint64_t page = 0;
    std::uint64_t height = 0;  // 0 for a leaf
    CellSummary summary = {};
    CellTally live = {}, shown = {};
    std::unique_ptr<Node> node = {};  // if it is loaded
  };
  // The maps override the page. An empty cell is an absent one.
  struct Node {
    explicit Node(const PageView& row) : page(row) {}
    Node() = default;

    Page page;
    std::map<std::string, KeyCell, std::less<>> cells;
    std::map<std::size_t, Subtree> children;  // by position
    bool is_changed = false;
    bool needs_summary = false;  // see P2
  };
  // The decoded entries of a page. One of the lists is empty.
  struct Contents {
    std::vector<std::pair<std::string, KeyCell>> cells;
    std::vector<Subtree> children;

    std::size_t size() const { return cells.size() + children.size(); }
  };
  using Replacements = std::map<std::size_t, std::vector<Subtree>>;  // of children, by position

  static std::uint32_t bit_of(ByteView element) {
    return 1U << static_cast<unsigned char>(element.front()) % 32;
  }

  std::size_t own_count(const DotSpans& visible) const { return own_.exists(visible) ? 1 : 0; }
  CellTally elements(const DotSpans& visible) const {
    return has_elements() ? tally_of(root_, visible) : CellTally();
  }
  void set_element(ByteView element, KeyCell&& cell);

  std::string name_of(std::uint64_t page) const { return page_name(place_.key, page); }
  static Subtree read_subtree(KeyReader& in);
  static void write_subtree(KeyWriter out, const Subtree& tree);
  Node& open(Subtree& tree) const { return tree.node ? *tree.node : load_node(tree); }
  Node& load_node(Subtree& tree) const;
  const KeyCell& find(ByteView element) const;
  static Subtree& child_at(Node& node, std::size_t at);
  static std::size_t position_for(const Node& node, ByteView element);
  static bool each_cell(const Node& leaf, ByteView first, const Visitor& visit);
  bool scan_subtree(Subtree& tree, ByteView first, const Filter& filter,
                    const Visitor& visit) const;
  bool each_in(Subtree& tree, ByteView first, const DotSpans& visible, const Visitor& visit) const;
  bool each_back_in(Subtree& tree, std::size_t& skip, const DotSpans& visible,
                    const Visitor& visit) const;
  static void summarize(Subtree& tree);

  std::optional<CellTally> stored_tally(const Subtree& tree, const DotSpans& visible) const;
  CellTally tally_of(Subtree& tree, const DotSpans& visible) const;
  std::size_t count_at(Node& node, std::size_t at, const DotSpans& visible,
                       bool hides_nothing) const;

  void recount(Subtree& tree, const DotSpans& visible);
  PageBuilder save_elements(const DotSpans& visible);
  PageBuilder balanced_root(Contents contents);
  std::optional<PageBuilder> edited_page(Subtree& tree, Contents& contents);
  Contents contents_of(Subtree& tree, Replacements stored) const;
  static std::size_t cut_for_end(const Node& node, const Contents& contents);
  std::vector<Subtree> store(Subtree tree);
  void store_parts(const Contents& contents, std::size_t first, std::size_t end, std::uint64_t page,
                   std::vector<Subtree>& parts);
  static PageBuilder build(const Contents& contents, std::size_t first, std::size_t end);
  Subtree describe(const Contents& contents, std::size_t first, std::size_t end) const;

  const KeyPlace place_;
  DotSpans saved_visible_;
  OwnCell own_{place_, saved_visible_};
  mutable Subtree root_;
  std::uint64_t last_page_ = 0;
  std::uint32_t initials_ = 0;  // has bit_of() each element
  std::vector<Replaced> replaced_;
};

}  // namespace capstan::ap
