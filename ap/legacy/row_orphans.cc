// Compares the rows of an excluded member with the outlines of rows (ap/engine/left_out.h).
#include <optional>
#include <string>
#include <utility>

#include "ap/engine/left_out.h"
#include "ap/engine/mutants.h"
#include "ap/legacy/expiry_rows.h"
#include "ap/legacy/left_out_expiry.h"
#include "ap/legacy/legacy.h"
#include "datatypes/element.h"
#include "datatypes/expiry.h"

namespace capstan::ap::legacy {
namespace {

class RowOrphans {
 public:
  RowOrphans(const ExcludedRows& replicas, OrphanLog& log) : replicas_(replicas), log_(log) {}

  void add_row(const std::string& name, const Cell& cell) {
    const std::string key = key_of_row(name);
    if (key.empty()) return;  // an internal row
    const bool unreported = is_beyond(cell, replicas_.cut);
    if (!unreported && !replicas_.rows.get(Space::kCell, expiry_name(key))) return;
    // A collection that has started again has no expiry row, so the second pass misses it.
    if (key != restarted_key_ && name != key && cell.live() && log_.has_row(expiry_name(key)) &&
        !replicas_.rows.get(Space::kCell, expiry_name(key))) {
      restarted_key_ = key;
      add_expiry(key);
    }
    const LeftOutExpiry& expiry = expiry_of(key);
    const bool is_hidden = cell.marked && !cell.live();
    if (!is_hidden && !expiry.removes(name, cell)) {
      if (!add_renewed(name, cell, expiry) && unreported) {
        add_cell(name, expiry.unmarked(cell), false);
      }
    } else if (log_.has_row(name) && !log_.changed_since_switch(key)) {
      if (is_hidden && expiry.marks_reach_others()) add_cell(name, expiry.unmarked(cell), true);
      const auto deleted = is_hidden ? std::nullopt : expiry.after_expiry(expiry.unmarked(cell));
      if (deleted) add_cell(name, *deleted, true);
    }
    if (name == key && is_plain(key)) add_expiry(key);
  }

  void add_expiry_row(const std::string& name, const Cell& cell) {
    if (!is_key_expiry(name) || !is_beyond(cell, replicas_.cut)) return;
    if (const std::string key = key_of_row(name); !is_plain(key)) add_expiry(key);
  }

 private:
  // The TTL of such a key directly follows its only row.
  bool is_plain(const std::string& key) const {
    return replicas_.rows.get(Space::kCell, key) && live_collections(replicas_.rows, key).empty();
  }

  const LeftOutExpiry& expiry_of(const std::string& key) {
    if (!expiry_ || expiry_key_ != key) {
      expiry_key_ = key;
      return expiry_.emplace(replicas_, key, log_.outline(key), log_.outline(expiry_name(key)));
    }
    return *expiry_;
  }

  // Another excluded member has reported a value that a merge can still create.
  bool is_live_orphan(const Cell& outline) const {
    return outline.live() && is_beyond(outline, replicas_.cut) && !mutants::orphan_delete_dropped;
  }

  bool loses_to_removal(const std::string& name, const Cell& cell) const {
    return cell.live() && log_.loses_to_removal(name);
  }

  // Reports a row that has expired for the other members although this one has renewed its key.
  // After the switch, an expiry looks like a delete, so an operator must decide.
  bool add_renewed(const std::string& name, const Cell& cell, const LeftOutExpiry& expiry) {
    if (!expiry.is_kept() || !cell.live() || log_.has_row(name) ||
        mutants::orphan_renewal_dropped) {
      return false;
    }
    if (cell.has_register() && !replicas_.cut.covers(cell.tag.dot)) return false;
    const std::optional<std::string> outline = log_.outline(name);
    const Cell theirs = outline ? decode_cell(*outline) : Cell();
    const bool expired_before = theirs.version == kOutlineExpired;
    const bool gone_after = expiry.is_kept_only_here() && expiry.others_had_deadline() &&
                            theirs.version == 0 && (outline ? theirs.live() : cell.has_register());
    if ((outline && theirs.tag != cell.tag) || (!expired_before && !gone_after)) return false;
    if (loses_to_removal(name, cell)) return false;
    log_.add({.member = {}, .name = name, .value = text_of(cell)});
    if (gone_after) log_.needs_operator(name);
    Cell reported = decode_cell(outline_of(cell));
    reported.version = kOutlineRenewed;
    log_.add_outline(name, encode_cell(reported));
    return true;
  }

  void add_cell(const std::string& name, const Cell& cell, bool expired) {
    const std::optional<std::string> outline = log_.outline(name);
    Beyond beyond = ap::beyond(cell, outline, replicas_.cut);
    if (beyond.outline.empty()) return;
    if (expired && beyond.outdone) beyond.orphans.erase(beyond.orphans.begin());
    const bool is_there = log_.has_row(name);
    const bool deleted_since = !is_there && beyond.was_there.value_or(log_.may_have_had(name));
    const bool may_exist = is_there || (outline && is_live_orphan(decode_cell(*outline)));
    // The other members had this row too, but the switch may have omitted it as defeated.
    if (beyond.orphans.empty() && !is_there && cell.live() && log_.had_removal_marker(name)) {
      beyond.orphans.push_back({.member = {}, .value = text_of(cell)});
    }
    for (Orphan& orphan : beyond.orphans) {
      if (!orphan.value && !orphan.is_increment() && !may_exist) continue;  // a delete of nothing
      orphan.name = name;
      log_.add(std::move(orphan));
    }
    if (beyond.outdone || deleted_since || loses_to_removal(name, cell)) log_.needs_operator(name);
    log_.add_outline(name, std::move(beyond.outline));
  }

  void add_expiry(const std::string& key) {
    const LeftOutExpiry& expiry = expiry_of(key);
    if (!expiry.is_news() || expiry.is_hidden() || mutants::orphan_ttl_dropped) return;
    const std::string name = expiry_name(key);
    if (!expiry.outline().empty()) log_.add_outline(name, expiry.outline());
    const bool overrides = expiry.has_orphaned_deadline() && !mutants::orphan_persist_dropped;
    if (expiry.deadline() == log_.logged_deadline(key) && !overrides) return;
    // A client has given the key its present TTL, and the excluded member has not touched the TTL.
    if (log_.changed_since_switch(key) && expiry.outline().empty()) return;
    log_.add_deadline(key, expiry.deadline(), expiry.others_had_deadline());
  }

  const ExcludedRows replicas_;
  OrphanLog& log_;
  std::string expiry_key_, restarted_key_;
  std::optional<LeftOutExpiry> expiry_;  // of expiry_key_
};

}  // namespace

RowVisitor row_reporter(const ExcludedRows& replicas, OrphanLog& log) {
  return [orphans = RowOrphans(replicas, log)](const std::string& name, const Cell& cell) mutable {
    is_expiry(name) ? orphans.add_expiry_row(name, cell) : orphans.add_row(name, cell);
  };
}

}  // namespace capstan::ap::legacy
