// Does one order, that of the revisions, explain a recorded history of all keys? In CP mode every
// answer has a revision: a write the one it made, a read the one it was read at. Then it must hold
// that
//
//   who began after another's answer has no lower revision, and a write a higher one
//   no two writes made the same
//   a read at revision r sees the last write of its key up to r
//
// That is more than to be linearizable key by key, since it holds for all keys together, and it is
// cheap to judge: nothing has to be searched for. An unknown write counts if somebody has read it.
//
// cost    O(n log n)
// source  Herlihy & Wing, TOPLAS 1990, section 3.1: the order is given, so it is only looked at
#pragma once

#include <string>

#include "lab/check/history.h"

namespace capstan::lab {

struct RevisionsResult {
  std::string why{};             // for people; empty: it holds
  History guilty{};              // the two or three operations that cannot all be true
  std::uint64_t operations = 0;  // judged
};

RevisionsResult check_revisions(const History& history);

}  // namespace capstan::lab
