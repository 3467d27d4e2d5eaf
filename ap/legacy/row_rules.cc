#include "ap/legacy/row_rules.h"

#include <memory>
#include <utility>
#include <vector>

#include "ap/engine/mutants.h"
#include "ap/legacy/deferred_expiry.h"
#include "ap/legacy/expiry_rows.h"
#include "ap/legacy/row_replica.h"
#include "ap/wire/mutants.h"
#include "datatypes/data_elements.h"
#include "datatypes/key_removal.h"
#include "engine/checkpoint_schedule.h"

namespace capstan::ap::legacy {
namespace {

constexpr std::size_t kLastingAtOnce = 1024, kLastingLookedAt = 4096;

}  // namespace

std::unique_ptr<DataRules> make_row_rules(const EngineConfig& config, Replica& replica,
                                          Table& table) {
  return std::make_unique<RowRules>(config, replica, table);
}

DataRules::Swept RowRules::sweep(const Sweep& turn) {
  constexpr Micros kBacklogInterval = 3 * kMillisecond;
  if (!turn.may_write) return {};
  const Micros upto = turn.upto - turn.delay;
  const auto may_expire = [&] {
    if (turn.rank == 0 || mutants::standby_joins_backlog) return true;
    return standby_.may_expire(reclaimer_.first_overdue(upto), turn.rank, turn.monotonic);
  };
  Swept swept{!rows_of(replica_).moments().any() || reclaimer_.prepare_expiry_scan()};
  if (swept.has_begun) {
    reclaimer_.advance();
    if (may_expire() && reclaimer_.expire(upto)) swept.again_in = kMillisecond;
  }
  reclaimer_.finalize(turn.delay);
  if (reclaimer_.is_exhausted()) swept.again_in = kBacklogInterval;
  return swept;
}

void RowRules::each_second(bool collects) {
  reclaimer_.resume();
  if (collects) forget_lasting();
}

void RowRules::tick() {
  if (may_build_indexes(config_, table_)) rank_indexes_.step(config_.cluster_version());
}

// Writes that survive a seal must be visible to the next read.
void RowRules::after_merge(bool may_send, bool may_write) {
  if (may_send) marks_.send_answers();
  if (rows_of(replica_).has_seal_notices() && may_write) reclaimer_.advance();
}

void RowRules::clock_verified() { resolve_deferred_expiry(replica_, table_); }

std::optional<KeyCount> RowRules::deleted_keys(bool may_scan) const {
  return may_scan ? reclaimer_.deleted_keys() : reclaimer_.deleted_keys_if_few();
}

// Deletes what a removal has won over. True: it is not even kept for others any more, of whom one
// could else show it again when it hears that the word is gone before it hears of the rest.
bool RowRules::forget_beaten(const data::Removal& removal, const std::string& marker,
                             std::size_t& left) {
  if (left == 0) return false;
  std::vector<std::string> beaten;
  bool gone = true;
  table_.scan(Space::kCell, removal.additions, end_of_collection(removal.additions),
              [&](ByteView row, ByteView cell) {
                if (!removal.wins_over(row)) return true;
                gone = gone && (mutants::removal_early ||
                                (is_tombstone(cell) && !mutants::restored_slot_keeps_marker &&
                                 replica_.is_behind_horizon(row, decode_cell(cell))));
                if (!is_tombstone(cell)) beaten.emplace_back(row);
                return beaten.size() < left;
              });
  left -= beaten.size();
  Dot winner;
  const Cell removals = replica_.load(marker).value_or(Cell());
  for (const Sibling& one : removals.siblings.all()) winner = one.value ? one.dot : winner;
  for (const std::string& row : beaten) replica_.discard_additions(row, winner);
  replica_.cut_if_large();
  return gone;
}

// What says that a key stays has won over all that was written beside it once everybody has it. So
// has what says that something was removed (datatypes/data_removals.h): all that it wins over is
// here by then.
void RowRules::forget_lasting() {
  if (!rows_of(replica_).moments().any() || replica_.is_publishing()) return;
  std::vector<std::string> rows;
  std::size_t looked_at = 0;
  const std::string from = std::exchange(lasting_from_, {});
  constexpr auto kLasting = static_cast<double>(kNever);
  const std::int64_t now_ms = replica_.time().earliest / kMillisecond;
  // The TTL of a value that has concurrently replaced the persisted one. It shares the row, and is
  // written again after its deadline, so that the sweep finds it.
  const auto other_ttl = [this](const std::string& key) -> std::optional<Moment> {
    if (is_element(key) || mutants::persist_removes_other_ttl) return std::nullopt;
    const std::optional<Moment> latest = latest_expiry(applicable_moments(table_, key));
    return latest && latest->content && latest->ms < kNever ? latest : std::nullopt;
  };
  table_.scan(Space::kOrder, from.empty() ? order_name(expiry_set(), kLasting) : from,
              order_name(expiry_set(), kLasting + 1), [&](ByteView name, ByteView) {
                if (looked_at++ == kLastingLookedAt || rows.size() == kLastingAtOnce) {
                  lasting_from_ = name;
                  return false;
                }
                const std::string key(read_order(name, expiry_set()).element);
                if (is_persisted(table_, key) && !mutants::persist_collected) return true;
                if (const auto ttl = other_ttl(key); ttl && ttl->ms > now_ms) return true;
                const std::string row = expiry_name(key);
                const std::optional<Cell> cell = replica_.load(row);
                bool everywhere = true;
                cell->each_dot(
                    [&](const Dot& dot) { everywhere = everywhere && replica_.everywhere(dot); });
                if (everywhere || mutants::removal_early) rows.push_back(row);
                return true;
              });
  std::size_t left = data::kRowsAtOnce;
  for (const std::string& row : rows) {
    const std::string key = row.substr(expiry_set().size());
    if (reclaimer_.is_scheduled(key) || rows_of(replica_).marks().awaited().contains(key)) continue;
    if (const std::optional<Moment> ttl = other_ttl(key)) {
      replica_.assign(row, encode_moment(*ttl));
      continue;
    }
    const std::optional<data::Removal> removal = data::removal_of(row);
    if (!removal || forget_beaten(*removal, row, left)) replica_.write(row, std::nullopt);
  }
}

}  // namespace capstan::ap::legacy
