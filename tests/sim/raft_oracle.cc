#include "tests/sim/raft_oracle.h"

#include <algorithm>

#include "core/util/hash.h"
#include "cp/engine/records.h"

namespace capstan::sim {

namespace {

std::uint64_t hash_of(const cp::Entry& entry) {
  return xxh3(entry.data ? ByteView(*entry.data) : ByteView(),
              static_cast<std::uint64_t>(entry.kind));
}

std::string text_of(Term term, Index index) {
  return "term " + std::to_string(term.value) + " index " + std::to_string(index.value);
}

// Counted anew here, not by cp/raft/quorum.h.
template <class Holds>
bool decide(const cp::Config& config, const Holds& holds) {
  const auto most = [&holds](const std::vector<MemberId>& voters) {
    return voters.empty() ||
           2 * static_cast<std::size_t>(std::ranges::count_if(voters, holds)) > voters.size();
  };
  return most(config.voters) && most(config.outgoing);
}

}  // namespace

cp::Engine* RaftOracle::engine_of(int node) {
  node::Machine* machine = nodes_.at(node).machine();
  return machine ? machine->cp_engine() : nullptr;
}

void RaftOracle::fail(const char* oracle, int node, const std::string& what) {
  world_.fail(oracle, nodes_.at(node).name() + ": " + what);
}

// By its own word or another's, who may know first: one that joins is sent the state before the
// configuration that names it. To its end: one that was removed forgets it with the last that did.
bool RaftOracle::is_witness(int node) {
  const MemberId id = nodes_.at(node).id();
  if (witnesses_.contains(id)) return true;
  for (std::size_t other = 0; other < nodes_.size(); ++other) {
    const cp::Engine* engine = engine_of(static_cast<int>(other));
    if (engine != nullptr && engine->raft().is_witness(id)) witnesses_.insert(id);
  }
  if (engine_of(node)->is_witness()) witnesses_.insert(id);
  return witnesses_.contains(id);
}

bool RaftOracle::has_no_commands(int node, const cp::Entry& entry) {
  const bool witness = is_witness(node) && entry.kind == cp::EntryKind::kCommands;
  if (witness && entry.data) fail("a witness holds nothing", node, "was sent commands");
  return witness;
}

void RaftOracle::started(int node) {
  cp::Engine* engine = engine_of(node);
  Seen& seen = seen_[static_cast<std::size_t>(node)];
  seen = {};
  seen.life = nodes_.at(node).life();
  seen.commit = engine->raft().commit();
  seen.applied = engine->applied();
  seen.term_on_disk = engine->raft().term();
  const cp::RaftLog& log = engine->raft().log();
  // A restored cluster continues the log of its backup.
  const cp::EntryId base = log.base();
  if (committed_.size() == 1) committed_.resize(base.index.value + 1, {base.term, 0, {}});
  for (Index i = log.first(); i <= log.last_index(); i = next(i)) seen.on_disk[i] = log.at(i).term;
  engine->on_apply([this, node](const cp::Entry& entry) { take(node, entry, "applied"); });
}

void RaftOracle::synced(int node, const Record& record) {
  Seen& seen = seen_[static_cast<std::size_t>(node)];
  if (record.type == RecordType::kHardState) {
    const cp::HardState hard = *cp::decode_hard_state(record.head);
    seen.term_on_disk = hard.term;
    if (!hard.vote) return;
    const auto [known, first] = votes_.emplace(std::pair{hard.life, hard.term}, hard.vote);
    if (!first && known->second != hard.vote) {
      fail("one vote a term", node, "voted twice in term " + std::to_string(hard.term.value));
    }
  } else if (record.type == RecordType::kEntry) {
    const cp::EntryId entry = *cp::decode_entry_id(record.head);
    seen.on_disk.erase(seen.on_disk.lower_bound(entry.index), seen.on_disk.end());
    seen.on_disk.emplace(entry.index, entry.term);
    if (entry.term > seen.term_on_disk) {
      fail("terms are on disk", node,
           "would come back without term " + std::to_string(entry.term.value));
    }
  }
}

void RaftOracle::check_disk(int node, const cp::Raft& raft, const Seen& before) {
  const cp::RaftLog& log = raft.log();
  if (log.stable() == log.base().index) return;
  const auto found = before.on_disk.find(log.stable());
  if (found == before.on_disk.end() || found->second != log.term_at(log.stable())) {
    fail("durable is on disk", node,
         "calls durable what its disk does not hold, at index " +
             std::to_string(log.stable().value));
  }
}

// An entry that this node holds for committed: the first to say so fixes it for everybody.
void RaftOracle::take(int node, const cp::Entry& entry, const char* how) {
  const std::uint64_t index = entry.index.value;
  if (index > committed_.size()) {
    return fail("state machine safety", node,
                std::string(how) + " " + text_of(entry.term, entry.index) + " past a gap");
  }
  Fact fact{entry.term, hash_of(entry), engine_of(node)->raft().term()};
  if (index == committed_.size()) {
    committed_.push_back(fact);
    world_.note(Kind::kCommit, static_cast<std::uint64_t>(node), index, entry.term.value);
    return;
  }
  const Fact& known = committed_[index];
  if (has_no_commands(node, entry)) fact.bytes = known.bytes;
  if (known.term != fact.term || known.bytes != fact.bytes) {
    fail("committed never changes", node,
         std::string(how) + " " + text_of(entry.term, entry.index) + ", but committed was " +
             text_of(known.term, entry.index));
  }
}

void RaftOracle::check_leader(int node, const cp::Raft& raft, Seen& before) {
  const bool same_term = before.leader && before.term == raft.term();
  if (same_term && raft.log().last_index() < before.last) {
    fail("leader append-only", node, "lost entries of its own log as a leader");
  }
  if (same_term) return;
  const std::uint64_t life = nodes_.at(node).life();
  const auto [known, first] = leaders_.emplace(raft.term(), std::pair{node, life});
  if (!first && known->second != std::pair{node, life}) {
    return fail("one leader a term", node,
                "leads term " + std::to_string(raft.term().value) + ", as does " +
                    nodes_.at(known->second.first).name());
  }
  world_.note(Kind::kRole, static_cast<std::uint64_t>(node), raft.term().value, 0, "leader");
  counters_.add("elected");
  for (std::uint64_t i = raft.log().base().index.value; i < committed_.size(); ++i) {
    // A leader of an older term may still be elected, by votes that were long under way: only the
    // leaders of later terms must have it. [Raft §5.4.3]
    if (i == 0 || committed_[i].committed_by >= raft.term()) continue;
    if (raft.log().term_at({i}) != committed_[i].term) {
      return fail("leader completeness", node,
                  "leads term " + std::to_string(raft.term().value) + " without committed " +
                      text_of(committed_[i].term, {i}));
    }
  }
}

void RaftOracle::check_commit(int node, const cp::Raft& raft, const Seen& before) {
  if (raft.commit() < before.commit) return fail("commit never falls", node, "commit fell");
  if (raft.commit() > raft.log().last_index()) {
    return fail("commit within the log", node, "commit is past the last entry");
  }
  const Index from = std::max(before.commit, raft.log().base().index);
  for (Index i = next(from); i <= raft.commit(); i = next(i))
    take(node, raft.log().at(i), "committed");
}

// Counted anew here, from the disks. A member that is down may hold it; one that is not in normal
// standing has lost what it once held. Which of two configurations counted when it was committed,
// that of the turn's beginning or of its end, does not show any more.
void RaftOracle::check_majority(int node, const cp::Raft& raft, const Seen& before) {
  if (!raft.is_leader() || !before.leader || raft.commit() <= before.commit) return;
  const cp::EntryId last{*raft.log().term_at(raft.commit()), raft.commit()};
  const auto holds = [&](MemberId member) {
    for (const auto& other : nodes_) {
      if (other->id() != member) continue;
      if (!other->running() || model_.is_rolled_back(other->number())) return true;
      const cp::Raft& theirs = other->machine()->cp_engine()->raft();
      if (theirs.standing() != cp::Standing::kNormal || theirs.commit() >= last.index) return true;
      return theirs.log().stable() >= last.index && theirs.log().term_at(last.index) == last.term;
    }
    return true;  // its machine stands for somebody else now
  };
  for (const cp::Config& config : {before.config, raft.config()}) {
    if (decide(config, holds)) return check_for_good(node, config, last);
  }
  fail("committed by a majority", node,
       "committed " + text_of(last.term, last.index) + ", which no majority of each half holds");
}

// Copies alone are not enough: an entry of an older term may lie with a majority, and somebody with
// a later one in its place still wins those who hold it. [Raft §5.4.2, figure 8]
void RaftOracle::check_for_good(int node, const cp::Config& config, cp::EntryId last) {
  std::map<MemberId, const cp::Raft*> voters;
  for (const auto& other : nodes_) {
    const cp::Engine* engine = engine_of(other->number());
    if (engine == nullptr || engine->raft().standing() != cp::Standing::kNormal) continue;
    if (model_.is_rolled_back(other->number())) continue;  // it will learn that before it votes
    voters.emplace(other->id(), &engine->raft());
  }
  for (const auto& [candidate, theirs] : voters) {
    if (theirs->commit() >= last.index || theirs->log().holds(last)) continue;
    if (theirs->is_witness(candidate)) continue;  // never leads
    const auto gives = [&, c = candidate, ours = theirs->log().last()](MemberId member) {
      const auto voter = voters.find(member);
      if (member == c) return true;
      if (voter == voters.end()) return false;
      const cp::RaftLog& log = voter->second->log();
      return ours >= cp::EntryId{log.term_at(log.stable()).value_or(Term{}), log.stable()};
    };
    if (!decide(config, gives)) continue;
    return fail(
        "committed for good", node,
        "committed " + text_of(last.term, last.index) + ", and one that lacks it could lead");
  }
}

// Whoever is in it: one that joins does not know who there was before it.
void RaftOracle::check_config(int node, const cp::Engine& engine) {
  const cp::Config& config = engine.raft().config_at(engine.applied());
  for (MemberId member : config.joint() ? config.learners : config.everyone()) {
    if (config.was_removed(member))
      return fail("who is removed is gone", node, "counts one that was");
  }
  if (!config.is_member(engine.raft().self())) return;
  const auto [known, first] = configs_.emplace(engine.applied(), config);
  if (!first && known->second != config) {
    fail("same index, same configuration", node,
         "differs from another at applied index " + std::to_string(engine.applied().value));
  }
}

void RaftOracle::check_state(int node, const cp::Engine& engine, const Seen& before) {
  if (engine.applied() > engine.raft().commit()) {
    return fail("applied within commit", node, "applied is past commit");
  }
  if (engine.checkpointed() > engine.raft().log().stable()) {
    return fail("checkpoint within the own log", node,
                "checkpoint at " + std::to_string(engine.checkpointed().value) +
                    ", log durable to " + std::to_string(engine.raft().log().stable().value));
  }
  if (engine.applied() == before.applied) return;
  if (engine.applied() < before.applied) return fail("applied never falls", node, "applied fell");
  if (is_witness(node)) {
    if (engine.revision() != Revision{1}) fail("a witness holds nothing", node, "holds a key");
    return;
  }
  const auto [known, first] = digests_.emplace(engine.applied(), engine.state_digest());
  if (!first && known->second != engine.state_digest()) {
    fail("same index, same state", node,
         "differs from another at applied index " + std::to_string(engine.applied().value));
  }
}

void RaftOracle::turned(int node) {
  const cp::Engine* engine = engine_of(node);
  if (engine == nullptr || world_.failed()) return;
  Seen& before = seen_[static_cast<std::size_t>(node)];
  const cp::Raft& raft = engine->raft();
  if (raft.is_leader()) check_leader(node, raft, before);
  check_commit(node, raft, before);
  check_majority(node, raft, before);
  check_disk(node, raft, before);
  check_config(node, *engine);
  check_state(node, *engine, before);
  before.commit = raft.commit();
  before.last = raft.log().last_index();
  before.applied = engine->applied();
  before.term = raft.term();
  before.leader = raft.is_leader();
  before.config = raft.config();
}

void RaftOracle::compare_logs() {
  for (int a = 0; a < static_cast<int>(nodes_.size()); ++a) {
    for (int b = 0; b < a; ++b) {
      const cp::Engine* x = engine_of(a);
      const cp::Engine* y = engine_of(b);
      if (x == nullptr || y == nullptr) continue;
      const cp::RaftLog& left = x->raft().log();
      const cp::RaftLog& right = y->raft().log();
      bool matched = false;
      const std::uint64_t low = std::max(left.first(), right.first()).value;
      for (std::uint64_t i = std::min(left.last_index(), right.last_index()).value; i >= low; --i) {
        const bool same_term = left.at({i}).term == right.at({i}).term;
        matched = matched || same_term;
        const bool comparable =
            !has_no_commands(a, left.at({i})) && !has_no_commands(b, right.at({i}));
        const bool differ = comparable && hash_of(left.at({i})) != hash_of(right.at({i}));
        if (matched && (!same_term || differ)) {
          return fail("log matching", a,
                      "differs from " + nodes_.at(b).name() + " at index " + std::to_string(i) +
                          " below an entry that both hold");
        }
      }
    }
  }
}

}  // namespace capstan::sim
