#include "cli/copy_audit.h"

#include <algorithm>
#include <array>

namespace capstan::node::redis_copy {
namespace {

using Writes = Activity::Writes;

// Empty if the field is missing or the counter was reset.
std::optional<std::int64_t> growth(const Info& before, const Info& after, const char* field) {
  const auto first = before.number(field), second = after.number(field);
  if (!first || !second || *second < *first) return std::nullopt;
  return *second - *first;
}

bool statistics_were_reset(const Info& before, const Info& after) {
  return !growth(before, after, "total_commands_processed");
}

// A save resets rdb_changes_since_last_save. Redis 6.2 lacks rdb_saves, and a command can save
// twice within the second that its time shows.
bool may_have_saved(const Info& before, const Info& after) {
  constexpr std::array kFields{"rdb_saves", "rdb_last_save_time", "cmdstat_save", "cmdstat_bgsave",
                               "cmdstat_flushall"};
  return std::ranges::any_of(
      kFields, [&](const char* field) { return before.text(field) != after.text(field); });
}

Words write_commands_since(Server& server, const Info& before) {
  std::map<std::string, std::int64_t> earlier = before.calls();
  Words names;
  for (const auto& [name, calls] : server.info().calls()) {
    if (calls > earlier[name] && server.describe_command(name).writes) names.push_back(name);
  }
  return names;
}

void find_redis_writes(Server& server, const Info& before, Activity& activity) {
  const Info& after = server.info();
  const auto changes = may_have_saved(before, after)
                           ? std::nullopt
                           : growth(before, after, "rdb_changes_since_last_save");
  if (changes == 0) {
    activity.writes = Writes::kNone;
    return;
  }
  const Words names = write_commands_since(server, before);
  for (const std::string& name : names)
    activity.commands += (activity.commands.empty() ? "" : ", ") + name;
  // A primary sends its expiries to a replica as deletions.
  const auto deletes = [](const std::string& name) { return name == "del" || name == "unlink"; };
  if (server.is_replica() && before.has_expiring_keys() && !names.empty() &&
      std::ranges::all_of(names, deletes)) {
    activity.writes = Writes::kPossible;
  } else if (changes || !names.empty()) {
    activity.writes = Writes::kCertain;
  } else if (!statistics_were_reset(before, after) && server.describe_command("set").writes &&
             !after.calls().empty()) {
    activity.writes = Writes::kNone;
  }
}

// Capstan never resets its counter, which can include expiries.
Writes capstan_writes(const Info& before, const Info& after) {
  const auto changes = growth(before, after, "rdb_changes_since_last_save");
  if (!changes) return Writes::kUnknown;
  if (*changes == 0) return Writes::kNone;
  return before.has_expiring_keys() ? Writes::kPossible : Writes::kCertain;
}

bool is_stale_replica(const Info& info) {
  return !info.is_capstan() && info.text("role") == "slave" &&
         (info.text("master_link_status") == "down" || info.text("master_sync_in_progress") == "1");
}

Finding stale_replica() {
  return failure(
      "the source is a replica without a link to its primary, so its data may be stale. Copy from "
      "the primary. If the primary is lost, run REPLICAOF NO ONE on the replica.");
}

void audit_completeness(const Server& source, Findings& findings) {
  if (is_stale_replica(source.info())) {
    findings.push_back(stale_replica());
  } else if (source.is_replica()) {
    findings.push_back(warning(
        "the source is a replica. It is stale if it has not received all writes of its primary. "
        "Prefer the primary."));
  }
  if (source.is_sharded()) {
    findings.push_back(warning("the source is one shard of a Redis Cluster. Copy each primary."));
  }
  if (source.may_lack_writes()) {
    findings.push_back(warning(
        "the source node cannot reach all members or is catching up, so its data may be stale. "
        "Wait until capstan status shows convergence."));
  }
}

void audit_memory(const Task& task, Findings& findings) {
  Reader& reader = task.source.reader();
  const std::optional<std::int64_t> free = reader.free_bytes();
  if (!free || task.allows_eviction) return;
  if (*free < reader.needed_bytes()) {
    findings.push_back(failure(
        "the source has " + std::to_string(std::max<std::int64_t>(*free, 0) >> 10) +
        " KiB free below its maxmemory, so reading it could evict keys. Raise maxmemory by 2 MiB, "
        "set maxmemory-policy to noeviction, or add --allow-eviction."));
  } else if (!reader.has_scripts()) {
    findings.push_back(warning(
        "the source can evict keys and refuses EVAL_RO, so large collections are read one element "
        "at a time. On Redis 7.0 or later, permit EVAL_RO for a faster copy."));
  }
}

void audit_writes(const Task& task, const Activity& activity, bool is_whole, Findings& findings) {
  const std::string written = "the source was written during the run" +
                              (activity.commands.empty() ? "" : " (" + activity.commands + ")") +
                              ". ";
  if (activity.writes == Writes::kUnknown) {
    findings.push_back(
        warning("the source's write counters cannot be examined. Check that all clients have "
                "stopped."));
  } else if (activity.writes == Writes::kPossible) {
    findings.push_back(
        warning("the source was written during the run, or its keys expired. Check that all "
                "clients have stopped."));
  } else if (activity.writes == Writes::kNone) {
    return;
  } else if (task.action == Action::kDryRun) {
    findings.push_back(warning(written + "Stop its clients before the copy."));
  } else if (!is_whole) {
    findings.push_back(warning(written + "Check that no client uses the selected keys."));
  } else {
    findings.push_back(failure(
        written +
        "Stop its clients, delete the copied keys from the target and copy again. --replace does "
        "not remove the keys that the source has deleted."));
  }
}

}  // namespace

Activity activity_since(Server& server, const Info& before) {
  Activity activity;
  if (!before.is_available()) return activity;
  server.read_info();
  const Info& after = server.info();
  if (!after.is_available()) return activity;
  if (!statistics_were_reset(before, after))
    activity.evicted = growth(before, after, "evicted_keys");
  if (after.is_capstan()) {
    activity.writes = capstan_writes(before, after);
  } else {
    find_redis_writes(server, before, activity);
  }
  return activity;
}

Findings audit_start(const Task& task) {
  Findings findings;
  if (!task.source.info().is_available()) {
    findings.push_back(warning(
        "the source cannot be examined, because it refuses INFO. Its free memory, evictions, "
        "writes and replication link are unknown. Permit INFO for the user."));
  }
  if (!task.target.info().is_available()) {
    findings.push_back(
        warning("the target cannot be examined, because it refuses INFO. Its evictions are "
                "unknown. Permit INFO for the user."));
  }
  audit_completeness(task.source, findings);
  audit_memory(task, findings);
  return findings;
}

Findings audit_source(const Task& task, const Info& before, const Activity& activity,
                      bool is_whole) {
  Findings findings;
  if (!before.is_available()) return findings;  // audit_start() has warned
  if (is_stale_replica(task.source.info())) findings.push_back(stale_replica());
  // The counters of a shared server include the writes of the copy.
  if (task.action != Action::kCopy || !task.source.shares_data_with(task.target))
    audit_writes(task, activity, is_whole, findings);
  if (!activity.evicted) {
    findings.push_back(warning("the source's eviction counter cannot be examined."));
  } else if (*activity.evicted > 0) {
    std::string text = "the source evicted " + std::to_string(*activity.evicted) +
                       " keys during the run. Stop its clients, or raise its maxmemory.";
    findings.push_back(task.tolerates_loss() ? warning(std::move(text)) : failure(std::move(text)));
  }
  return findings;
}

Findings audit_target(const Task& task, const Activity& whole_run, const Activity& comparison) {
  Findings findings;
  if (whole_run.evicted > 0) {
    std::string text = "the target evicted " + std::to_string(whole_run.evicted.value_or(0)) +
                       " keys during the run. Raise its maxmemory or quota, and copy again.";
    // The comparison lists each copied key that was evicted before it began.
    findings.push_back(comparison.evicted == 0 ? warning(std::move(text))
                                               : failure(std::move(text)));
  } else if (!whole_run.evicted && task.target.info().is_available()) {
    findings.push_back(warning("the target's eviction counter cannot be examined."));
  }
  if (comparison.writes == Writes::kCertain) {
    findings.push_back(
        warning("another client wrote to the target during the comparison. Check that it does not "
                "use the copied keys."));
  }
  if (task.target.may_lack_writes()) {
    findings.push_back(
        warning("the target node cannot reach all members or is catching up. Wait until capstan "
                "status shows convergence before clients start."));
  }
  return findings;
}

}  // namespace capstan::node::redis_copy
