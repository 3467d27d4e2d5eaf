#include "node/machine/orphan_report.h"

#include <algorithm>
#include <cstddef>
#include <optional>
#include <utility>
#include <vector>

#include "ap/engine/left_out.h"
#include "ap/legacy/legacy.h"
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

class RowLog final : public ap::legacy::OrphanLog {
 public:
  RowLog(const cp::Keyspaces& log, const KeyspaceRule& rule, const OrphanReport::Store& store,
         OrphanStep& step)
      : log_(log), rule_(rule), store_(store), step_(step) {}

  bool has_row(const std::string& name) const override { return log_.row(name).has_value(); }
  std::optional<std::string> outline(ByteView name) const override {
    return log_.outline(rule_, name);
  }
  bool may_have_had(const std::string& name) const override {
    return log_.may_have_had(rule_, name);
  }
  bool changed_since_switch(const std::string& key) const override {
    return log_.changed_since_switch(rule_, key);
  }
  std::int64_t logged_deadline(const std::string& key) const override {
    return step_.logged_deadline(key);
  }
  bool had_removal_marker(const std::string& name) const override {
    return step_.had_removal_marker(name);
  }
  bool loses_to_removal(const std::string& name) const override {
    return step_.loses_to_removal(name, store_.rows, store_.seen);
  }
  void add(Orphan orphan) override { step_.add(std::move(orphan)); }
  void add_outline(const std::string& name, std::string outline) override {
    step_.add_outline(name, std::move(outline));
  }
  void add_deadline(const std::string& key, std::int64_t deadline, bool had_deadline) override {
    step_.add_deadline(key, deadline, had_deadline);
  }
  void needs_operator(const std::string& name) override { step_.needs_operator(name); }

 private:
  const cp::Keyspaces& log_;
  const KeyspaceRule& rule_;
  const OrphanReport::Store& store_;
  OrphanStep& step_;
};

}  // namespace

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
  RowLog row_log(log, rule, store, out);
  const auto add_row = ap::legacy::row_reporter({rows, seen, cut, now_ms_}, row_log);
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
      add_row(std::string(name), ap::decode_cell(bytes));
    } else if (!is_expiry(name)) {
      ap::Cell cell = ap::decode_cell(bytes);
      cell.counter.drop(
          [&](const CounterSlot& slot) { return is_misrouted(slot.actor, slot.value()); });
      if (!cell.empty()) add_row(std::string(name), cell);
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
