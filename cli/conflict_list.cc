#include "cli/conflict_list.h"

#include <algorithm>
#include <chrono>
#include <optional>
#include <set>
#include <tuple>
#include <utility>
#include <vector>

#include "cli/tables.h"

namespace capstan::node {
namespace {

// The union of the members' copies of one log.
class LogUnion {
 public:
  // Without an epoch, it reads the archive.
  LogUnion(Cli& cli, std::optional<Epoch> epoch) : cli_(cli), epoch_(epoch) {}

  // Returns false if the member has not sent its whole log.
  bool read(const PeerStatus& member) {
    const std::optional<Endpoint> at = client_address(member);
    if (!at) return false;
    const std::string path = epoch_
                                 ? "/api/v1/conflicts?epoch=" + std::to_string(epoch_->value) + "&"
                                 : "/api/v1/conflicts/archive?";
    const auto deadline = std::chrono::steady_clock::now() +
                          std::chrono::microseconds(cli_.flags().micros("timeout"));
    for (std::uint64_t after = 0;;) {
      ApiAnswer answer =
          cli_.client().ask({*at, "GET", path + "after=" + std::to_string(after), ""});
      // A release before 0.4.0 has no archive.
      if (!epoch_ && answer.failure == ApiAnswer::Failure::kForeign) return true;
      if (answer.failure != ApiAnswer::Failure::kNone) return false;
      auto* page = std::get_if<ConflictsResult>(&answer.reply.body);
      if (page == nullptr) {
        const Reason reason = answer.reply.reason;
        if (!epoch_ && reason == Reason::kTimeout && std::chrono::steady_clock::now() < deadline) {
          continue;
        }
        if (reason != Reason::kWrongEpoch) refusal = std::move(answer);
        return !epoch_ && reason != Reason::kTimeout && reason != Reason::kRecovering;
      }
      dropped = std::max(dropped, page->dropped);
      for (const auto& [key, first, second] : page->conditions) {
        conditions.emplace(key, std::min(first, second), std::max(first, second));
      }
      if (page->conflicts.empty()) return true;
      after = page->conflicts.back().number;
      for (Conflict& conflict : page->conflicts) add(std::move(conflict));
      if (epoch_ && after >= page->total) return true;
    }
  }

  // By epoch, ID and row.
  std::map<std::tuple<std::uint64_t, std::string, std::string>, Conflict> entries;
  std::set<std::tuple<std::string, std::string, std::string>> conditions;
  std::uint64_t dropped = 0;
  std::optional<ApiAnswer> refusal;

 private:
  void add(Conflict conflict) {
    // Release 0.1.0 logs a delete that met another delete, although nothing was lost.
    if (conflict.loser_deletes && conflict.winner_deletes) return;
    // One member may have dropped the value, and only one may know the deadline.
    Conflict& kept =
        entries.try_emplace({conflict.epoch, conflict.loser_id, conflict.key}, conflict)
            .first->second;
    const std::int64_t expires_ms = std::max(kept.loser_expires_ms, conflict.loser_expires_ms);
    if (kept.loser_value.empty()) kept = std::move(conflict);
    kept.loser_expires_ms = expires_ms;
  }

  Cli& cli_;
  std::optional<Epoch> epoch_;
};

// A node that does not know the member of a former disk gives its 16 hexadecimal digits instead.
void drop_unnamed_twins(std::multimap<std::string, Conflict>& entries) {
  const auto is_unnamed = [](const auto& entry) {
    return entry.first.find_first_not_of("0123456789abcdef") == 16 && entry.first[16] == ':';
  };
  const auto rest_of = [](const auto& entry) {
    const std::string& id = entry.first;
    return entry.second.key + id.substr(std::min(id.find(':'), id.size()));
  };
  if (std::ranges::none_of(entries, is_unnamed)) return;
  std::set<std::string> named;
  for (const auto& entry : entries) {
    if (!is_unnamed(entry)) named.insert(rest_of(entry));
  }
  std::erase_if(entries, [&](const auto& entry) {
    return is_unnamed(entry) && named.contains(rest_of(entry));
  });
}

}  // namespace

OrExit<std::int64_t> read_deadline(Cli& cli, const std::string& key) {
  const auto answer =
      cli.ask_for<TxnResult>(TxnRequest{{}, {{DataRequest{{"pexpiretime", key}}}}, {}, true}, true);
  if (!answer) return std::unexpected(answer.error());
  for (const ResponseOp& response : answer->result().responses) {
    const auto* data = std::get_if<DataResult>(&response.result);
    if (const auto* ms = data != nullptr ? std::get_if<std::int64_t>(&data->value) : nullptr)
      return *ms;
  }
  cli.complain("the node has not returned the TTL of " + cli.shown(key) + ".");
  return std::unexpected(kExitRefused);
}

OrExit<ConflictList> read_conflicts(Cli& cli) {
  const auto members = cli.members_to_ask();
  if (!members) return std::unexpected(members.error());
  std::set<std::string> missing, lacks_archive;
  LogUnion archive(cli, std::nullopt);
  for (const PeerStatus& member : *members) {
    archive.refusal.reset();
    if (member.witness || archive.read(member)) continue;
    (archive.refusal ? lacks_archive : missing).insert(member.name);
  }
  const bool selects = cli.flags().has("keyspace");
  std::erase_if(archive.entries, [&](const auto& entry) {
    return selects && entry.second.keyspace != cli.flags().text("keyspace");
  });
  auto keyspaces = cli.ap_keyspaces(*members, !archive.entries.empty());
  if (!keyspaces) return std::unexpected(keyspaces.error());
  // A cluster that was founded in AP mode keeps its first log after the default keyspace has
  // switched. Any other cluster refuses the request for it.
  const auto is_first = [](const KeyspaceRule& rule) { return rule.epoch <= Epoch{1}; };
  const bool adds_first = !selects && std::ranges::none_of(*keyspaces, is_first);
  if (adds_first) keyspaces->push_back({.epoch = Epoch{1}});
  ConflictList list{.entries = {}, .evicted = archive.dropped};
  for (const KeyspaceRule& keyspace : *keyspaces) {
    LogUnion log(cli, keyspace.epoch);
    for (const PeerStatus& member : *members) {
      if (member.witness || missing.contains(member.name) || log.read(member)) continue;
      if (adds_first && is_first(keyspace)) continue;
      if (log.refusal) return std::unexpected(cli.refuse(*log.refusal, true));
      missing.insert(member.name);
    }
    for (auto& [key, conflict] : log.entries)
      list.entries.emplace(std::get<1>(key), std::move(conflict));
    for (const auto& [key, first, second] : log.conditions)
      list.conditions.push_back({key, first, second});
    list.dropped += log.dropped;
  }
  drop_unnamed_twins(list.entries);
  std::map<std::pair<std::uint64_t, std::string>, bool> is_taken;
  for (auto& [key, conflict] : archive.entries) {
    const std::string& id = conflict.loser_id;
    if (is_taken.try_emplace({conflict.epoch, id}, list.entries.contains(id)).first->second) {
      conflict.loser_id = std::to_string(conflict.epoch) + "/" + conflict.loser_id;
    }
    list.entries.emplace(conflict.loser_id, conflict);
  }
  missing.merge(lacks_archive);
  if (!missing.empty()) {
    cli.talk("(incomplete: the conflict log of " + listed({missing.begin(), missing.end()}) +
             " could not be read)");
  }
  return list;
}

}  // namespace capstan::node
