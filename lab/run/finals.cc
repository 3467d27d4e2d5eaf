#include "lab/run/finals.h"

#include <iterator>
#include <memory>
#include <utility>

namespace capstan::lab {
namespace {

struct Round {
  Finals finals{};
  std::vector<std::vector<Conflict>> conflicts{};
  std::uint32_t left = 0;
  std::function<void(Finals)> done;

  // Counts one reply. A node that fails a query about its `state` has an unknown final state.
  void got(bool answered, FinalState* state = nullptr) {
    if (!answered) finals.whole = false;
    if (!answered && state != nullptr) state->told = false;
    if (--left > 0) return;
    for (std::size_t node = 0; node < conflicts.size(); ++node) {
      for (Conflict& conflict : conflicts[node]) {
        finals.nodes[node].lost_bodies[conflict.loser_id] = conflict.loser_value;
        finals.conflicts.push_back(std::move(conflict));
      }
    }
    done(std::move(finals));
  }
};

}  // namespace

void ask_finals(Nodes& nodes, RecordedClients& clients, std::function<void(Finals)> done) {
  const bool ap = nodes.mode() == Mode::kAp;
  auto round = std::make_shared<Round>();
  round->done = std::move(done);
  round->left = nodes.size() * (ap ? 4 : 1);
  round->finals.nodes.resize(nodes.size());
  round->conflicts.resize(nodes.size());
  for (std::uint32_t node = 0; node < nodes.size(); ++node) {
    FinalState& state = round->finals.nodes[node];
    state.name = node_name(node);
    clients.dump(node, true, [round, &state](std::unique_ptr<Dump> dump) {
      if (dump) state.dump = std::move(*dump);
      round->got(dump != nullptr, &state);
    });
    if (!ap) continue;
    nodes.status(node, [round, &state](Result<StatusResult> status) {
      if (status) {
        state.vector_text = status->vector_text;
        state.digest_text = status->digest_text;
      }
      round->got(status.has_value(), &state);
    });
    nodes.books(node, [round, &state](Result<BooksResult> books) {
      if (books) {
        state.survived_ids = {books->survived.begin(), books->survived.end()};
        state.lost_ids = {books->lost.begin(), books->lost.end()};
        state.superseded_ids = {books->superseded.begin(), books->superseded.end()};
        state.merged_ids = {books->merged.begin(), books->merged.end()};
      }
      round->got(books.has_value(), &state);
    });
    nodes.conflicts(node, [round, node](Result<std::vector<Conflict>> conflicts) {
      if (conflicts) round->conflicts[node] = std::move(*conflicts);
      round->got(conflicts.has_value());
    });
  }
}

}  // namespace capstan::lab
