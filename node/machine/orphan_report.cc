#include "node/machine/orphan_report.h"

#include <algorithm>
#include <cstddef>
#include <optional>
#include <utility>
#include <vector>

#include "ap/engine/left_out.h"
#include "ap/engine/left_out_expiry.h"
#include "ap/replica/moment.h"
#include "ap/wire/packed.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"
#include "node/machine/mutants.h"

namespace capstan::node {
namespace {

// The prefixes of the keyspaces that lay inside `rule` when it switched.
std::vector<std::string> inner_prefixes_at_switch(const cp::Keyspaces& log,
                                                  const KeyspaceRule& rule) {
  std::vector<std::string> prefixes;
  const auto is_older = [&](const KeyspaceRule& inner) { return inner.epoch < rule.epoch; };
  for (const KeyspaceRule& inner : log.rules().all()) {
    if (inner.prefix == rule.prefix || !inner.prefix.starts_with(rule.prefix)) continue;
    const KeyspaceRequest history{.action = KeyspaceRequest::Action::kCertificates,
                                  .rule = {.prefix = inner.prefix}};
    if (is_older(inner) || std::ranges::any_of(log.answer(history).rules, is_older)) {
      prefixes.push_back(inner.prefix);
    }
  }
  return prefixes;
}

}  // namespace

// One step of the report, if the log has the outlines of rows.
class OrphanReport::Batch {
 public:
  Batch(const cp::Keyspaces& log, const KeyspaceRule& rule,
        const ap::LeftOutExpiry::Replicas& replicas, OrphanStep& step)
      : log_(log), rule_(rule), replicas_(replicas), step_(step) {}

  void add_row(const std::string& name, const ap::Cell& cell) {
    const std::string key = key_of_row(name);
    if (key.empty()) return;  // an internal row
    const bool unreported = ap::is_beyond(cell, replicas_.cut);
    if (!unreported && !replicas_.rows.get(Space::kCell, expiry_name(key))) return;
    // A collection that has started again has no expiry row, so the second pass misses it.
    if (key != restarted_key_ && name != key && cell.live() && log_.row(expiry_name(key)) &&
        !replicas_.rows.get(Space::kCell, expiry_name(key))) {
      restarted_key_ = key;
      add_expiry(key);
    }
    const ap::LeftOutExpiry& expiry = expiry_of(key);
    const bool is_hidden = cell.marked && !cell.live();
    if (!is_hidden && !expiry.removes(name, cell)) {
      if (!add_renewed(name, cell, expiry) && unreported) {
        add_cell(name, expiry.unmarked(cell), false);
      }
    } else if (log_.row(name) && !log_.changed_since_switch(rule_, key)) {
      if (is_hidden && expiry.marks_reach_others()) add_cell(name, expiry.unmarked(cell), true);
      const auto deleted = is_hidden ? std::nullopt : expiry.after_expiry(expiry.unmarked(cell));
      if (deleted) add_cell(name, *deleted, true);
    }
    if (name == key && is_plain(key)) add_expiry(key);
  }

  void add_expiry_row(const std::string& name, const ap::Cell& cell) {
    if (!ap::is_key_expiry(name) || !ap::is_beyond(cell, replicas_.cut)) return;
    if (const std::string key = key_of_row(name); !is_plain(key)) add_expiry(key);
  }

 private:
  // The TTL of such a key directly follows its only row.
  bool is_plain(const std::string& key) const {
    return replicas_.rows.get(Space::kCell, key) &&
           ap::live_collections(replicas_.rows, key).empty();
  }

  const ap::LeftOutExpiry& expiry_of(const std::string& key) {
    if (!expiry_ || expiry_key_ != key) {
      expiry_key_ = key;
      return expiry_.emplace(replicas_, key, log_.outline(rule_, key),
                             log_.outline(rule_, expiry_name(key)));
    }
    return *expiry_;
  }

  // Another excluded member has reported a value that a merge can still create.
  bool is_live_orphan(const ap::Cell& outline) const {
    return outline.live() && ap::is_beyond(outline, replicas_.cut) &&
           !mutants::orphan_delete_dropped;
  }

  bool loses_to_removal(const std::string& name, const ap::Cell& cell) const {
    return cell.live() && step_.loses_to_removal(name, replicas_.rows, replicas_.seen);
  }

  // Reports a row that has expired for the other members although this one has renewed its key.
  // After the switch, an expiry looks like a delete, so an operator must decide.
  bool add_renewed(const std::string& name, const ap::Cell& cell, const ap::LeftOutExpiry& expiry) {
    if (!expiry.is_kept() || !cell.live() || log_.row(name) || mutants::orphan_renewal_dropped) {
      return false;
    }
    if (cell.has_register() && !replicas_.cut.covers(cell.tag.dot)) return false;
    const std::optional<std::string> outline = log_.outline(rule_, name);
    const ap::Cell theirs = outline ? ap::decode_cell(*outline) : ap::Cell();
    const bool expired_before = theirs.version == ap::kOutlineExpired;
    const bool gone_after = expiry.is_kept_only_here() && expiry.others_had_deadline() &&
                            theirs.version == 0 && (outline ? theirs.live() : cell.has_register());
    if ((outline && theirs.tag != cell.tag) || (!expired_before && !gone_after)) return false;
    if (loses_to_removal(name, cell)) return false;
    step_.add({.member = {}, .name = name, .value = ap::text_of(cell)});
    if (gone_after) step_.needs_operator(name);
    ap::Cell reported = ap::decode_cell(ap::outline_of(cell));
    reported.version = ap::kOutlineRenewed;
    step_.add_outline(name, ap::encode_cell(reported));
    return true;
  }

  void add_cell(const std::string& name, const ap::Cell& cell, bool expired) {
    const std::optional<std::string> outline = log_.outline(rule_, name);
    ap::Beyond beyond = ap::beyond(cell, outline, replicas_.cut);
    if (beyond.outline.empty()) return;
    if (expired && beyond.outdone) beyond.orphans.erase(beyond.orphans.begin());
    const bool is_there = log_.row(name).has_value();
    const bool deleted_since =
        !is_there && beyond.was_there.value_or(log_.may_have_had(rule_, name));
    const bool may_exist = is_there || (outline && is_live_orphan(ap::decode_cell(*outline)));
    // The other members had this row too, but the switch may have omitted it as defeated.
    if (beyond.orphans.empty() && !is_there && cell.live() && step_.had_removal_marker(name)) {
      beyond.orphans.push_back({.member = {}, .value = ap::text_of(cell)});
    }
    for (Orphan& orphan : beyond.orphans) {
      if (!orphan.value && !orphan.is_increment() && !may_exist) continue;  // a delete of nothing
      orphan.name = name;
      step_.add(std::move(orphan));
    }
    if (beyond.outdone || deleted_since || loses_to_removal(name, cell)) step_.needs_operator(name);
    step_.add_outline(name, std::move(beyond.outline));
  }

  void add_expiry(const std::string& key) {
    const ap::LeftOutExpiry& expiry = expiry_of(key);
    if (!expiry.is_news() || expiry.is_hidden() || mutants::orphan_ttl_dropped) return;
    const std::string name = expiry_name(key);
    if (!expiry.outline().empty()) step_.add_outline(name, expiry.outline());
    const bool overrides = expiry.has_orphaned_deadline() && !mutants::orphan_persist_dropped;
    if (expiry.deadline() == step_.logged_deadline(key) && !overrides) return;
    // A client has given the key its present TTL, and the excluded member has not touched the TTL.
    if (log_.changed_since_switch(rule_, key) && expiry.outline().empty()) return;
    step_.add_deadline(key, expiry.deadline(), expiry.others_had_deadline());
  }

  const cp::Keyspaces& log_;
  const KeyspaceRule& rule_;
  const ap::LeftOutExpiry::Replicas replicas_;
  OrphanStep& step_;
  std::string expiry_key_, restarted_key_;
  std::optional<ap::LeftOutExpiry> expiry_;  // of expiry_key_
};

VersionVector cutover_vector(const KeyspaceRule& rule) {
  if (rule.proof.copies.empty() || rule.proof.copies.front().vector.empty()) return {};
  Reader in(rule.proof.copies.front().vector);
  return ap::read_vector(in);
}

std::optional<VersionVector> cutover_vector(const cp::Keyspaces& log, Epoch store) {
  for (const KeyspaceRule& rule : log.rules().all()) {
    const KeyspaceRequest request{.action = KeyspaceRequest::Action::kCertificates,
                                  .rule = {.prefix = rule.prefix}};
    for (const KeyspaceRule& report : log.answer(request).rules) {
      if (report.mode == Mode::kCp && report.proof.from == store) return cutover_vector(report);
    }
  }
  return std::nullopt;
}

VersionVector reported_vector(const cp::Keyspaces& log) {
  VersionVector all;
  for (const std::string& vector : log.reported_vectors()) {
    Reader in(vector);
    all.join(ap::read_vector(in));
  }
  return all;
}

KeyspaceStep OrphanReport::empty(const cp::Keyspaces& log, const KeyspaceRule& rule) const {
  KeyspaceStep step{
      .kind = KeyspaceStep::Kind::kOrphans, .prefix = rule.prefix, .about = rule.epoch};
  step.copy.member = self_;
  step.batch = log.told(rule);
  step.last = true;
  return step;
}

KeyspaceStep OrphanReport::next(const cp::Keyspaces& log, const KeyspaceRule& rule,
                                const Store& store) {
  const Table& rows = store.rows;
  const VersionVector& seen = store.seen;
  const NodeId disk = store.disk;
  KeyspaceStep step = empty(log, rule);
  // Only the founding store outlives its switch (node/machine/misrouted_writes.h).
  const bool outlives = rule.prefix.empty() && rule.proof.from == Epoch{1};
  if (vector_.empty() && (outlives || version_ >= ClusterVersion::k4)) {
    VersionVector reported = seen;
    for (const auto& [actor, sequence] : seen.entries()) {
      if (actor.node == disk && outlives) reported.raise(actor, ap::kAllReported);
    }
    ap::put_vector(vector_, reported);
  }
  step.copy.vector = vector_;
  const VersionVector cut = cutover_vector(rule);
  OrphanStep out(log, rule, step, version_);
  // Such a slot can still grow, and is listed as a misrouted write with its whole sum.
  const auto is_misrouted = [&](const Actor& actor, const Amount& sum) {
    return outlives && actor.node != disk && !cut.of(actor) && sum != 0 &&
           !mutants::foreign_increment_reported;
  };
  // The store has deleted these keys itself, or was about to. They live on elsewhere.
  const auto has_moved = [inner = inner_prefixes_at_switch(log, rule)](ByteView key) {
    const auto owns = [&](const std::string& prefix) { return key.starts_with(prefix); };
    return std::ranges::any_of(inner, owns) && !mutants::eviction_reported;
  };
  if (log.outline(rule, ap::key_outlines_marker())) {
    const ap::ExcludedKey::Context merge{
        seen, cut, now_ms_, [&](ByteView name) { return log.outline(rule, name); },
        [&](const KeySlot& slot) {
          return is_misrouted(slot.actor, slot.total_at(slot.last) - slot.total_at(slot.removed));
        }};
    step.last = keys_.fill({log, rule, store.table, rows, merge, has_moved}, out);
    return step;
  }
  Batch batch(log, rule, {rows, seen, cut, now_ms_}, out);
  const auto is_evicted = [&](ByteView name, ByteView bytes) {
    return has_moved(key_of_row(name)) &&
           (ap::is_tombstone(bytes) || !ap::is_beyond(ap::decode_cell(bytes), cut));
  };
  const auto visit = [&](ByteView name, ByteView bytes) {
    if (!out.has_room(2 * name.size() + bytes.size())) {
      next_ = name;
      step.last = false;
    } else if (is_evicted(name, bytes)) {
      return true;
    } else if (second_pass_) {
      batch.add_expiry_row(std::string(name), ap::decode_cell(bytes));
    } else if (!is_expiry(name)) {
      ap::Cell cell = ap::decode_cell(bytes);
      cell.counter.drop(
          [&](const CounterSlot& slot) { return is_misrouted(slot.actor, slot.value()); });
      if (!cell.empty()) batch.add_row(std::string(name), cell);
    }
    return step.last;
  };
  if (!second_pass_) {
    rows.scan(Space::kCell, std::exchange(next_, {}), {}, visit);
    if (!step.last) return step;
    second_pass_ = true;
    next_ = expiry_set();
  }
  rows.scan(Space::kCell, std::string(next_), end_of_collection(expiry_set()), visit);
  return step;
}

}  // namespace capstan::node
