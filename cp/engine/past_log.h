// Where the entries of the log lie on disk and of which terms they are, further back than Raft's
// window: whoever misses more than the window holds is sent the log from disk, not the whole state.
//
// On disk the log also has entries that never were committed, and others took their place. The
// terms tell them apart: an index and its term name one entry for ever. [Raft §5.3]
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

#include "cp/raft/message.h"

namespace capstan::cp {

class PastLog {
 public:
  // Nothing is known before `base`, and nothing was written behind it.
  // Only the terms are known of earlier entries, if `terms` has the first entry of each.
  void reset(EntryId base, const std::vector<EntryId>& terms = {});
  // A group of the log, in the order of writing: where it lies, and its last entry.
  void written(Index last, std::uint64_t position, std::size_t bytes);
  // What was applied here, each entry once and in order.
  void applied(EntryId entry);

  // The term of an applied entry; nullopt: from before what is known.
  std::optional<Term> term_at(Index index) const;
  // The last applied entry up to `from` that is of `term` or an older one; nullopt: as above.
  std::optional<EntryId> last_not_after(Term term, Index from) const;
  // The first known entry of each of the newest terms, up to `last`.
  std::vector<EntryId> terms_up_to(Index last) const;
  // No entry behind `index` lies before that group, which need not be there any more.
  std::optional<std::uint64_t> position_behind(Index index) const;
  // position_behind() keeps its answer for `index` and later ones, however much is written.
  void keep_positions(std::optional<Index> index) { kept_ = index; }
  // How much was written behind `index`, since this process began; about.
  std::uint64_t bytes_behind(Index index) const;

 private:
  struct Mark {
    Index before;  // the highest index in any group before it
    std::uint64_t position;
    std::uint64_t written;  // bytes, before it
  };
  std::deque<EntryId> terms_;  // the first known entry of each
  Index applied_;
  std::deque<Mark> marks_;  // one for every so many bytes
  Index highest_;
  std::optional<Index> kept_;
  std::size_t bytes_ = 0;  // since the last mark
  std::uint64_t written_ = 0;
};

}  // namespace capstan::cp
