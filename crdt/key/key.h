// The rules of one AP key, which is a head (crdt/key/head.h) and a cell for each element
// (crdt/key/cell.h). They read no clock and no table. The caller supplies the time, the dots and
// the version vectors.
//
//     a: HSET s user ann; EXPIRE s 10 ──► EXPIRE s 3600 ──────────────────────┐
//     b:                 has both     ──► the 10 s pass: expiry; HSET s seen 1 ┴──► user, seen
//
// Laws:
//   1  A merge is a join. Replicas with equal version vectors have equal contents.
//   2  A command is one dot. An expiry, a delete or a replacement changes only the head and the
//      key's own cell.
//   3  settle(), free_values() and collect() change no read, and win over no client's write. A
//      replica that has freed a value gets it back in one way: it fetches the whole key.
//   4  Reads and commands see the same key, which is the one that settle() leaves.
//   5  Only KeyCommand::remove() and KeyCommand::clear() delete.
//   6  If every write had a TTL, the key ends up empty. A merge reports each value that an expiry
//      takes from a renewed key.
//
// tests/crdt/key checks them in every interleaving of small histories, and in long random ones.
//
// Source  Almeida, Shoker & Baquero, "Delta State Replicated Data Types", arXiv:1603.01529, 2016.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "crdt/key/cells.h"
#include "crdt/key/head.h"
#include "crdt/key/losses.h"

namespace capstan {

// No element precedes this one.
inline constexpr std::string_view kFirstElement{"\0", 1};

// A large state travels and merges in parts. They have the same head and adjacent ranges of
// elements, and the last part has only the key's own cell.
struct KeyPart {
  std::string first, end;   // the range is [first, end), and an empty end is no bound
  KeyRegister string = {};  // of the last part, without its value; it decides between the TTLs

  friend bool operator==(const KeyPart&, const KeyPart&) = default;
};

// The replicated part of a key, or a delta of it. A delta has the whole head, so a head never
// arrives after its elements.
struct KeyState {
  KeyHead head;
  CellMap cells;
  bool is_whole = true;
  std::optional<KeyPart> part = {};

  bool is_first_part() const { return part && part->first == kFirstElement; }
  bool continues() const { return part && part->first != kOwnCell; }
  const KeyRegister& string() const { return continues() ? part->string : cells.get(kOwnCell).reg; }
  bool covers(std::string_view element) const {
    return !part || (element >= part->first && (part->end.empty() || element < part->end));
  }
  // Visits at least those `others` in the range of this state that the filter accepts.
  void scan_range(const KeyCells& others, const KeyCells::Filter& filter,
                  const KeyCells::Visitor& visit) const;
  friend bool operator==(const KeyState&, const KeyState&) = default;
};

KeyState whole_key(const KeyHead& head, const KeyCells& cells);
// The cells that a replica with `vector` lacks. It must have every write that this one has
// collected.
KeyState key_delta(const KeyHead& head, const KeyCells& cells, const VersionVector& vector);

// The same for a replica that lacks only changes of the head and of these elements. The object
// refers to the key, so a sender encodes it without a copy.
class KeyChanges {
 public:
  // It sorts the elements.
  KeyChanges(const KeyHead& head, const KeyCells& cells, const VersionVector& vector,
             std::span<std::string> elements)
      : head_(head), cells_(cells), vector_(vector), elements_(elements) {
    if (elements.size() > 1) std::ranges::sort(elements);
  }

  const KeyHead& head() const { return head_; }
  // Calls visit(element, cell, whether the receiver needs its value) in ascending order.
  void each(const auto& visit) const {
    const auto visit_stored = [&](std::string_view element) {
      const KeyCell& cell = cells_.get(element);
      if (!cell.empty()) visit(element, cell, !vector_.covers(cell.reg.tag.dot));
    };
    std::string_view last = kOwnCell;
    visit_stored(last);
    for (const std::string& element : elements_) {
      if (element != last) visit_stored(last = element);
    }
  }

 private:
  const KeyHead& head_;
  const KeyCells& cells_;
  const VersionVector& vector_;
  std::span<const std::string> elements_;
};

// Reads key_delta() or whole_key(), in parts if it exceeds `bytes`. Background work may change the
// key between two parts.
struct KeyCursor {
  bool is_whole = false;
  std::optional<std::string> next = {};  // set between two parts
  KeyHead first_head = {};

  KeyState read(const KeyHead& head, const KeyCells& cells, const VersionVector& vector,
                std::size_t bytes);
};

// The part of a key that is not replicated.
struct KeyUpkeep {
  // The newest writes of a busy key are never stable, so collect() waits for an earlier state.
  struct Snapshot {
    VersionVector seen, cleared;
    VersionVector hidden;  // these writes have been hidden ever since

    friend bool operator==(const Snapshot&, const Snapshot&) = default;
  };

  VersionVector freed;  // covers every register that has lost its value
  std::optional<Snapshot> snapshot;
  // What the states that have yet to be merged need: the totals at these edges, and these values.
  std::vector<Dot> reserved = {};
  DotSpans reserved_values = {};

  bool has_reservation() const { return !reserved.empty() || !reserved_values.empty(); }
  friend bool operator==(const KeyUpkeep&, const KeyUpkeep&) = default;
};

struct KeyArrival {
  const KeyState& state;
  const VersionVector& they_saw;
  const VersionVector& we_saw;      // covers the vector that a delta was made for
  const KeyHead* before = nullptr;  // our head before the first part, if that has been merged
};

// False: accepts_state() is true for every state.
bool has_dropped_parts(const KeyHead& head, const KeyUpkeep& upkeep);
// False: the delta needs a value or a total that this replica has dropped, and the caller must
// fetch the whole key. A whole key is never refused.
bool accepts_state(const KeyHead& head, const KeyUpkeep& upkeep, const KeyArrival& arrival,
                   KeyClock clock);

// The key as a client sees it. The view is valid until the key changes.
class KeyView {
 public:
  KeyView(const KeyHead& head, const KeyCells& cells, KeyClock clock);
  // Ignores an expiry that is due.
  KeyView(const KeyHead& head, const KeyCells& cells) : cells_(cells) { read_head(head); }

  bool exists() const { return cells_.count(visible_) > 0; }
  CellContents read(std::string_view element) const { return cells_.get(element).read(visible_); }
  const DotSpans& visible() const { return visible_; }
  std::int64_t deadline() const { return deadline_; }
  std::int64_t lease() const { return lease_; }

 private:
  void read_head(const KeyHead& head);

  const KeyCells& cells_;
  DotSpans visible_;
  std::int64_t deadline_ = KeyTtl::kNoDeadline, lease_ = 0;
};

// Changes a key whose parts the caller owns.
class ReplicatedKey {
 public:
  using Arrival = KeyArrival;
  struct Receipt {
    bool wrote = false;  // an expiry has taken the dot
    std::vector<KeyLoss> losses;
    std::optional<DotSpans> visible = {};  // after the last part, if that will write an expiry
  };
  // A pass over the cells, in steps. Any other change may happen between two steps.
  struct Sweep {
    std::size_t cells_per_step = std::numeric_limits<std::size_t>::max();
    std::optional<std::string> next = {};  // set if the pass needs another step
  };

  ReplicatedKey(KeyHead& head, KeyCells& cells, KeyUpkeep& upkeep)
      : head_(head), cells_(cells), upkeep_(upkeep) {}

  // Writes the expiry that is due, and decides unverified ones. Returns whether it has used `dot`.
  bool settle(const Dot& dot, KeyClock clock);
  // Expires the key at once, whatever its TTL is. Call it directly after settle().
  void evict(const Dot& dot, KeyClock clock);
  // A reservation keeps a state acceptable until release(), whatever expires or is freed meanwhile.
  // As accepts_state(), and reserves the totals of the elements.
  bool reserve_totals(const Arrival& arrival);
  // For an accepted state. Both functions return whether they have changed the reservation.
  bool reserve_values(const Arrival& arrival);
  bool release();
  // Joins an accepted state, and expires what each side held at a deadline that has passed. The
  // parts of a state need one clock, and nothing may read or change the key between them. They then
  // have the result and the losses of one merge, and the last part writes the expiry.
  Receipt merge(const Arrival& arrival, const Dot& dot, KeyClock clock);
  // Joins an accepted state, and expires nothing.
  std::vector<KeyLoss> join(const Arrival& arrival);
  // Merges a state if it is accepted.
  std::optional<Receipt> receive(const Arrival& arrival, const Dot& dot, KeyClock clock) {
    if (!accepts_state(head_, upkeep_, arrival, clock)) return std::nullopt;
    return merge(arrival, dot, clock);
  }

  // These set a key of an initial snapshot, all of which is the first write of one actor.
  void seed(const LwwTag& tag, std::string_view element, std::optional<std::string> value);
  void seed_deadline(const Dot& dot, std::int64_t deadline);

  // These set a key that an older format has stored.
  void load_head(KeyHead head, VersionVector freed);
  void load_cell(std::string_view element, KeyCell cell) { cells_.set(element, std::move(cell)); }
  // A write that changes nothing, and makes each replica that lacks it fetch the whole key.
  void publish_conversion(const Dot& dot);

  // Frees the values of hidden writes, unless they are reserved.
  void free_values(Sweep& sweep);
  // Removes stable garbage. A write is stable if every member has it and nothing concurrent can
  // still arrive. A stable expiry first becomes a delete. Returns whether that needs a write,
  // which takes `dot`. With a null dot, the write is left to another replica.
  //
  // `received` covers every command that the key has merged. A write beyond it has been restored
  // without its command (KeyHead::include()), and may never become stable. Its slot and its actor
  // stay until then, and the other garbage does not wait for it.
  bool collect(const VersionVector& received, const VersionVector& stable, const Dot& dot,
               Sweep& sweep);

 private:
  friend class KeyCommand;

  void narrow_snapshot();
  std::vector<Dot> edges() const;
  const KeyHead& head_before(const Arrival& arrival) const;
  void join_cells(const Arrival& arrival, const KeyHead& result, KeyLosses& losses);
  void join_successor(const Arrival& arrival);
  void finish_join(KeyCell& cell, const KeyHead& theirs, const KeyHead& result);

  KeyHead& head_;
  KeyCells& cells_;
  KeyUpkeep& upkeep_;
};

// The changes of one command. Create it directly after settle(), and only if the command writes.
class KeyCommand {
 public:
  KeyCommand(ReplicatedKey key, const LwwTag& tag);

  // This must come first. It also removes what has expired, so it wins over a renewal.
  void clear();

  // A string keeps its TTL, as with APPEND. A SET is clear() and then put().
  void put(std::string_view element, std::string value);
  void add(std::string_view element, const Amount& by, CounterKind kind = CounterKind::kInteger);
  void remove(std::string_view element);

  // These repair the writes of a wrong clock, an old copy or a corrupted disk. The first replaces
  // only the register, whatever its timestamp. The second changes only one slot. The third repeats
  // a delete that has seen only `writes`.
  void restamp(std::string_view element, std::optional<std::string> value);
  void join_slot(std::string_view element, const KeySlot& slot);
  void delete_writes(const VersionVector& writes);

  // This must come last.
  void renew(std::int64_t deadline, std::int64_t lease = 0);

  void mark(KeyMark mark) { head_.record_mark(tag_.dot, mark); }

  // Before the command, and it has not been cleared since.
  bool key_existed() const { return existed_; }
  // For a replica that lacks only this command. It is valid until the key changes.
  KeyChanges changes() { return {head_, cells_, before_, elements_}; }
  // The string that put() has overwritten although its expiry is unverified. The caller must log
  // it.
  const std::optional<KeyLoss>& loss() const { return loss_; }

 private:
  void write(std::string_view element, KeyRegister&& reg);

  ReplicatedKey key_;
  KeyHead& head_;
  KeyCells& cells_;
  LwwTag tag_;
  VersionVector before_;
  bool existed_;
  std::vector<std::string> elements_;  // that it has written
  std::optional<KeyLoss> loss_;
};

}  // namespace capstan
