// The cells of one AP key (crdt/key/cells.h) in a B+ tree whose nodes are rows of a table.
//
// A delete or an expiry changes only the key's head, and the tree must count what remains without
// reading it. Each child entry therefore has a summary of the writes below it, and two tallies:
//
//     the live writes of a child are      its tally is
//     all visible                         `live`
//     all hidden                          zero
//     mixed                               `shown`, which save() has computed for the stored head
//
// A new head thus rewrites only the paths to mixed leaves. A local delete leaves none. The same
// summaries lead a sync to the changed cells and a sweep to the garbage, without an index in
// memory.
//
// The object keeps the pages that it has changed or searched, so it should live for one command.
//
// Invariants:
//   P1  The summary and `live` of an unchanged child are exact. So is `shown` if the child is
//   mixed. P2  No page is empty. A page exceeds the page size only with one cell or a few children.
//
// Source  Sen and Tarjan, "Deletion Without Rebalancing in Multiway Search Trees", 2014.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "ap/key/key_codec.h"
#include "core/storage/table.h"

namespace capstan::ap {

// The cells that exist, and the wrapping sum of the hashes of their contents.
struct CellTally {
  std::uint64_t count = 0, hash = 0;

  void add(const CellTally& other) {
    count += other.count;
    hash += other.hash;
  }
  friend bool operator==(const CellTally&, const CellTally&) = default;
};

class KeyPages final : public KeyCells {
 public:
  struct Place {
    Space space;
    std::string prefix;  // of the names of the pages; no other row may begin with it
    std::size_t page_bytes;
  };

  KeyPages(Table& table, Place place);
  // The caller stores the root with the head. `visible` comes from that head.
  void load(KeyReader& root, DotSpans visible);
  void save(KeyWriter& root, const DotSpans& visible);

  const KeyCell& get(ByteView element) const override;
  void set(ByteView element, KeyCell cell) override;
  void scan(ByteView first, const Filter& filter, const Visitor& visit) const override;
  CellSummary summary() const override { return summary_of(root_); }
  std::size_t count(const DotSpans& visible) const override;

  CellTally tally(const DotSpans& visible) const { return tally_of(root_, query_for(visible)); }
  // The number of existing cells before `element`.
  std::size_t rank(ByteView element, const DotSpans& visible) const;
  // The element of an existing cell. Requires rank < count().
  std::string element_at(std::size_t rank, const DotSpans& visible) const;

 private:
  struct Node;
  struct Child {
    std::string lower_bound = {};  // ignored in a first child
    std::uint64_t page = 0;
    CellSummary summary = {};
    CellTally live = {}, shown = {};
    mutable std::unique_ptr<Node> node = {};  // if it is loaded

    bool is_changed() const { return node && node->is_changed; }
  };
  // A leaf has no children.
  struct Node {
    CellMap cells;
    std::vector<Child> children;
    bool is_changed = false;
  };
  struct Query {
    const DotSpans& visible;
    DotSpans changed;  // the writes whose visibility differs from that at the last save()
  };

  std::string name_of(std::uint64_t page) const;
  static Node read_node(KeyReader& in);
  static void write_node(KeyWriter& out, const Node& node);
  Node& open(const Child& child) const;
  static std::size_t child_for(const Node& node, ByteView element);
  bool scan_node(const Node& node, ByteView first, const Filter& filter,
                 const Visitor& visit) const;
  static CellSummary summary_of(const Node& node);

  Query query_for(const DotSpans& visible) const;
  static std::optional<CellTally> stored_tally(const Child& child, const Query& query);
  CellTally tally_of(const Child& child, const Query& query) const;
  CellTally tally_of(const Node& node, const Query& query) const;

  void flush(Node& node, const Query& query);
  std::size_t bytes_of(const Node& node) const;
  std::vector<Child> split(Node node) const;
  void store(Child& child, const Query& query);
  void balance_root(const Query& query);

  Table& table_;
  Place place_;
  Node root_;
  std::uint64_t last_page_ = 0;
  bool has_own_cell_ = false;  // every command looks for it, and most large keys lack it
  DotSpans saved_visible_;
};

}  // namespace capstan::ap
