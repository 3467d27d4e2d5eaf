#include "node/server/monitor.h"

#include <algorithm>
#include <iterator>
#include <utility>
#include <vector>

#include "core/util/trace.h"
#include "cp/engine/engine.h"
#include "node/config/terminal.h"
#include "node/server/process_memory.h"

namespace capstan::node {

void Monitor::tick() {
  track_outage();
  const cp::Engine* engine = node_.machine.log();
  const MemberId leader = engine != nullptr ? engine->raft().leader() : MemberId{};
  if (std::exchange(leader_, leader) != leader && leader) ++leader_changes_;
}

void Monitor::track_outage() {
  constexpr Micros kReminderInterval = 30 * kSecond;
  const std::string& name = node_.config.name;
  const std::uint64_t failed = node_.requests.totals().failed;
  if (node_.machine.can_commit()) {
    if (outage_) {
      past_outages_ += now() - outage_->since;
      trace(Level::kInfo, was_ready_ ? "quorum_regained" : "serving",
            name + (was_ready_ ? " can commit writes again" : " can commit writes"),
            {{"after", seconds_text(now() - outage_->since)},
             {"refused", std::to_string(failed - outage_->failed_before)}});
    }
    outage_.reset();
    was_ready_ = true;
    return;
  }
  // The CP engine logs the start of its outages, with their cause.
  if (!outage_ && was_ready_) {
    const std::string cause = node_.machine.level_problems().refusal;
    if (!cause.empty()) trace(Level::kWarn, "quorum_lost", cause);
  }
  if (!outage_) outage_ = {.since = now(), .logged_at = now(), .failed_before = failed};
  if (now() - outage_->logged_at < kReminderInterval) return;
  outage_->logged_at = now();
  std::string missing;
  const StatusResult status = node_.machine.describe();
  for (const PeerStatus& peer : status.peers) {
    if (!peer.self && !peer.reachable) missing += (missing.empty() ? "" : ",") + peer.name;
  }
  trace(Level::kWarn, "still_minority", name + " still cannot commit writes",
        {{"since", seconds_text(now() - outage_->since)},
         {"missing", missing.empty() ? "nobody" : missing},
         {"refused", std::to_string(failed - outage_->failed_before)}});
}

void Monitor::log_catch_up() {
  constexpr Micros kInterval = 10 * kSecond;
  const std::vector<CatchUpStatus> groups = node_.machine.catch_up();
  if (groups.empty()) return catch_up_logged_at_.reset();
  if (catch_up_logged_at_ && now() - *catch_up_logged_at_ < kInterval) return;
  catch_up_logged_at_ = now();
  for (const CatchUpStatus& group : groups) {
    trace(group.exceeds_link ? Level::kWarn : Level::kInfo, "behind",
          catch_up_text(node_.config.name, group));
  }
}

void Monitor::observe() {
  log_catch_up();
  health_.observe(node_.machine);
  problems_.observe(node_.config, node_.machine, *node_.peers.transport());
  const std::vector<StoreStatus> all = node_.stores.statuses();
  const auto full = std::ranges::find_if(
      all, [](const StoreStatus& store) { return !store.space_problem.empty(); });
  if ((full == all.end()) == has_space_) return;
  has_space_ = !has_space_;
  if (has_space_) {
    trace(Level::kInfo, "space_regained", "disk space is available again; accepting writes");
  } else {
    trace(Level::kWarn, "no_space",
          "the disk is nearly full; refusing writes until space is freed, still serving reads",
          {{"data", full->path}, {"why", full->space_problem}});
  }
}

net::Health Monitor::health(bool for_status) const {
  net::Health found = health_.assess(node_.machine, node_.stores.statuses());
  problems_.explain(found, for_status);
  return found;
}

void Monitor::complete_status(StatusResult& status, Epoch keyspace) const {
  node_.peers.describe_links(status.peers);
  for (const PeerStatus& peer : status.peers) {
    if (peer.self) continue;
    const net::PeerState link = node_.peers.transport()->state(peer.id);
    if (!link.mismatch.empty()) status.errors.push_back(link.mismatch);
  }
  for (const net::LabFault& fault : node_.faults.active()) {
    status.errors.push_back(
        "lab: " + node_.config.name + ' ' + fault_text(fault) +
        (fault.is_permanent() ? "" : " for " + seconds_text(fault.remaining) + " more"));
  }
  if (!keyspace) {
    std::ranges::move(health_.problems(node_.machine, node_.stores.statuses()),
                      std::back_inserter(status.errors));
  }
  problems_.explain(status);
  const net::Health now_health = health(true);
  status.lifecycle.ready = now_health.ready;
  status.lifecycle.unready.clear();
  for (const net::HealthCheck& check : now_health.checks) {
    if (!check.ok) status.lifecycle.unready.push_back(check.detail);
  }
  node_.requests.data().tell(status, keyspace, now());
  status.uptime = now() - started_.monotonic;
  status.resident_bytes = process_memory().resident_bytes;
}

}  // namespace capstan::node
