// What watches read in AP mode: the latest changes of this node.
//
//     write, merge ─► replica: Changes ─► disk ─► add() ─┐
//                                                        ▼
//     dropped ◄─ the oldest, above so many bytes ── [ ][ ][ ][ ] ◄─ changes(), from any revision
//
// A node keeps one version of a key, so there is no history to read. The latest changes are kept
// aside, one list for all watches, whoever watches: a client reads a key and then watches from the
// revision after that, and what happened between the two must be there. It ends with the process.
//
// A revision is one of this node alone. So a watch may begin with what is kept and with the very
// next update, but not with one that this node has not come to: whoever asks for that has it from
// another node, or from a disk that is lost, and would wait while changes pass by. It is told to
// read anew.
//
// Cost   an update: its key, its value and the one before are copied once. While nobody watches
// less
//        is kept, mostly because memory that is soon used again is warm
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>

#include "ap/replica/changes.h"
#include "ap/replica/replica.h"
#include "engine/watches.h"

namespace capstan::ap {

class RecentChanges final : public WatchHistory {
 public:
  explicit RecentChanges(const Replica& replica) : replica_(replica) {}

  // Once, after the replica has recovered: nothing is known of what came before.
  void begin();
  // Everything up to `upto` is durable, and these are what people see of it.
  void add(Changes changes, Revision upto);
  // Drops the oldest above so many bytes. Every watch must know by now what there is for it
  // (Watches::advance), or it would never hear that it has missed something.
  void trim(std::size_t bytes_max);

  Revision now() const override { return now_; }
  bool may_begin(std::uint64_t revision) const override;
  Revision begins() const override { return first_; }
  Revision kept_from() const override { return first_; }
  void changes(Revision from, Revision upto, const Visitor& visit) const override;

 private:
  struct Part {
    Changes changes;
    Revision upto;
  };

  const Replica& replica_;
  std::deque<Part> parts_;
  std::size_t bytes_ = 0;
  Revision first_{1};  // all changes from there on are in parts_
  Revision now_{1};
};

}  // namespace capstan::ap
