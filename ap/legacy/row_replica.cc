#include "ap/legacy/row_replica.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "ap/legacy/row_restorer.h"
#include "ap/wire/mutants.h"
#include "core/util/coding.h"
#include "datatypes/data_expiry.h"
#include "datatypes/element.h"

namespace capstan::ap::legacy {
namespace {

bool is_lasting(const Cell* expiry_row) {
  if (expiry_row == nullptr || !expiry_row->live()) return false;
  const auto has_no_deadline = [](const Sibling& one) {
    return one.value && static_cast<std::int64_t>(Reader(*one.value).u64()) >= kNever;
  };
  return std::ranges::any_of(expiry_row->siblings.all(), has_no_deadline) &&
         latest_moment(*expiry_row)->ms >= kNever;
}

// Whether a mark of `cell` keeps the register of `local`, and the sender does not know that.
bool has_unseen_restore(const Cell& cell, const Cell& local, const auto& sender_saw) {
  return cell.marked && std::ranges::any_of(cell.siblings.all(), [&](const Sibling& one) {
           const ExpiryMark mark = one.value ? decode_mark(*one.value) : ExpiryMark();
           return mark.restores && mark.restores == content_of(local) &&
                  (mark.unsent || !sender_saw(one.dot));
         });
}

// A sync can bring the expiry row of a value after the value has lost.
void add_deadlines(ConflictLog& log, const std::string& row, const Cell& expiry) {
  if (log.total() == 0 || !is_expiry(row) || is_element(row.substr(expiry_set().size()))) return;
  for (const Moment& time : moments_of(expiry.siblings)) {
    if (!time.content || !log.has({time.content, false})) continue;
    const std::int64_t ms = latest_moment(expiry, time.content).value_or(time).ms;
    if (ms > 0 && ms < kNever)
      log.add({.key = {}, .loser = {{{}, time.content}}, .expires_ms = ms});
  }
}

bool covers_marks(const Claim& claim, const std::optional<Cell>& cell) {
  return !cell || std::ranges::all_of(cell->siblings.all(), [&](const Sibling& mark) {
    return claim.vector.covers(mark.dot);
  });
}

}  // namespace

std::unique_ptr<RowExpiry> make_row_expiry(const ReplicaParts& parts) {
  return std::make_unique<RowReplica>(parts);
}

RowReplica::RowReplica(const ReplicaParts& parts) : ReplicaParts(parts) {
  cells.set_row_expiry(*this);
}

void RowReplica::load() {
  if (cells.expiries().any()) {
    each_ending(table, kNever, 2 * kNever, [&](ByteView, std::int64_t) { return ++lasting_rows_; });
  }
}

void RowReplica::changed(const std::string& row, const Cell* was, const Cell* is) {
  if (is_expiry(row)) lasting_rows_ = lasting_rows_ + is_lasting(is) - is_lasting(was);
  if ((is != nullptr && is->marked) || marks_.any()) {
    marks_.changed(row, was != nullptr && was->marked, is);
  }
}

// data::expiring_keys() looks at a bounded number of the rows without a deadline.
std::uint64_t RowReplica::expiring_keys() const {
  if (!cells.expiries().any()) return 0;
  const std::uint64_t rows = expiring(table);
  const std::uint64_t others =
      lasting_rows_ + tally_of(table, collection_name({}, DataType::kLease));
  return std::min(data::expiring_keys(table), rows - std::min(rows, others));
}

const std::optional<Moment>& RowReplica::expiry_of(const std::string& key) const {
  if (known_expiry_.table_changes != table.changes() || known_expiry_.key != key) {
    known_expiry_.latest = latest_expiry(applicable_moments(table, key));
    known_expiry_.key = key;
    known_expiry_.table_changes = table.changes();
  }
  return known_expiry_.latest;
}

void RowReplica::move_ttl(const std::string& key, const Dot& from, const Dot& to) {
  if (!cells.expiries().any()) return;
  const std::optional<Cell> row = cells.load(expiry_name(key));
  std::optional<Moment> expiry = row ? latest_moment(*row, from) : std::nullopt;
  if (expiry && expiry->state != Moment::State::kDeleted) {
    expiry->content = to;
    writer.assign(expiry_name(key), encode_moment(*expiry));
  }
}

void RowReplica::expire_part(const std::string& key, const Cell& cell, const CellPart& part,
                             const std::optional<ExpiryMark>& mark) {
  if (!mark || writer.in_trial()) return writer.remove_part(key, cell, part, true);
  ExpiryMark extended = extended_mark(cell, part, *mark);
  // The value of a lease is only its TTL. It stays, for a keep-alive of an earlier grant.
  if (is_element(key) && owner_of(key) == key) extended.restores = extended.hides;
  writer.assign(key, written_mark(cell, std::move(extended)), true);
}

std::size_t RowReplica::rewrite_marks(const std::string& key) {
  const Cell cell = cells.load(key).value_or(Cell());
  ExpiryMark mark = combined_mark(cell);
  // Under its new dot, the mark would look concurrent with the times that have followed it.
  mark.unanswered &= marks_.awaited().contains(key) || mutants::answer_stays_unanswered;
  std::optional<std::string> answer = written_mark(cell, std::move(mark));
  const std::size_t bytes = answer ? answer->size() : 0;
  writer.assign(key, std::move(answer));
  return bytes;
}

// Readers see no change, so a trial has nothing to do.
void RowReplica::finalize_marks(const std::string& key) {
  const std::optional<Cell> cell = cells.load(key);
  if (writer.in_trial() || !cell || !cell->marked) return;
  ExpiryMark mark = combined_mark(*cell);
  writer.remove_part(key, *cell, {bool(mark.hides), std::move(mark.counts)}, true);
  writer.assign(key, std::nullopt, true);
}

void RowReplica::before_merge(const Delta& delta) {
  if (!keys.is_active()) sealer_.before_merge(delta);
}

void RowReplica::before_merge(const std::vector<SyncSlice>& parts) {
  if (!keys.is_active()) sealer_.before_merge(parts);
}

bool RowReplica::before_join(const std::string& row, const Cell& local, Cell& incoming,
                             const Sender& sender) {
  if (sender.is_sync && !mutants::late_deadline_unlisted) {
    add_deadlines(cells.books().log(), row, incoming);
  }
  if (incoming.siblings.live() && takes_marks(row)) {
    incoming.marked = true;
    if (!sender.is_own_node && !mutants::renewal_ignored) {
      overrule_marks(bucket_of(row), row, local, incoming);
    }
  }
  // A write such as APPEND has replaced a value that its writer took for expired.
  return !is_element(row) && !incoming.deletes &&
         (has_unseen_restore(local, local, sender.saw) ||
          has_unseen_restore(incoming, local, sender.saw));
}

// The decision reads no clock, so WAL replay repeats it. It ignores a time that the same sync has
// brought, because the rows merged before that time are gone. The writer of that time answers.
void RowReplica::overrule_marks(Bucket bucket, const std::string& key, const Cell& local,
                                Cell& incoming) {
  if (!cells.expiries().any()) return;
  const std::string owner = owner_of(key);
  const std::optional<Cell> times = cells.load(expiry_name(owner));
  if (!times || !times->live()) return;
  std::vector<Renewal> renewals =
      renewals_of(*times, owner == key ? local : cells.load(owner).value_or(Cell()));
  std::erase_if(renewals, [&](const Renewal& one) {
    return !causal.vector().covers(one.dot) && !one.time.continues;
  });
  RowRole role = RowRole::kElement;
  if (owner == key) {
    role = marks_.awaited().contains(key) ? RowRole::kAwaitedKey : RowRole::kKey;
  }
  for (const Sibling& one : std::vector(incoming.siblings.all())) {
    if (!one.value || causal.context(bucket).covers(one.dot)) continue;
    ExpiryMark mark = decode_mark(*one.value);
    // During a sync, a pushed time can arrive before a mark that it follows. Its context then names
    // the mark's incarnation. A new mark of an omitted incarnation comes from an old copy.
    std::vector<Renewal> concurrent = renewals;
    std::erase_if(concurrent, [&](const Renewal& renewal) {
      return follows_mark(renewal.time, one.dot) &&
             (renewal.time.seen->entries().covers(one.dot) || mutants::lower_incarnation_seen) &&
             !mutants::next_window_overrules;
    });
    if (overrule(mark, concurrent, local, role)) replace_mark(incoming.siblings, one.dot, mark);
  }
}

void RowReplica::repeat_renewals(const VersionVector& seen) {
  Actor unknown;
  for (const auto& [actor, last] : seen.entries()) {
    if (actor.node == causal.node() && !causal.vector().of(actor)) unknown = actor;
  }
  if (!unknown.node || mutants::old_copy_renewal_seen) return;
  const VersionVector own = causal.vector();
  for (const auto& [actor, last] : own.entries()) {
    if (actor.node != unknown.node || actor > unknown || seen.covers({actor, last}) ||
        repeated_.covers({actor, last})) {
      continue;
    }
    repeated_.raise(actor, last);
    std::vector<std::string> rows;
    cells.index().of(actor, last, rows);
    for (const std::string& row : rows) {
      if (is_expiry(row)) repeat_renewal(row, actor, seen.of(actor));
    }
  }
}

void RowReplica::repeat_renewal(const std::string& row, const Actor& actor, Sequence shared) {
  const Cell cell = cells.load(row).value_or(Cell());
  const std::optional<Moment> latest = latest_expiry(moments_of(cell.siblings));
  if (!latest || !latest->open()) return;
  const auto is_unshared = [&](const Sibling& one) {
    return one.value && one.dot.actor == actor && one.dot.sequence > shared &&
           decode_moment(*one.value) == *latest;
  };
  if (std::ranges::none_of(cell.siblings.all(), is_unshared)) return;
  writer.assign(row, encode_moment(*latest));
  writer.close_batch_if_large();
}

void RowReplica::restamp(const std::string& key, const Cell& cell, std::optional<Stamp> stamp) {
  // The new dot would escape a seal that is still removing the rows of a collection.
  if (owner_of(key) != key && cells.expiries().any() && !mutants::correction_revives &&
      sealed_part(applicable_moments(cells.table(), owner_of(key)), cell, false).has_register) {
    writer.write(key, std::nullopt, {.resets_counter = false, .stamp = stamp});
    return;
  }
  move_ttl(key, cell.tag.dot, writer.rewrite(key, cell, stamp));
}

// A TTL that counted from a slow clock would end early on every replica.
void RowReplica::correct_deadline(const std::string& row,
                                  const std::function<Micros(const Dot&)>& shortfall) {
  const Cell cell = cells.load(row).value_or(Cell());
  for (const Sibling& one : cell.siblings.all()) {
    if (!one.value || one.dot.actor != causal.actor()) continue;
    const Micros short_by = shortfall(one.dot);
    Moment expiry = decode_moment(*one.value);
    expiry.ms += short_by / kMillisecond;
    if (short_by > 0 && expiry.ms < kNever) writer.assign(row, encode_moment(expiry));
  }
}

// During a sync, only the bucket of the expiry row tells which renewals this replica has merged.
std::optional<ExpiryMark> RowReplica::new_mark(const std::string& key, std::int64_t ms) const {
  if (options.cluster_version() < ClusterVersion::k4 || mutants::expiry_is_final)
    return std::nullopt;
  const VersionVector seen = causal.context(bucket_of(expiry_name(key))).vector();
  return ExpiryMark{.ms = ms, .seen = stability.context_of(seen)};
}

ExpiryContext RowReplica::shown_context() const {
  return stability.context_of(causal.any_ahead() ? causal.joined_vector() : causal.vector());
}

std::size_t RowReplica::answer_marks(const std::string& row) {
  const std::size_t bytes = rewrite_marks(row);
  last_answer_ = {causal.actor(), causal.head()};
  return bytes;
}

// One awaited key stands for all, because a sync delivers the marks together.
bool RowReplica::exchanges_contents() const {
  if (pending().owes_answers || (last_answer_ && peers.holders(last_answer_) == 0)) return true;
  if (marks().awaited().empty()) return false;
  const std::optional<Cell> awaited = cells.load(*marks().awaited().begin());
  return std::ranges::any_of(peers.all(), [&](const auto& at) {
    const Claim* claim = stability.settled(at.first);
    return at.second.reachable &&
           (claim == nullptr || claim->keeps_back || !covers_marks(*claim, awaited));
  });
}

// A settled claim proves that the marks of that peer have arrived.
bool RowReplica::may_owe_contents(const VersionVector& writes) const {
  if (!moments().any() || options.cluster_version() < ClusterVersion::k4 ||
      mutants::contents_left_behind) {
    return false;
  }
  return pending().owes_answers || std::ranges::none_of(peers.all(), [&](const auto& at) {
           const Claim* claim = stability.settled(at.first);
           return claim != nullptr && claim->vector.covers(writes);
         });
}

bool RowReplica::has_seen_marks(const Claim& claim) const {
  const auto is_covered = [&](const std::string& key) {
    return covers_marks(claim, cells.load(key));
  };
  return std::ranges::all_of(marks().awaited(), is_covered) || mutants::contents_left_behind;
}

RowExpiry::Pending RowReplica::pending() const {
  return {moments().any(), !marks().unsent().empty(), !marks().awaited().empty()};
}

void RowReplica::restore(const std::string& row, const Cell& salvaged, const MovedTest& has_moved) {
  RowRestorer(*this, sealer_, has_moved).restore(row, salvaged);
}

}  // namespace capstan::ap::legacy
