#include "tests/sim/ap_oracle.h"

#include <cstdio>

#include "ap/replica/log_record.h"
#include "ap/wire/packed.h"
#include "core/util/hash.h"
#include "core/util/limits.h"
#include "node/admin/heal_report.h"
#include "tests/sim/warm_rows.h"

namespace capstan::sim {

namespace {

std::uint64_t hash_of(const ap::Engine::Fingerprint& at) {
  std::string bytes(reinterpret_cast<const char*>(&at.ahead_hash), sizeof at.ahead_hash);
  for (const auto& [actor, sequence] : at.vector.entries()) {
    for (const std::uint64_t word :
         {actor.node.value, std::uint64_t{actor.incarnation}, sequence.value}) {
      bytes.append(reinterpret_cast<const char*>(&word), sizeof word);
    }
  }
  return xxh3(bytes);
}

std::string text_of(const VersionVector& vector) {
  std::string text = "{";
  for (const auto& [actor, sequence] : vector.entries()) {
    text += " " + std::to_string(actor.node.value % 10'000) + ":" +
            std::to_string(actor.incarnation) + ":" + std::to_string(sequence.value);
  }
  return text + " }";
}

std::string about(const Asked& asked) { return "[" + lab::describe(asked.op) + "]"; }

}  // namespace

std::string difference(const Dump& a, const Dump& b) {
  std::string text;
  for (const auto& [key, value] : a) {
    const auto there = b.find(key);
    if (there == b.end()) text += " " + key + "=" + value + " is only in the first";
    if (there != b.end() && there->second != value) {
      text += " " + key + "=" + value + " is " + there->second + " in the second";
    }
  }
  for (const auto& [key, value] : b) {
    if (!a.contains(key)) text += " " + key + "=" + value + " is only in the second";
  }
  return text;
}

void ApOracle::turned(int node) {
  const node::Machine* machine = nodes_.at(node).machine();
  if (machine == nullptr || world_.failed() || machine->ap_engine()->busy()) return;
  ap::Engine::Fingerprint now = machine->ap_engine()->fingerprint();
  std::optional<ap::Engine::Fingerprint>& last = last_[static_cast<std::size_t>(node)];
  if (!now.provisional && (!last || last->provisional)) {
    const bool wrote = last ? now.vector.of(last->actor) > last->vector.of(last->actor)
                            : bool(now.vector.of(now.actor));
    const std::vector<std::size_t>& operations = provisional_[now.actor.node];
    if (wrote) corrected_.insert(operations.begin(), operations.end());
  }
  if (last && last->vector == now.vector && last->digest == now.digest &&
      last->ahead_hash == now.ahead_hash && last->provisional == now.provisional) {
    return;
  }
  vector_after_[now.actor][now.vector.of(now.actor)] = now.vector;
  world_.note(Kind::kVector, static_cast<std::uint64_t>(node), now.digest.low, now.ahead_hash == 0);
  const auto [known, first] = digests_.emplace(hash_of(now), now.digest);
  counters_.add("digests compared", first ? 0 : 1);
  if (!first && known->second != now.digest) {
    world_.fail("equal vector, equal digest",
                nodes_.at(node).name() + " at " + text_of(now.vector) + beside(node, now));
  }
  last = std::move(now);
}

// What is there and on nodes of the same vector is not, and the other way round.
std::string ApOracle::beside(int node, const ap::Engine::Fingerprint& now) {
  const auto visible = [](node::Machine& machine) {
    Dump found;
    const Reply reply = reply_at_once(machine, kReadAll);
    if (const auto* range = std::get_if<RangeResult>(&reply.body)) {
      for (const KeyValue& kv : range->kvs) found.emplace(kv.key, kv.value);
    }
    return found;
  };
  std::string text;
  const auto here = visible(*nodes_.at(node).machine());
  for (std::size_t i = 0; i < nodes_.size(); ++i) {
    node::Machine* machine = nodes_[i]->machine();
    if (static_cast<int>(i) == node || machine == nullptr) continue;
    if (machine->ap_engine()->fingerprint().vector != now.vector) continue;
    text += "; beside " + nodes_[i]->name() + ":" + difference(here, visible(*machine));
  }
  return text;
}

void ApOracle::witness(std::size_t operation, const Asked& asked, node::Machine& machine) {
  if (!is_write(asked.request.body)) return;
  finish_ap_jobs(machine);  // the write must run in the state that is recorded here
  const ap::Engine::Fingerprint now = machine.ap_engine()->fingerprint();
  before_[operation] = {.vector = now.vector, .whole = now.ahead_hash == 0};
  if (wrong_clocks_ && now.provisional) provisional_[now.actor.node].push_back(operation);
  // If this read waits for staged rows, the write waits directly behind it.
  const auto record = [this, operation, &machine](const Reply& reply) {
    const auto* range = std::get_if<RangeResult>(&reply.body);
    if (range == nullptr) return;
    const ap::Engine::Fingerprint then = machine.ap_engine()->fingerprint();
    Before& before = before_[operation] = {.vector = then.vector, .whole = then.ahead_hash == 0};
    if (!range->kvs.empty()) before.value = range->kvs.front().value;
  };
  const RangeRequest read{.range = {asked.op.key, ""}, .serializable = true};
  warm_rows(machine, read);
  machine.submit(request_of(read), record);
  finish_ap_jobs(machine);
  warm_rows(machine, asked.request.body);
}

bool ApOracle::converged(bool whole) const {
  const auto& first = last(members_.front());
  return std::ranges::all_of(members_, [&](int i) {
    const SimNode& node = nodes_.at(i);
    const auto& now = last(i);
    return node.running() && !node.stopping() && !node.refills() && now &&
           !node.machine()->ap_engine()->fingerprint().merges_sync &&
           node.machine()->ap_engine()->idle() && (!whole || now->ahead_hash == 0) &&
           now->vector == first->vector && now->ahead_hash == first->ahead_hash &&
           now->digest == first->digest;
  });
}

std::string ApOracle::differences() const {
  std::string text;
  for (std::size_t i = 0; i < nodes_.size(); ++i) {
    text += nodes_[i]->name() + (nodes_[i]->running() ? "" : " is down");
    if (last_[i])
      text += (last_[i]->ahead_hash == 0 ? " " : " not whole ") + text_of(last_[i]->vector);
    text += "\n";
  }
  return text;
}

bool ApOracle::had_seen(std::size_t later, const Asked& later_asked, const Asked& earlier) const {
  const auto found = before_.find(later);
  if (found == before_.end() || later_asked.op.key != earlier.op.key) return false;
  if (later_asked.op.outcome == Outcome::kFailed) return false;
  // A write can wait longer than the read that has recorded its state.
  const Dot& own = later_asked.applied_as;
  if (own.actor == earlier.reply.write_id.actor && own.sequence > earlier.reply.write_id.sequence)
    return true;
  // It can also follow a merge within one turn.
  if (keys_ != nullptr && keys_->had_seen(own, earlier.reply.write_id)) return true;
  if (const auto turns = vector_after_.find(own.actor); turns != vector_after_.end()) {
    const auto applied = turns->second.lower_bound(own.sequence);
    const Dot write{earlier.reply.write_id.actor, earlier.reply.write_id.sequence};
    if (applied != turns->second.begin() && std::prev(applied)->second.covers(write)) return true;
  }
  const Before& before = found->second;
  if (before.vector.covers(Dot{earlier.reply.write_id.actor, earlier.reply.write_id.sequence}))
    return true;
  if (earlier.op.kind == lab::OpKind::kPut) return before.value == earlier.op.value;
  // A bucket ahead of the vector may have held the delete; the cell was empty then.
  return !before.whole && !before.value;
}

void ApOracle::synced(const Record& record) {
  static const std::string kLocal = ap::head_of(ap::RecordKind::kLocal);
  if (record.body && record.head == kLocal) local_batches_.push_back(record.body);
}

// A write to rows that follows a merge within one turn shows what it had seen only in its batch.
bool ApOracle::logged_as_seen(const std::vector<std::unique_ptr<Asked>>& all,
                              const Asked& earlier) const {
  const Dot write{earlier.reply.write_id.actor, earlier.reply.write_id.sequence};
  return std::ranges::any_of(local_batches_, [&](const SharedBytes& bytes) {
    const ap::Delta batch = ap::unpack_delta(bytes).value();
    const auto replaces = [&](const std::unique_ptr<Asked>& later) {
      const Dot& own = later->applied_as;
      return later->op.key == earlier.op.key && own.actor == batch.origin &&
             batch.first <= own.sequence && own.sequence <= batch.last;
    };
    return batch.deps.covers(write) && std::ranges::any_of(all, replaces);
  });
}

std::string ApOracle::readable(const std::string& id) const {
  for (const auto& node : nodes_) {
    if (!node->running()) continue;
    char hex[17];
    std::snprintf(hex, sizeof hex, "%016llx",
                  static_cast<unsigned long long>(node->machine()->config().engine.node.value));
    if (id.starts_with(hex)) return node->name() + id.substr(16);
  }
  return id;
}

void ApOracle::settle(const std::vector<std::unique_ptr<Asked>>& all,
                      const std::vector<BooksResult>& books,
                      const std::map<std::string, std::string>& visible, bool whole) {
  std::set<std::string> survived, superseded, lost, merged;
  for (const BooksResult& book : books) {
    for (const std::string& id : book.survived) survived.insert(readable(id));
    for (const std::string& id : book.superseded) superseded.insert(readable(id));
    for (const std::string& id : book.lost) lost.insert(readable(id));
    for (const std::string& id : book.merged) merged.insert(readable(id));
  }
  const VersionVector& known = last(members_.front())->vector;
  for (std::size_t x = 0; x < all.size() && !world_.failed(); ++x) {
    const Asked& asked = *all[x];
    if (!asked.op.acknowledged() || !asked.single_key || asked.op.write_id.empty()) continue;
    const bool put = asked.op.kind == lab::OpKind::kPut;
    if (!known.covers(Dot{asked.reply.write_id.actor, asked.reply.write_id.sequence})) {
      world_.fail("known to all", about(asked) + " is not in the final vector");
    } else if (!whole) {
      continue;
    } else if (merged.contains(asked.op.write_id)) {
      const auto deletes_too = [&](const std::unique_ptr<Asked>& other) {
        return other->op.kind == lab::OpKind::kDelete && other->op.key == asked.op.key &&
               (other.get() != &asked || asked.attempts > 1);
      };
      // A clock correction writes a delete again, under another ID.
      if (put || (std::ranges::none_of(all, deletes_too) && !corrected_.contains(x))) {
        world_.fail("accounting", about(asked) + " was made to a register, and has merged");
      }
    } else if (survived.contains(asked.op.write_id)) {
      counters_.add("writes survived");
      const auto now = visible.find(asked.op.key);
      const bool shown = now != visible.end() && now->second == asked.op.value;
      if (put && !shown) world_.fail("accounting", about(asked) + " survived and is not visible");
    } else if (superseded.contains(asked.op.write_id)) {
      counters_.add("writes superseded");
      bool seen = corrected_.contains(x);
      for (std::size_t y = 0; y < all.size() && !seen; ++y) {
        seen = y != x && had_seen(y, *all[y], asked);
      }
      seen = seen || logged_as_seen(all, asked);
      if (!seen) world_.fail("accounting", about(asked) + " was superseded by nobody who saw it");
    } else if (lost.contains(asked.op.write_id)) {
      counters_.add("writes lost, body kept");
    } else {
      world_.fail("accounting", about(asked) + " is gone without a trace");
    }
  }
}

static std::string unaccounted_writes(const node::Cut& cut, const auto& ask) {
  std::string text;
  for (FatesRequest question : node::questions_of(cut)) {
    for (const WriteRange& range : std::exchange(question.writes, {})) {
      for (Sequence after = range.after; after < range.upto; after = next(after)) {
        question.writes = {{range.actor, after, next(after)}};
        node::HealReport one;
        if (!node::add_answers(question, ask(question), one) || !one.count(WriteFate::kNowhere)) {
          continue;
        }
        text += " " + std::to_string(range.actor.node.value % 10'000) + ":" +
                std::to_string(range.actor.incarnation) + ":" + std::to_string(after.value + 1);
      }
    }
  }
  return text;
}

void ApOracle::check_episodes(const std::vector<std::unique_ptr<Asked>>& all,
                              const std::map<std::string, EpisodesResult>& episodes,
                              const AskAll& ask) {
  const auto report_on = [&](const node::Cut& cut) {
    node::HealReport report{.cut = cut};
    for (const FatesRequest& question : node::questions_of(cut)) {
      if (!node::add_answers(question, ask(question), report)) {
        world_.fail("accounting", "an answer does not fit its question");
      }
    }
    return report;
  };
  for (const node::Cut& cut : node::cuts_of(episodes)) {
    const node::HealReport report = report_on(cut);
    counters_.add("writes in episodes", cut.count());
    if (report.count(WriteFate::kNowhere) > 0) {
      return world_.fail("accounting", "in none of the lists:" + unaccounted_writes(cut, ask) +
                                           "\n" + node::text_of(report));
    }
  }
  const auto covered = [&](const Dot& dot) {
    return std::ranges::any_of(episodes, [&](const auto& each) {
      if (each.second.episodes.size() >= kEpisodesKept) return true;
      return std::ranges::any_of(each.second.episodes, [&](const auto& episode) {
        return std::ranges::any_of(episode.writes, [&](const WriteRange& range) {
          return range.actor == dot.actor && range.after < dot.sequence &&
                 dot.sequence <= range.upto;
        });
      });
    });
  };
  node::Cut additions;
  for (const auto& asked : all) {
    const Reply& reply = asked->reply;
    if (!asked->op.acknowledged() || !reply.write_id) continue;
    const Dot dot{reply.write_id};
    if (asked->adds) {
      additions.sides[""].writes.push_back({dot.actor, {dot.sequence.value - 1}, dot.sequence});
    }
    const bool missed = reply.outcome == Outcome::kOkLocal &&
                        reply.replicas_have < reply.replicas_all &&
                        std::ranges::any_of(
                            last_,
                            [&](const auto& node) {
                              return node->actor == dot.actor;  // no crash has come between
                            });
    if (missed && !covered(dot)) {
      return world_.fail("accounting", about(*asked) + " was local, and is in no episode");
    }
  }
  const node::HealReport added = report_on(additions);
  counters_.add("additions merged", additions.count());
  if (added.count(WriteFate::kMerged) != additions.count()) {
    world_.fail("accounting", "not every addition has merged:\n" + node::plain_of(added));
  }
}

}  // namespace capstan::sim
