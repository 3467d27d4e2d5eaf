// Did clients see a store that is causally consistent and converges? What a client does comes after
// all it has done and seen; whoever reads a value comes after its write. Then:
//
//   whoever had seen a write              is not shown what it had replaced
//   of several writes at the same time    the same one wins for everybody
//
// So within a session one reads one's own writes, reads never go back, and writes come after what
// was read [Terry et al., PDIS 1994]; and of two keys nobody sees the effect without its cause.
//
// A client is a session that takes along what it has seen, to whatever node. An unknown put counts
// if somebody has read it; its client does not rely on it.
//
// cost    time and memory grow with the number of operations times the number of writing clients
// source  Bouajjani, Enea, Guerraoui and Hamza, "On Verifying Causal Consistency", POPL 2017:
//         causal convergence, by its bad patterns
#pragma once

#include <string>

#include "lab/check/history.h"

namespace capstan::lab {

// Gets and puts only; every key is absent at first. `afterwards`: gets by somebody who has seen the
// effect of all that was acknowledged. Empty: it holds. Else what does not, for people.
std::string check_causal(const History& history, const History& afterwards = {});

// Whether that check needs less than about 1 GB.
bool causal_check_fits(const History& history);

}  // namespace capstan::lab
