// What a merge tells the books of writes that were here (ap/replica/books.h).
#include <algorithm>

#include "ap/replica/replica.h"

namespace capstan::ap {

// Who wrote a delta had seen this content of ours, and replaced it. Of a slice nobody can tell.
void Replica::note_replaced(Source source, const Dot& dot) {
  if (source == Source::kDelta) books_.superseded(dot);
  if (source == Source::kEnd) books_.expired(dot);
}

// Whichever way it comes, what it says of a counter's slot tells which of the additions here a
// reset had seen, and whether a later one is counted in their place. A removal is replaced by who
// adds again.
void Replica::note_counted(Source source, const Counter& ours, const Counter& theirs,
                           const Saw& saw) {
  for (const CounterSlot& mine : ours.slots()) {
    if (source == Source::kSlice || !theirs.live()) break;
    if (!mine.live() && saw(mine.dot())) books_.superseded(mine.dot());
  }
  for (const CounterSlot& their : theirs.slots()) {
    const CounterSlot* mine = ours.find(their.actor);
    if (mine == nullptr || !mine->live() || their.begun < mine->begun) continue;
    const bool same_life = their.begun == mine->begun;
    const Sequence reset = same_life ? std::min(their.seen, mine->last) : mine->last;
    if (reset > mine->seen) {
      const Dot dot{their.actor, reset};
      if (source == Source::kEnd) {
        books_.expired(dot);
      } else {
        books_.reset(dot);
      }
    }
    const bool own = their.actor.node == options_.node;
    if (own && reset < mine->last && their.last > mine->last) {
      books_.counted(mine->dot(), their.dot());
    }
  }
}

}  // namespace capstan::ap
