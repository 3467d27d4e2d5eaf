#include "lab/check/accounts.h"

#include <algorithm>
#include <optional>
#include <unordered_map>
#include <unordered_set>

namespace capstan::lab {
namespace {

// "n1:3:17" as the actor "n1:3" and 17.
struct IdParts {
  std::string_view actor;
  std::uint64_t sequence = 0;
};
std::optional<IdParts> parts_of(std::string_view id) {
  const std::size_t colon = id.rfind(':');
  if (colon == std::string_view::npos) return std::nullopt;
  IdParts parts{.actor = id.substr(0, colon)};
  for (char c : id.substr(colon + 1)) {
    if (c < '0' || c > '9') return std::nullopt;
    parts.sequence = parts.sequence * 10 + static_cast<std::uint64_t>(c - '0');
  }
  return parts;
}

// All writes of one key and what is known of each other's fate.
class KeyBooks {
 public:
  KeyBooks(Mode mode, std::span<const FinalState> nodes) : mode_(mode), nodes_(nodes) {}

  void add(const Operation& op) {
    if (!op.is_write()) {
      if (op.acknowledged() && op.read) observed_.insert(*op.read);
      return;
    }
    if (op.outcome == Outcome::kFailed) {
      if (op.kind == OpKind::kPut) failed_values_.insert(op.value);
      return;
    }
    writes_.push_back(&op);
    if (op.kind == OpKind::kPut) writers_.emplace(op.value, &op);
    if (!op.acknowledged()) {
      any_unknown_ = true;
      ++unanswered_;
      return;
    }
    highest_revision_ = std::max(highest_revision_, op.revision);
    if (op.saw_previous && op.previous)
      observed_.insert(*op.previous), replaced_.insert(*op.previous);
    if (op.saw_previous) return;
    blind_write_ = true;
    if (const auto parts = parts_of(op.write_id)) {
      std::uint64_t& highest = blind_sequence_[std::string(parts->actor)];
      highest = std::max(highest, parts->sequence);
    }
  }

  // A conflict log holds this value, so its write was applied.
  void add_lost_value(const std::string& value) { observed_.insert(value); }

  void settle(const std::string& key, Accounts& accounts) {
    if (!nodes_.empty()) {
      const auto at = nodes_.front().dump.find(key);
      if (at != nodes_.front().dump.end()) final_ = &at->second;
    }
    check_final_value(key, accounts);
    for (const Operation* op : writes_) {
      if (op->acknowledged()) {
        settle_acknowledged(*op, accounts);
      } else {
        settle_unknown(*op, accounts);
      }
    }
  }

 private:
  void check_final_value(const std::string& key, Accounts& accounts);
  void settle_acknowledged(const Operation& op, Accounts& accounts);
  void settle_unknown(const Operation& op, Accounts& accounts);

  bool visible(const Operation& op) const;
  bool superseded(const Operation& op) const;
  bool superseded_in_the_same_life(const Operation& op) const;
  bool superseded_cp(const Operation& op) const;
  bool claim_unanswered_successor(const Operation& op);
  // Whether any node has the write in this list.
  bool listed(const Operation& op, std::set<std::string> FinalState::* ids) const {
    return !op.write_id.empty() && std::ranges::any_of(nodes_, [&](const FinalState& node) {
      return (node.*ids).contains(op.write_id);
    });
  }
  // A log that was read with bodies must hold what was written.
  bool body_kept(const Operation& op) const {
    bool any_bodies = false;
    for (const FinalState& node : nodes_) {
      any_bodies = any_bodies || !node.lost_bodies.empty();
      const auto at = node.lost_bodies.find(op.write_id);
      if (at != node.lost_bodies.end() && at->second == op.value) return true;
    }
    return !any_bodies;
  }
  bool books_kept() const {
    return std::ranges::any_of(nodes_, [](const auto& n) { return !n.survived_ids.empty(); });
  }

  Mode mode_;
  std::span<const FinalState> nodes_;
  const Stored* final_ = nullptr;
  std::vector<const Operation*> writes_;  // acknowledged and unknown
  std::size_t unanswered_ = 0;            // not yet claimed as the successor of a write
  std::unordered_map<std::string, const Operation*> writers_;
  std::unordered_set<std::string> failed_values_;
  std::unordered_set<std::string> observed_;  // values somebody read or replaced
  std::unordered_set<std::string> replaced_;  // values an acknowledged write replaced
  std::unordered_map<std::string, std::uint64_t> blind_sequence_;  // by actor, the highest
  std::uint64_t highest_revision_ = 0;
  bool any_unknown_ = false;
  bool blind_write_ = false;  // an acknowledged write did not say what it replaced
};

void KeyBooks::check_final_value(const std::string& key, Accounts& accounts) {
  if (final_ == nullptr || writers_.contains(final_->value)) return;
  const bool refused = failed_values_.contains(final_->value);
  accounts.fail_check("key " + key + " holds " + final_->value +
                      (refused ? ", although that write was reported as not applied"
                               : ", which no recorded operation wrote"));
}

bool KeyBooks::visible(const Operation& op) const {
  if (op.kind == OpKind::kPut) return final_ != nullptr && final_->value == op.value;
  if (mode_ == Mode::kCp) return final_ == nullptr && op.revision >= highest_revision_;
  return listed(op, &FinalState::survived_ids);
}

bool KeyBooks::superseded_cp(const Operation& op) const {
  if (op.revision == 0) return false;
  if (highest_revision_ > op.revision) return true;
  if (final_ != nullptr) return final_->mod_revision > op.revision;
  // Gone, and nothing acknowledged came later: then only a delete of unknown outcome explains it.
  return std::ranges::any_of(writes_, [](const Operation* other) {
    return other->kind == OpKind::kDelete && !other->acknowledged();
  });
}

bool KeyBooks::superseded(const Operation& op) const {
  if (op.kind == OpKind::kPut && replaced_.contains(op.value)) return true;
  return mode_ == Mode::kCp && superseded_cp(op);
}

bool KeyBooks::superseded_in_the_same_life(const Operation& op) const {
  const auto parts = parts_of(op.write_id);
  if (!parts) return false;
  const auto highest = blind_sequence_.find(std::string(parts->actor));
  return highest != blind_sequence_.end() && highest->second > parts->sequence;
}

bool KeyBooks::claim_unanswered_successor(const Operation& op) {
  if (unanswered_ == 0 || !listed(op, &FinalState::superseded_ids)) return false;
  --unanswered_;
  return true;
}

void KeyBooks::settle_acknowledged(const Operation& op, Accounts& accounts) {
  // A delete that found nothing writes nothing; AP gives it no id.
  if (mode_ == Mode::kAp && op.kind == OpKind::kDelete && op.write_id.empty()) return;
  ++accounts.acknowledged;
  if (listed(op, &FinalState::merged_ids)) {
    ++accounts.merged;
    if (op.kind == OpKind::kDelete) return;  // it met a concurrent delete
    accounts.fail_check(describe(op) + " is a register write but is counted as merged");
  } else if (visible(op)) {
    ++accounts.survived;
    if (mode_ == Mode::kCp && op.kind == OpKind::kPut && op.revision != 0 &&
        final_->mod_revision != op.revision) {
      accounts.fail_check(describe(op) + " was acknowledged at revision " +
                          std::to_string(op.revision) + " but is stored at revision " +
                          std::to_string(final_->mod_revision));
    }
    if (mode_ != Mode::kAp || !books_kept()) return;
    for (const FinalState& node : nodes_) {
      if (!node.survived_ids.contains(op.write_id)) {
        accounts.fail_check(describe(op) + " is visible, but the write ledger of " + node.name +
                            " does not count it as survived");
      }
      if (node.lost_ids.contains(op.write_id)) {
        accounts.fail_check(describe(op) + " is visible, but " + node.name +
                            " recorded it as lost");
      }
    }
  } else if (superseded(op)) {
    ++accounts.superseded;
  } else if (mode_ == Mode::kAp && listed(op, &FinalState::lost_ids)) {
    ++accounts.lost;
    accounts.lost_writes.push_back(op);
    if (!body_kept(op))
      accounts.fail_check(describe(op) + " was lost but its value is not in the conflict log");
  } else if (mode_ == Mode::kAp &&
             (superseded_in_the_same_life(op) || claim_unanswered_successor(op))) {
    ++accounts.superseded;
  } else if (mode_ == Mode::kAp && any_unknown_) {
    ++accounts.undecided;
  } else {
    ++accounts.unaccounted;
    accounts.unaccounted_writes.push_back(op);
    accounts.fail_check(describe(op) +
                        " was acknowledged but is not visible, superseded or in a conflict log");
  }
}

void KeyBooks::settle_unknown(const Operation& op, Accounts& accounts) {
  ++accounts.unknown;
  const bool seen = op.kind == OpKind::kPut && (visible(op) || observed_.contains(op.value));
  if (seen || listed(op, &FinalState::survived_ids) || listed(op, &FinalState::lost_ids)) {
    ++accounts.unknown_applied;
    return;
  }
  // Unseen. It could still have been applied and replaced by a write that did not tell what it
  // replaced: one acknowledged without telling, or another unknown one that was applied.
  const bool may_hide = op.kind == OpKind::kDelete || blind_write_ ||
                        std::ranges::any_of(writes_, [&](const Operation* other) {
                          return other != &op && !other->acknowledged() &&
                                 (other->kind == OpKind::kDelete || visible(*other) ||
                                  observed_.contains(other->value));
                        });
  ++(may_hide ? accounts.unknown_undecided : accounts.unknown_not_applied);
}

}  // namespace

void Accounts::fail_check(const std::string& reason) {
  verdict = Verdict::kNo;
  if (std::ranges::count(detail, '\n') < 5) detail += reason + '\n';
}

Accounts settle_accounts(Mode mode, const History& history, std::span<const FinalState> nodes) {
  std::map<std::string, KeyBooks> books;
  std::unordered_set<std::string_view> lost_values;
  for (const FinalState& node : nodes) {
    for (const auto& [id, value] : node.lost_bodies) lost_values.insert(value);
  }
  for (const Operation& op : history) {
    KeyBooks& key_books = books.try_emplace(op.key, mode, nodes).first->second;
    key_books.add(op);
    if (op.kind == OpKind::kPut && lost_values.contains(op.value)) {
      key_books.add_lost_value(op.value);
    }
  }
  if (!nodes.empty()) {
    for (const auto& [key, stored] : nodes.front().dump) {
      books.try_emplace(key, mode, nodes);
    }
  }
  Accounts accounts;
  for (auto& [key, key_books] : books) key_books.settle(key, accounts);
  if (accounts.verdict == Verdict::kYes && accounts.undecided > 0) {
    accounts.verdict = Verdict::kUnknown;
    accounts.detail =
        std::to_string(accounts.undecided) +
        " acknowledged writes may have been overwritten by writes of unknown outcome\n";
  }
  return accounts;
}

StaleReads count_marked_reads(const History& history, const std::vector<bool>& stale,
                              const std::function<bool(const Operation&)>& included) {
  StaleReads result;
  for (std::size_t i = 0; i < history.size(); ++i) {
    const Operation& op = history[i];
    if (op.is_write() || !op.acknowledged() || !included(op)) continue;
    ++result.reads;
    result.stale += stale[i] ? 1 : 0;
  }
  return result;
}

std::vector<bool> find_stale_reads(const History& history) {
  struct Key {
    std::vector<const Operation*> acknowledged;  // writes, by end
    std::vector<Micros> latest_start;            // of acknowledged[0..i]
    std::unordered_map<std::string, Micros> written_until;
    Micros deleted_until = INT64_MIN;  // by the latest delete that may have taken effect
  };
  std::unordered_map<std::string, Key> keys;
  for (const Operation& op : history) {
    if (!op.is_write()) continue;
    Key& key = keys[op.key];
    if (op.acknowledged()) key.acknowledged.push_back(&op);
    const Micros until = op.acknowledged() ? op.end : Operation::kNever;
    if (op.kind == OpKind::kPut) key.written_until[op.value] = until;
    if (op.kind == OpKind::kDelete && op.outcome != Outcome::kFailed) {
      key.deleted_until = std::max(key.deleted_until, until);
    }
  }
  for (auto& [name, key] : keys) {
    std::ranges::sort(key.acknowledged, {}, [](const Operation* op) { return op->end; });
    Micros latest = INT64_MIN;
    for (const Operation* op : key.acknowledged) {
      key.latest_start.push_back(latest = std::max(latest, op->start));
    }
  }
  std::vector<bool> result(history.size());
  for (std::size_t i = 0; i < history.size(); ++i) {
    const Operation& op = history[i];
    if (op.is_write() || !op.acknowledged()) continue;
    const auto at = keys.find(op.key);
    if (at == keys.end()) continue;
    const Key& key = at->second;
    Micros written_until = key.deleted_until;  // of what was read
    if (op.read) {
      const auto writer = key.written_until.find(*op.read);
      written_until = writer == key.written_until.end() ? Operation::kNever : writer->second;
    }
    const auto finished = static_cast<std::size_t>(
        std::ranges::lower_bound(key.acknowledged, op.start, {},
                                 [](const Operation* w) { return w->end; }) -
        key.acknowledged.begin());
    result[i] = finished > 0 && key.latest_start[finished - 1] > written_until;
  }
  return result;
}

}  // namespace capstan::lab
