#include "node/machine/orphan_step.h"

#include <optional>
#include <utility>

#include "ap/engine/removal_markers.h"
#include "core/util/limits.h"
#include "datatypes/data_removals.h"
#include "datatypes/expiry.h"
#include "node/machine/mutants.h"

namespace capstan::node {

bool OrphanStep::has_room(std::size_t row_bytes) {
  constexpr std::size_t kRowsMax = 5000;
  return ++rows_ <= kRowsMax && (bytes_ == 0 || bytes_ + row_bytes <= kEntryBytesMax);
}

void OrphanStep::add(Orphan orphan) {
  orphan.member = step_.copy.member;
  bytes_ += orphan.name.size() + orphan.value.value_or("").size() +
            orphan.added_decimal.value_or("").size();
  step_.orphans.push_back(std::move(orphan));
}

void OrphanStep::add_outline(const std::string& name, std::string outline) {
  bytes_ += name.size() + outline.size();
  step_.counters.emplace_back(name, std::move(outline));
}

std::int64_t OrphanStep::logged_deadline(const std::string& key) const {
  const std::optional<std::string> stored = log_.row(expiry_name(key));
  return stored ? std::stoll(*stored) + rule_.clock_ahead : kNever;
}

void OrphanStep::add_deadline(const std::string& key, std::int64_t deadline, bool had_deadline) {
  Orphan orphan = cp::OrphanExpiry::orphan_of(
      step_.copy.member, key, deadline, had_deadline || log_.row(expiry_name(key)),
      version_ >= ClusterVersion::k3 && !mutants::orphan_ttl_unlisted);
  if (log_.changed_since_switch(rule_, key)) needs_operator(orphan.name);
  add(std::move(orphan));
}

bool OrphanStep::had_removal_marker(const std::string& name) const {
  const std::optional<data::Markers> markers = data::markers_of(name);
  return markers && log_.outline(rule_, markers->removal);
}

bool OrphanStep::loses_to_removal(const std::string& name, const Table& rows,
                                  const VersionVector& seen) const {
  const auto outline = [this](ByteView marker) { return log_.outline(rule_, marker); };
  return !mutants::orphan_beats_removal &&
         (ap::is_defeated(rows, name) || ap::is_defeated_by_outline(name, seen, outline));
}

}  // namespace capstan::node
