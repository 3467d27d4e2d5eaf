#include "node/machine/key_orphans.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "ap/engine/mutants.h"
#include "ap/key/row_place.h"
#include "datatypes/expiry.h"

namespace capstan::node {
namespace {

void add_element_orphans(const KeyOrphans::Sources& from, const ap::StoredKey& key,
                         const ap::ExcludedKey& merge, ByteView element, const KeyCell& cell,
                         OrphanStep& step) {
  using enum ap::ExcludedKey::ElementChange::Kind;
  const std::string name = ap::row_at(key.name(), element);
  const bool has_row = from.log.row(name).has_value();
  ap::ExcludedKey::ElementChange change = merge.element(element, cell, has_row);
  if (!change.outline) return;
  step.add_outline(change.outline->first, std::move(change.outline->second));
  const bool is_own = !cell.is_covered_by(from.merge.cut);
  // A client's write since the switch outlasts an expiry.
  if (change.is_expiry && from.log.changed_since_switch(from.rule, std::string(key.name()))) {
    change.kind = kNone;
  }
  if (!is_own && !has_row && ap::mutants::orphan_renewal_dropped) change.kind = kNone;
  // A renewed counter returns with its contents, as a renewed string does.
  if (change.kind == kIncrement && change.value && !is_own && !has_row && !change.was_reported) {
    change.kind = kValue;
  }
  // The other members had this row too, but the switch may have omitted it as defeated.
  if (change.kind == kNone && change.value && is_own && !has_row && step.had_removal_marker(name)) {
    change.kind = kValue;
  }
  const bool may_exist = has_row || (change.was_reported && change.existed.value_or(false) &&
                                     !ap::mutants::orphan_delete_dropped);
  if (change.loss && (change.loss->contents.value || may_exist)) {
    step.add({.member = {}, .name = name, .value = change.loss->contents.value});
  }
  const bool is_renewed = !is_own && !has_row && change.kind == kValue;
  const bool has_deadline = change.kind != kDelete && merge.has_deadline();
  if (change.kind == kIncrement) {
    const std::optional<std::int64_t> narrow = change.increment.narrow();
    step.add({.member = {},
              .name = name,
              .added = narrow,
              .added_decimal = narrow ? std::nullopt : std::optional(change.increment.text()),
              .has_deadline = has_deadline});
  } else if (change.kind == kValue || (change.kind == kDelete && may_exist)) {
    step.add({.member = {},
              .name = name,
              .value = change.value,
              .is_renewed = is_renewed,
              .has_deadline = has_deadline});
  }
  const bool is_new_string = element == kOwnCell && key.notes().version == 1;
  const bool is_deleted_since =
      !has_row &&
      (change.existed ? *change.existed : !is_new_string && from.log.may_have_had(from.rule, name));
  if (change.loss || is_deleted_since ||
      (change.value && step.loses_to_removal(name, from.rows, from.merge.seen))) {
    step.needs_operator(name);
  }
}

// The log has no TTL for a key that was empty at the switch, although its head can have one.
void add_ttl_orphan(const KeyOrphans::Sources& from, const std::string& key,
                    const ap::ExcludedKey& merge, OrphanStep& step) {
  ap::ExcludedKey::TtlChange change = merge.ttl();
  if (!change.outline || ap::mutants::orphan_ttl_dropped) return;
  const bool is_unchanged = !from.log.changed_since_switch(from.rule, key);
  const bool is_shown = merge.shows_own_cells();
  const std::int64_t deadline = std::min(change.after, kNever);
  const bool differs = deadline != step.logged_deadline(key);
  const bool overrides = change.was_reported && !ap::mutants::orphan_persist_dropped;
  const bool is_reported = change.after != change.before
                               ? (differs || overrides) && (is_unchanged || is_shown)
                               : differs && is_unchanged && is_shown && !change.was_reported;
  if (!is_reported) return;
  step.add_outline(change.outline->first, std::move(change.outline->second));
  step.add_deadline(key, deadline, change.had_deadline);
}

}  // namespace

bool KeyOrphans::fill(const Sources& from, OrphanStep& step) {
  bool is_complete = true;
  const std::string first = next_key_;
  ap::each_excluded_key(from.store, from.merge.seen, first, [&](const ap::StoredKey& key) {
    if (key.name() != next_key_) next_element_.clear();
    next_key_ = key.name();
    is_complete = step.has_room(key.name().size()) &&
                  (key.head().is_covered_by(from.merge.cut) || add_key(from, key, step));
    return is_complete;
  });
  return is_complete;
}

bool KeyOrphans::add_key(const Sources& from, const ap::StoredKey& key, OrphanStep& step) {
  const ap::ExcludedKey merge(key, from.merge);
  const bool has_moved = from.has_moved(key.name());
  const DotSpans visible = key.head().visible();
  std::optional<ap::ExcludedKey::Outline> head = merge.outline();
  const auto add_head = [&] {
    if (head) step.add_outline(head->first, std::move(head->second));
    head.reset();
  };
  bool is_complete = true;
  const std::string first = next_element_;
  const auto all = [](const CellSummary& /*summary*/) { return true; };
  key.cells().scan(first, all, [&](ByteView element, const KeyCell& cell) {
    const std::size_t value_bytes = cell.reg.value ? cell.reg.value->size() : 0;
    is_complete = step.has_room(2 * (key.name().size() + element.size()) + value_bytes);
    if (!is_complete) {
      next_element_ = element;
    } else if (!has_moved || (cell.exists(visible) && !cell.is_covered_by(from.merge.cut))) {
      add_head();
      add_element_orphans(from, key, merge, element, cell, step);
    }
    return is_complete;
  });
  if (is_complete && (!has_moved || merge.shows_own_cells())) {
    add_head();
    add_ttl_orphan(from, std::string(key.name()), merge, step);
  }
  return is_complete;
}

}  // namespace capstan::node
