// An ordered map of byte strings that also finds an entry by its rank. It is a B+ tree whose inner
// entries count the entries below them.
//
// The owner stores the root. Every other page is a row of kPageSpace. Changes stay in memory until
// save(), so a command writes each page once.
//
// Only a walk can suspend a job (core/util/sliced_task.h). Other code may read the tree meanwhile.
//
// Invariants:
//   T1  The count of an inner entry is exact, and no page except the root is empty.
//   T2  An inner root has at least two children.
//   T3  A page exceeds the page size only with one entry, or with fewer than four children.
//   T4  After save(), the rows of the tree are exactly its pages.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "core/storage/table.h"
#include "core/util/coding.h"
#include "cp/state/pages/entry_page.h"

namespace capstan::cp {

inline constexpr Space kPageSpace = Space::kTally;

// What the trees of one table share.
struct PageStore {
  Table& table;
  std::size_t page_bytes;
  std::size_t loaded_bytes = 0;  // the trees add to it, and their owner resets it
};

class PageTree {
 public:
  // Starts to load a row, and returns true if it can be read now (engine/row_loader.h).
  using LoadRow = std::function<bool(Space, ByteView)>;

  explicit PageTree(PageStore& store) : store_(store) {}

  // `root` is from save(), or empty for a new tree. No other row may begin with `row_prefix`, which
  // must outlive the next load().
  void load(ByteView row_prefix, ByteView root, std::size_t size);
  // Stores the changed pages, and appends the root to `out`.
  void save(std::string& out);
  std::size_t unsaved_bytes() const { return unsaved_bytes_; }
  // Frees the pages without changes. No walk may be in progress.
  void release_pages() { release_below(root_); }
  bool has_pages() const { return root_.is_inner; }

  std::size_t size() const { return size_; }
  // The view is valid until the next call of any function.
  std::optional<ByteView> find(ByteView name) const;
  // These change the entry that find() has just looked for.
  void put_found(ByteView name, ByteView value);
  void erase_found();

  // The number of names that are less than `name`.
  std::size_t rank(ByteView name) const;
  // Visits the entries from `name` upwards, or those before it downwards. The visitor must not
  // change the tree. A walk keeps only the pages of its first entry in memory.
  void walk_from(ByteView name, bool backwards, const Visitor& visit) const;
  // The same from the entry of this rank, which must exist.
  void walk_at(std::size_t rank, bool backwards, const Visitor& visit) const;
  // Returns true if find() would not wait for the disk.
  bool prefetch(ByteView name, const LoadRow& load) const;

 private:
  struct Node {
    // An inner entry is a lower bound and a Link. The first has an empty name.
    EntryPage page;
    std::vector<std::unique_ptr<Node>> children;  // of an inner page; null unless loaded
    std::uint64_t number = 0;                     // 0 for the root
    bool is_inner = false;
    bool has_row = false;
    bool is_changed = false;
    bool leads_to_change = false;  // in this page or below it
  };
  struct Link {
    std::uint64_t page, count;
  };
  struct Step {
    Node* node;
    std::size_t at;
  };

  static Link link_at(const Node& parent, std::size_t at);
  static void set_link(Node& parent, std::size_t at, Link link);
  static std::size_t position_for(const Node& parent, ByteView name);
  static void decode(Node& node, ByteView row);
  ByteView row_name(std::uint64_t page) const;
  std::unique_ptr<Node> read(std::uint64_t page) const;
  Node& child(Node& parent, std::size_t at) const;
  void descend(ByteView name) const;
  void walk_path(bool backwards, const Visitor& visit) const;
  bool walk_node(const Node& node, std::size_t from, bool backwards, const Visitor& visit) const;

  void touch(Node& node);
  void count_on_path(int by);
  bool is_overfull(const Node& node) const;
  void grow_root();
  void split(Node& parent, std::size_t at, std::optional<std::size_t> edited);
  bool merge(Node& parent, std::size_t left);
  void remove_child(Node& parent, std::size_t at);
  void shrink_root();
  void save_children(Node& node);
  static void release_below(Node& node);

  PageStore& store_;
  ByteView row_prefix_;
  mutable std::string row_name_;  // reused
  mutable Node root_;
  std::size_t size_ = 0;
  std::uint64_t last_page_ = 0;
  mutable std::vector<Step> path_;  // to the position of the last search
  mutable bool is_found_ = false;
  std::size_t unsaved_bytes_ = 0;
  std::vector<std::uint64_t> freed_;  // their rows still exist
  std::string encoded_;               // reused by save()
};

}  // namespace capstan::cp
