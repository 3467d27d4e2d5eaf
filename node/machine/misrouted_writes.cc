#include "node/machine/misrouted_writes.h"

#include <algorithm>
#include <vector>

#include "ap/gossip/members.h"
#include "ap/replica/cell.h"
#include "core/util/limits.h"
#include "node/machine/mutants.h"
#include "node/machine/orphan_report.h"

namespace capstan::node {

std::optional<std::string> collect_rows(const cp::Keyspaces& keyspaces, const KeyspaceRule& rule,
                                        const Table& cells, const std::string& from,
                                        ap::Engine::StoredRows& rows) {
  constexpr std::size_t kRowsMax = 1000, kCellsMax = 20'000;
  std::optional<std::string> next;
  std::size_t visited = 0, bytes = 0;
  for (const cp::Keyspaces::Area& area : keyspaces.areas_of(rule)) {
    if (next || area.to <= from) continue;
    cells.scan(Space::kCell, std::max(area.from, from), area.to, [&](ByteView name, ByteView cell) {
      if (++visited > kCellsMax || rows.size() >= kRowsMax || bytes > kRequestBytesMax) {
        next = name;
      } else if (!ap::is_tombstone(cell)) {
        rows.emplace_back(name, cell);
        bytes += name.size() + cell.size();
      }
      return !next;
    });
  }
  return next;
}

// A leaving member may be outside the Raft group, where no read succeeds. It stores the fence of a
// switch before the cutover, and stays in the group until it has stored the end of that fence.
bool MisroutedWrites::must_read_rules(ClusterVersion version) const {
  if (mutants::salvage_trusts_old_rules) return false;
  if (mutants::leaving_salvage_waits) return true;
  // At cluster version 1, the leader removes a leaving member without its confirmation.
  if (version < ClusterVersion::k2) return own_.members().standing() != ap::Standing::kLeaving;
  if (!own_.members().must_leave()) return true;
  const bool is_fenced = std::ranges::any_of(log_.keyspaces().rules().all(), &KeyspaceRule::fenced);
  return (is_fenced || !log_.knows_keyspaces()) && !mutants::leaving_salvage_ignores_fence &&
         log_.raft().config().is_member(log_.raft().self());
}

// Only a leader can tell whether the last cutover was committed.
void MisroutedWrites::inform_salvage(ClusterVersion version) {
  if (!own_.keeps_back()) return;
  if (rules_read_.succeeded() || !must_read_rules(version)) {
    own_.set_moved_writes(moved_writes());
  } else if (!rules_read_.waits()) {
    rules_read_.submit(log_, barrier());
  }
}

bool MisroutedWrites::advance(std::uint64_t tick, Micros monotonic) {
  if (tick == tick_) return true;
  const bool has_inner = std::ranges::any_of(log_.keyspaces().rules().all(),
                                             [this](const auto& rule) { return is_inner(rule); });
  if (has_inner && own_.busy() && !mutants::busy_tick_skips_eviction) return false;
  tick_ = tick;
  if (has_inner && !own_.busy() && !mutants::misrouted_hidden) step(monotonic);
  return true;
}

void MisroutedWrites::step(Micros monotonic) {
  const KeyspaceRule& outer = log_.keyspaces().rules().own();
  if (outer.proof.from == epoch_ && !outer.without.empty()) return;
  if (!pass_ && pass_is_due(monotonic)) pass_ = Pass{.deletes = found_};
  if (!pass_) return;
  if (batch_ && !settle(*batch_, pass_->deletes)) return;
  batch_.reset();
  scan(*pass_, monotonic);
}

bool MisroutedWrites::is_inner(const KeyspaceRule& rule) const {
  if (rule.prefix == prefix_) return rule.epoch > epoch_ && !mutants::founding_rows_kept;
  return rule.prefix.starts_with(prefix_);
}

// A scan makes the store sort its memtable, so it is rare in a steady state.
bool MisroutedWrites::pass_is_due(Micros now) {
  constexpr Micros kShortInterval = 250 * kMillisecond, kLongInterval = 30 * kSecond;
  constexpr Micros kDeleteDelay = 1500 * kMillisecond, kAlertFor = 10 * kSecond;
  const auto reachable =
      std::ranges::count_if(own_.peer_progress(), &ap::Engine::PeerProgress::reachable);
  const std::pair circumstances{
      log_.keyspaces().last_epoch().value,
      own_.vector().entries().size() * (kMembersMax + 1) + static_cast<std::size_t>(reachable)};
  if (std::exchange(circumstances_, circumstances) != circumstances || found_) changed_at_ = now;
  const Micros usual = now - changed_at_ < kAlertFor ? kShortInterval : kLongInterval;
  return now - last_pass_ >= (found_ ? kDeleteDelay : usual);
}

void MisroutedWrites::scan(Pass& pass, Micros now) {
  const Table& cells = own_.rows();
  if (!cells.prepare_scan(Space::kCell)) return;
  for (const KeyspaceRule& rule : log_.keyspaces().rules().all()) {
    const bool moving = rule.within && !mutants::misrouted_while_moving;
    if (!is_inner(rule) || rule.prefix < pass.prefix || moving) continue;
    Batch batch{rule.prefix, rule.epoch};
    const std::string from = rule.prefix == pass.prefix ? pass.next : std::string();
    const auto next = collect_rows(log_.keyspaces(), rule, cells, from, batch.rows);
    pass.prefix = next ? rule.prefix : rule.prefix + '\0';
    pass.next = next.value_or("");
    if (batch.rows.empty() && !next) continue;
    if (batch.rows.empty()) return;
    pass.found = true;
    batch.barrier.submit(log_, barrier());
    batch_ = std::move(batch);
    return;
  }
  found_ = pass.found;
  last_pass_ = now;
  pass_.reset();
}

// Returns false while the batch has to wait.
bool MisroutedWrites::settle(const Batch& batch, bool deletes) {
  if (!batch.barrier.succeeded()) return !batch.barrier.waits();
  const KeyspaceRule* rule = log_.keyspaces().rules().find(batch.prefix);
  if (rule == nullptr || rule->epoch != batch.epoch) return true;
  const std::optional<KeyspaceRule> report = first_migration(*rule);
  const bool has_orphans = report && report->prefix.empty() && !mutants::orphan_also_misrouted;
  own_.evict_rows(batch.rows, report ? cutover_vector(*report) : VersionVector(),
                  has_orphans ? reported_vector(log_.keyspaces()) : VersionVector(), deletes);
  return true;
}

std::map<std::string, VersionVector> MisroutedWrites::moved_writes() const {
  std::map<std::string, VersionVector> moved;
  for (const KeyspaceRule& rule : log_.keyspaces().rules().all()) {
    if (!is_inner(rule) || (rule.within && rule.mode == Mode::kAp)) continue;  // no cutover yet
    if (const auto report = first_migration(rule)) moved[rule.prefix] = cutover_vector(*report);
  }
  return moved;
}

// The oldest inner keyspace around the rows is the one that took them from this store. Its first
// migration report has the version vector of that moment.
std::optional<KeyspaceRule> MisroutedWrites::first_migration(const KeyspaceRule& rule) const {
  std::optional<KeyspaceRule> oldest;
  for (const KeyspaceRule& around : log_.keyspaces().rules().all()) {
    if (!is_inner(around) || !rule.prefix.starts_with(around.prefix)) continue;
    const KeyspaceRequest request{.action = KeyspaceRequest::Action::kCertificates,
                                  .rule = {.prefix = around.prefix}};
    const std::vector<KeyspaceRule> reports = log_.keyspaces().answer(request).rules;
    if (reports.empty() || (oldest && oldest->epoch < reports.front().epoch)) continue;
    oldest = reports.front();
  }
  return oldest;
}

}  // namespace capstan::node
