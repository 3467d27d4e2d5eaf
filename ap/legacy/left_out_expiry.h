// The TTL of one key, as an excluded member and the other members would have merged it in AP mode
// (crdt/expiry_register.h). The other members' state comes from outlines (ap/engine/left_out.h).
// The outline of an expiry row is its whole cell.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "ap/legacy/legacy.h"
#include "ap/replica/cell.h"
#include "core/storage/table.h"
#include "crdt/expiry_register.h"
#include "datatypes/expiry.h"

namespace capstan::ap::legacy {

class LeftOutExpiry {
 public:
  LeftOutExpiry(const ExcludedRows& replicas, const std::string& key,
                const std::optional<std::string>& key_outline,
                const std::optional<std::string>& expiry_outline);

  // Whether a write of the excluded member that has not been reported yet affects the result.
  bool is_news() const { return is_news_; }
  // Unix milliseconds, or kNever. A deadline that has passed is kNever, because after_expiry()
  // removes the rows.
  std::int64_t deadline() const { return deadline_; }
  // Whether the winning contents had a TTL at the switch.
  bool others_had_deadline() const { return others_had_deadline_; }
  // Whether another excluded member has reported a TTL, which a merge would set.
  bool has_orphaned_deadline() const { return has_orphaned_deadline_; }
  // The outline of the expiry row with the excluded member's writes. Empty: it is unchanged.
  const std::string& outline() const { return outline_; }

  // Whether the key has expired on the excluded member, or is being deleted there.
  bool has_ended() const { return !ended_.empty(); }
  // Whether that removes `cell`, a row of the key.
  bool removes(ByteView name, const Cell& cell) const;
  // Such a row as its deletion. nullopt: the other members' contents are not affected.
  std::optional<Cell> after_expiry(Cell cell) const;

  // Whether a deadline or PERSIST keeps the key alive, and whether only the excluded member had it.
  bool is_kept() const { return is_kept_; }
  bool is_kept_only_here() const { return is_kept_ && has_own_time_; }

  // Whether the excluded member has expired the key tentatively, and holds nothing of it now.
  bool is_hidden() const { return is_hidden_; }
  // A row of the key without its marks (ap/replica/expiry_mark.h). The marks remove what the other
  // members had only if those did not know a deadline themselves.
  Cell unmarked(const Cell& cell) const;
  bool marks_reach_others() const { return marks_reach_others_; }

 private:
  std::vector<Moment> ended_;  // the excluded member's times
  std::string outline_;
  std::int64_t deadline_ = kNever;
  bool is_news_ = false, others_had_deadline_ = false, has_orphaned_deadline_ = false;
  bool saved_ = false;  // by a later deadline of the other members
  bool ends_for_others_ = false, is_kept_ = false, has_own_time_ = false;
  bool is_hidden_ = false, marks_reach_others_ = false, is_renewed_ = false;
};

}  // namespace capstan::ap::legacy
