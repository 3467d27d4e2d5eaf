// The books: what became of every write, with evidence.
//
// A write replaces what it finds; so writes form trees, and each write has exactly one fate:
//
//     survived     it is the present content of its key (a delete: the key's tombstone, also after
//                  the tombstone itself was collected)
//     expired      its key ended by itself (datatypes/expiry.h) while it was the content; noted
//     where
//                  the node that took it away did so
//     superseded   a client's write replaced it on the node where that write was made, that is, by
//                  someone who had seen it; noted there, and wherever the successor's delta finds
//                  it as present content
//     lost         neither: on every node a write that had not seen it took its place. Whoever saw
//                  that happen has put it, body and all, into the conflict log
//     merged       it was made to a type that merges, and is part of what is there now: an addition
//                  to a number, an element of a set, one of several values beside each other; or a
//                  removal of these, also after everybody has it. A write to a register is merged
//                  only if it is a delete that met another delete, or that is backdated
//
// Why they together must name every acknowledged write. Where it was accepted a write is the
// present content (its stamp exceeds all that was applied there). If it is so no longer, one of
// four things replaced it: a local write (superseded or expired, noted here); a concurrent one
// (lost, noted here); a remote one that had seen it, whose own node once either held it as present
// content and noted it as superseded, or knew it as replaced already; or a peer's state that covers
// it, and then that peer went through one of the four before. The chain ends where it was noted.
//
// What merges stands beside other writes instead of replacing them, so it can be replaced only by
// who has seen it, and the same chain holds. One thing is added: a node's next addition to a number
// takes the place of the one before in the cell, while both are in the sum. The node that added
// keeps the earlier ones by themselves (ap/replica/additions.h); they go the way of the later. A
// node whose disk has lost some of its additions, and which others brought back, may still call one
// merged that was taken away with those.
//
// How the lab settles a run: take the union of each list over all nodes (Request BooksRequest); the
// fate of an acknowledged write is the first list that names it, in the order above. A write may be
// in more than one: it can lose a race on one node after its own client replaced it on another, and
// then it is superseded, since someone who had seen it wrote the successor. One in none is a bug.
// The accounts of a node that lost its disk are lost with it.
//
// The log keeps bodies within kConflictLogBytesMax and ids of the last million beyond. Where a list
// is full its oldest go; all_kept() says so. Of deletes and additions long past only the fate they
// had then is kept.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "ap/replica/additions.h"
#include "ap/replica/cell.h"
#include "ap/replica/collected_deletes.h"
#include "ap/replica/condition_log.h"
#include "ap/replica/conflict_log.h"
#include "core/api/reply.h"
#include "core/storage/base.h"
#include "core/storage/table.h"

namespace capstan::ap {

// A set of dots at one bit each, in chunks; bounded, the oldest chunk of the largest actor goes
// first.
class DotSet {
 public:
  static constexpr std::uint64_t kChunkDots = 4096;
  static constexpr std::size_t kChunksMax = 4096;

  DotSet() = default;
  DotSet(const DotSet&) = delete;  // recent_ points into chunks_

  void insert(const Dot& dot);
  bool contains(const Dot& dot) const;
  void for_each(const std::function<void(const Dot&)>& visit) const;
  bool full() const { return chunks_.size() >= kChunksMax; }

 private:
  friend class Books;
  struct Chunk {
    std::array<std::uint8_t, kChunkDots / 8> bits = {};
    bool changed = false;  // since it was saved
  };
  using ChunkId = std::pair<Actor, std::uint64_t>;
  std::map<ChunkId, Chunk> chunks_;
  std::array<std::pair<ChunkId, Chunk*>, 256> recent_{};  // a cache, by chunk number
  std::vector<ChunkId> gone_;                             // since it was saved
};

// An addition to a remove-wins set was concurrent with a removal. Both get the winner's time.
Loss lost_addition(const std::string& key, const Dot& addition, const LwwTag& winner);

class Books {
 public:
  explicit Books(Table& table) : table_(table) {}

  // Reads back what the base holds; before the log is replayed.
  void load();
  // Puts what is only in memory into the table, to go with a checkpoint.
  void save();

  // Where the write of what stands under `key` now does: a register survives; but a value beside
  // others is a row of its own (datatypes/data_registers.h), and these merge.
  static WriteFate of_content(ByteView key);
  // The sequence in the conflict log's ID of a row that has no write ID of its own.
  static Sequence sequence_of_row(ByteView row);

  // `loser` and `winner` were concurrent and met here. The same loser counts once.
  void lost(const std::string& key, const Cell& loser, const Cell& winner,
            std::int64_t expires_ms = 0);
  void addition_lost(const std::string& key, const Dot& addition, const LwwTag& winner) {
    log_.add(lost_addition(key, addition, winner));
  }
  // The value of `winner` lacks this increment, or may lack it.
  void increment_lost(const std::string& key, const Dot& dot, std::string amount,
                      const Cell& winner);
  // The write is in the store of another keyspace. It is lost, whatever deletes it there. Returns
  // false if that is already recorded.
  bool misrouted(const Loss& loss);
  // Whether a checkpoint has stored all these entries.
  bool has_stored_misrouted(const Base& base) const {
    return log_.is_stored(base, last_misrouted_);
  }
  // A write that had seen `dot` replaced it as present content.
  void superseded(const Dot& dot) { superseded_.insert(dot); }
  // Its key came to its end.
  void expired(const Dot& dot) {
    expired_.insert(dot);
    additions_settled_ = false;
  }
  // An addition of this node's is in the sum, and no more in its cell since `next` is.
  void counted(const Dot& dot, const Dot& next);
  // A reset had seen this addition, and so all before it.
  void reset(const Dot& dot) {
    superseded_.insert(dot);
    additions_settled_ = false;
  }
  // It was made to what merges, and leaves its cell while it still holds.
  void merged(const Dot& dot) { merged_.insert(dot); }
  // The tombstone of `key` is stable and leaves its cell.
  void collected(const std::string& key, const LwwTag& tag);
  // A delete of the whole key has covered this tombstone, which then lost to a concurrent write.
  void outlived(const Dot& tombstone) { old_deletes_.insert(tombstone); }
  // `latest` is among the hidden registers of a key that have left their cells.
  void hidden_collected(const std::string& name, const LwwTag& latest);
  // `key` has content again: forgets its collected delete and returns it. What comes may be a later
  // write that had not seen the delete; only one that had seen it supersedes it.
  std::optional<LwwTag> revived(const std::string& key) { return deletes_.remove(key); }
  CollectedDeletes& deletes() { return deletes_; }
  const CollectedDeletes& deletes() const { return deletes_; }

  ConflictLog& log() { return log_; }
  const ConflictLog& log() const { return log_; }
  ConditionLog& conditions() { return conditions_; }
  const ConditionLog& conditions() const { return conditions_; }
  void for_each_lost(const std::function<void(const Dot&)>& visit) const;
  void for_each_expired(const std::function<void(const Dot&)>& visit) const;
  void for_each_superseded(const std::function<void(const Dot&)>& visit) const;
  void for_each_collected(const std::function<void(const Dot&)>& visit) const;
  void for_each_merged(const std::function<void(const Dot&)>& visit) const;

  // Gives to additions the fate of those they went with. Before anything is read of them.
  //   cost  nothing, unless a number was reset or ended since; then a pass over all additions kept
  void settle_additions();
  // Of a write that no cell holds and for_each_collected() does not name.
  WriteFate fate(const Dot& dot) const;
  // False: of the oldest writes some may have been forgotten.
  bool all_kept() const;

 private:
  // Dots that go with each checkpoint, as far as they are new.
  class SavedDots {
   public:
    explicit SavedDots(ByteView prefix) : prefix_(prefix) {}
    void insert(const Dot& dot) { dots_.insert(dot); }
    const DotSet& dots() const { return dots_; }
    void load(const Table& table);
    void save(Table& table);

   private:
    const ByteView prefix_;  // of its names in Space::kMeta
    DotSet dots_;
  };

  void add_delete(const std::string& name, const LwwTag& tag);

  Table& table_;
  ConflictLog log_{table_};
  ConditionLog conditions_;
  SavedDots superseded_{"ap.s"}, expired_{"ap.x"}, merged_{"ap.u"};
  SavedDots old_deletes_{"ap.d"};  // that have left deletes_ for want of space
  SavedDots misrouted_{"ap.v"};
  std::uint64_t last_misrouted_ = 0;  // the number of its entry, since the start
  Additions additions_;
  bool additions_settled_ = false;
  CollectedDeletes deletes_{table_};
};

}  // namespace capstan::ap
