// What became of the writes that were accepted while members did not reach each other, put together
// from what every node has noted (ap/engine/episodes.h, ap/replica/books.h). No I/O.
//
// Nodes notice a cut within a moment of each other and count their episodes by themselves, so those
// that overlap in time are one cut. The sums add up by arithmetic: each write of the ranges is
// asked for by its number, and counts once, under the first word that any node has for it.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "core/api/reply.h"
#include "core/api/request.h"

namespace capstan::node {

struct Cut {
  Micros began = 0, ended = 0;  // `ended` 0: it goes on
  bool settled = true;          // all copies have met since
  struct Side {
    std::vector<std::string> away;
    std::vector<WriteRange> writes;
    std::uint64_t count() const;
  };
  std::map<std::string, Side> sides = {};  // by the node whose view it is

  std::uint64_t count() const;
};
// Oldest first.
std::vector<Cut> cuts_of(const std::map<std::string, EpisodesResult>& by_node);

// Who was missed in it and is not among `members`: nobody can ask them what they accepted.
std::vector<std::string> removed_since(const Cut& cut, const std::vector<std::string>& members);

// All ranges of a cut, parted into questions that one request may ask.
std::vector<FatesRequest> questions_of(const Cut& cut);

struct HealReport {
  Cut cut;
  std::array<std::uint64_t, kWriteFates> counts{};
  bool all_kept = true;                   // every node still knows all it ever noted
  std::vector<std::string> silent = {};   // members that did not answer, or not to the end
  std::vector<std::string> removed = {};  // were missed in this cut, and are no members any more

  std::uint64_t count(WriteFate fate) const { return counts[static_cast<std::size_t>(fate)]; }
  // Acknowledged, and everybody who could know has said that he does not: a promise is broken.
  bool broken() const {
    return count(WriteFate::kNowhere) > 0 && silent.empty() && removed.empty() && all_kept &&
           cut.settled;
  }
};
// Adds what the nodes have answered to one question. False: an answer does not fit it.
bool add_answers(const FatesRequest& question, const std::vector<FatesResult>& answers,
                 HealReport& report);

std::string text_of(const HealReport& report);
std::string plain_of(const HealReport& report);  // tab-separated
std::string json_of(const HealReport& report);

}  // namespace capstan::node
