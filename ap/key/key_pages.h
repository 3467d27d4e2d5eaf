// The cells of one AP key (crdt/key/cells.h) in a B+ tree whose nodes are rows (ap/key/page.h).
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
#include <string>
#include <utility>
#include <vector>

#include "ap/key/key_rows.h"
#include "ap/key/page.h"
#include "core/storage/table.h"

namespace capstan::ap {

// The cells that exist, and the wrapping sum of the hashes of their contents.
struct CellTally {
  std::uint64_t count = 0, hash = 0;

  CellTally operator+(const CellTally& other) const {
    return {count + other.count, hash + other.hash};
  }
  CellTally operator-(const CellTally& other) const {
    return {count - other.count, hash - other.hash};
  }
};

// For a page that is not a root. An inner page has no cells.
void each_cell_of_page(ByteView row, const KeyCells::Visitor& visit);

class KeyPages final : public KeyCells {
 public:
  struct Place {
    ByteView key;  // must outlive the object
    std::size_t page_bytes;
  };

  // A cell as it was before a set().
  struct Replaced {
    std::string element;
    KeyCell cell;
  };

  KeyPages(KeyRows& rows, Place place);
  // The caller stores the root, and continues its header with the head. It must call set_visible()
  // with that head before it uses the cells.
  KeyReader load(ByteView root);
  void set_visible(DotSpans visible) { saved_visible_ = std::move(visible); }
  // Stores the pages, and returns the root. The object may not be used afterwards.
  PageBuilder save(const DotSpans& visible) &&;

  const KeyCell& get(ByteView element) const override {
    return element.empty() && own_ != nullptr ? *own_ : find(element);
  }
  void set(ByteView element, KeyCell cell) override;
  void scan(ByteView first, const Filter& filter, const Visitor& visit) const override;
  CellSummary summary() const override;
  std::size_t count(const DotSpans& visible) const override { return tally(visible).count; }

  CellTally tally(const DotSpans& visible) const { return tally_of(root_, visible); }
  // The number of existing cells before `element`.
  std::size_t rank(ByteView element, const DotSpans& visible) const;
  // The number of existing cells whose elements begin with a lower-case letter.
  std::size_t count(char initial, const DotSpans& visible) const;
  bool may_have(char initial) const { return (initials_ & bit_of({&initial, 1})) != 0; }
  bool has_elements() const { return (initials_ & ~bit_of(kOwnCell)) != 0; }
  // The element of an existing cell. Requires rank < count().
  std::string element_at(std::size_t rank, const DotSpans& visible) const;
  // These visit the existing cells: from `first` upwards, or downwards after the last `skip`.
  void each(ByteView first, const DotSpans& visible, const Visitor& visit) const;
  void each_back(std::size_t skip, const DotSpans& visible, const Visitor& visit) const;
  bool is_one_page() const { return root_.height == 0; }

  // In the order of the calls of set() since the last call.
  std::vector<Replaced> take_replaced() { return std::exchange(replaced_, {}); }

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
    explicit Node(ByteView bytes) : page(bytes) {}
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
    return 1U << (element.empty() ? 0 : 1 + static_cast<unsigned char>(element.front()) % 31);
  }

  std::string name_of(std::uint64_t page) const;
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

  void recount(Subtree& tree, const DotSpans& visible);
  std::optional<PageBuilder> single_cell_root();
  PageBuilder balanced_root(Contents contents);
  std::optional<PageBuilder> edited_page(Subtree& tree, Contents& contents);
  Contents contents_of(Subtree& tree, Replacements stored) const;
  std::vector<Subtree> store(Subtree tree);
  void store_parts(const Contents& contents, std::size_t first, std::size_t end, std::uint64_t page,
                   std::vector<Subtree>& parts);
  static PageBuilder build(const Contents& contents, std::size_t first, std::size_t end);
  Subtree describe(const Contents& contents, std::size_t first, std::size_t end) const;

  KeyRows& rows_;
  Place place_;
  mutable Subtree root_;
  mutable const KeyCell* own_ = nullptr;  // in a root that is a leaf, once it has been decoded
  std::uint64_t last_page_ = 0;
  std::uint32_t initials_ = 0;  // has bit_of() each element, and is exact for the key's own cell
  std::vector<Replaced> replaced_;
  DotSpans saved_visible_;
};

}  // namespace capstan::ap
