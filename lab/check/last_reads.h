// What a history says of its own end: the reads that began when every write was over.
#pragma once

#include <span>
#include <string>

#include "lab/check/convergence.h"
#include "lab/check/history.h"

namespace capstan::lab {

// Appends what each node held, as reads of a client of its own. All keys of the history are read.
void add_last_reads(History& history, std::span<const FinalState> nodes);

struct Judged {
  Verdict verdict = Verdict::kYes;
  History guilty{};  // operations that cannot all be true
  std::string why{};

  std::string evidence() const {
    std::string text = why;
    for (const Operation& op : guilty) text += "\n  " + describe(op);
    return text;
  }
};
// Do the nodes show the same in the end? Undecided where nobody has looked.
Judged judge_convergence(const History& history);
// Is each acknowledged write there in the end, or was it replaced by one that had seen it?
// Undecided where nobody has looked, or a write does not say what it replaced.
Judged judge_accounts(const History& history);

}  // namespace capstan::lab
