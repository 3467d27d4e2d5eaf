#include "lab/run/replica_reader.h"

#include <memory>
#include <utility>

#include "lab/run/typed_commands.h"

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

void ReplicaReader::dump(std::uint32_t node, bool local,
                         std::function<void(std::unique_ptr<Dump>)> done) {
  if (!is_plain(type_)) return dump_by_commands(node, local, std::move(done));
  RangeRequest request;
  request.range = {std::string(1, '\0'), std::string(1, '\0')};  // every key
  request.serializable = local;
  auto receive = [type = type_, done = std::move(done)](ClientReply reply) {
    if (!reply.acknowledged()) return done(nullptr);
    auto dump = std::make_unique<Dump>();
    for (KeyValue& kv : reply.kvs) {
      dump->emplace_hint(dump->end(), std::move(kv.key),
                         Stored{recorded_value(type, std::move(kv.value)), kv.mod_revision.value});
    }
    done(std::move(dump));
  };
  ask_(node, std::move(request), kSecond, std::move(receive));
}

void ReplicaReader::dump_by_commands(std::uint32_t node, bool local,
                                     std::function<void(std::unique_ptr<Dump>)> done) {
  TxnRequest txn;
  txn.in_order = true;
  if (local) {  // a serializable read makes the whole transaction local
    RangeRequest own;
    own.range.key = "k";
    own.serializable = own.count_only = true;
    txn.success.push_back({std::move(own)});
  }
  for (const std::string& key : keys_)
    txn.success.emplace_back().op = DataRequest{read_command(type_, key)};
  auto receive = [keys = keys_, type = type_, done = std::move(done)](const ClientReply& reply) {
    if (!reply.acknowledged() || reply.data.size() != keys.size()) return done(nullptr);
    auto dump = std::make_unique<Dump>();
    for (std::size_t i = 0; const std::string& key : keys) {
      if (auto content = content_of(type, reply.data[i++]))
        dump->emplace_hint(dump->end(), key, Stored{*std::move(content)});
    }
    done(std::move(dump));
  };
  ask_(node, std::move(txn), kSecond, std::move(receive));
}

void ReplicaReader::finals(std::function<void(Finals)> done) {
  const bool ap = nodes_.mode() == Mode::kAp;
  auto round = std::make_shared<Round>();
  round->done = std::move(done);
  round->left = nodes_.size() * (ap ? 4 : 1);
  round->finals.nodes.resize(nodes_.size());
  round->conflicts.resize(nodes_.size());
  for (std::uint32_t node = 0; node < nodes_.size(); ++node) {
    FinalState& state = round->finals.nodes[node];
    state.name = node_name(node);
    dump(node, true, [round, &state](std::unique_ptr<Dump> read) {
      if (read) state.dump = std::move(*read);
      round->got(read != nullptr, &state);
    });
    if (!ap) continue;
    nodes_.status(node, [round, &state](Result<StatusResult> status) {
      if (status) {
        state.vector_text = status->vector_text;
        state.digest_text = status->digest_text;
      }
      round->got(status.has_value(), &state);
    });
    nodes_.books(node, [round, &state](Result<BooksResult> books) {
      if (books) {
        state.survived_ids = {books->survived.begin(), books->survived.end()};
        state.lost_ids = {books->lost.begin(), books->lost.end()};
        state.superseded_ids = {books->superseded.begin(), books->superseded.end()};
        state.merged_ids = {books->merged.begin(), books->merged.end()};
      }
      round->got(books.has_value(), &state);
    });
    nodes_.conflicts(node, [round, node](Result<std::vector<Conflict>> conflicts) {
      if (conflicts) round->conflicts[node] = std::move(*conflicts);
      round->got(conflicts.has_value());
    });
  }
}

}  // namespace capstan::lab
