#include "node/machine/archive_service.h"

#include <algorithm>
#include <utility>

#include "ap/engine/account_replies.h"
#include "ap/wire/packed.h"
#include "core/util/trace.h"
#include "datatypes/expiry.h"
#include "node/machine/orphan_report.h"

namespace capstan::node {
namespace {

// The number of an orphan is the epoch of its store, followed by this many bits for its position.
constexpr int kOrphanPositionBits = 33;

Conflict orphan_conflict(const Orphan& orphan, std::uint64_t number, const cp::Config& config) {
  ap::Loss loss{orphan.name};
  loss.loser.deletes = !orphan.value && !orphan.is_increment();
  loss.loser.value = orphan.added ? std::to_string(*orphan.added)
                                  : orphan.added_decimal.value_or(orphan.value.value_or(""));
  loss.winner.value = orphan.is_increment() ? "(orphaned increment)" : "(orphaned write)";
  Conflict conflict = ap::conflict_of(number, std::move(loss));
  const auto member = std::ranges::find(config.members, orphan.member, &Member::id);
  conflict.loser_id = (member != config.members.end() ? member->name : id_text(orphan.member)) +
                      ":0:" + std::to_string(number);
  conflict.rule = kOrphanRule;
  return conflict;
}

}  // namespace

VersionVector writes_known_to_log(const cp::Keyspaces& log, Epoch store) {
  return joined(cutover_vector(log, store).value_or(VersionVector()), reported_vector(log));
}

Reply ArchiveService::list(const ConflictsRequest& request) const {
  const cp::Keyspaces& keyspaces = log_.keyspaces();
  const cp::ConflictArchive::Counters counters = keyspaces.conflicts().counters();
  ConflictsResult out{.conflicts = {}, .total = counters.total, .dropped = counters.evicted};
  std::size_t bytes = 0;
  const auto add = [&](Conflict conflict, Epoch store) {
    if (out.conflicts.size() >= request.limit || bytes > kSyncSliceBytes) return false;
    conflict.epoch = store.value;
    conflict.keyspace = keyspaces.rules().of(key_of_row(conflict.key)).prefix;
    bytes += sizeof conflict + conflict.key.size() + conflict.loser_value.size() +
             conflict.winner_value.size();
    out.conflicts.push_back(std::move(conflict));
    return true;
  };
  keyspaces.conflicts().each(request.after, [&](std::uint64_t number, Epoch store, ByteView entry) {
    Reader in(entry);
    return add(ap::conflict_of(number, ap::read_loss(in)), store);
  });
  std::vector<KeyspaceRule> rules = keyspaces.rules().all();
  std::ranges::sort(rules, {}, [](const KeyspaceRule& rule) { return rule.proof.from; });
  for (const KeyspaceRule& rule : rules) {
    if (rule.mode != Mode::kCp || keyspaces.parked(rule) == 0) continue;
    out.total += keyspaces.parked(rule);
    if (request.after >> kOrphanPositionBits > rule.proof.from.value) continue;
    const std::uint64_t first = rule.proof.from.value << kOrphanPositionBits;
    const auto visit = [&](std::uint64_t position, const Orphan& orphan) {
      return orphan.name.empty() ||  // it stands for a removed member
             add(orphan_conflict(orphan, first + position, log_.raft().config()), rule.proof.from);
    };
    keyspaces.orphans().each_from(rule, std::max(request.after + 1, first) - first, visit);
  }
  return succeeded(std::move(out));
}

void ArchiveService::import(const ImportRequest& request, Answer answer) {
  const Epoch store{request.ended_epoch};
  std::optional<std::vector<ap::Loss>> losses;
  const auto take = [&](const std::string& chunk) -> std::optional<Refusal> {
    losses = ap::unpack_losses(chunk);
    const bool fits = chunk.size() <= kInputLimitsMax.request_bytes + kEntryBytesMax;
    if (!losses || !request.conflicts || !fits) return ap::import_malformed();
    return std::nullopt;
  };
  std::optional<Refusal> why;
  if (config_.cluster_version() < ClusterVersion::k4) {
    why = ap::import_needs_upgrade();
  } else if (!cutover_vector(log_.keyspaces(), store)) {
    why = ap::import_refusal(Reason::kInvalid, "the keyspace was dropped, or is switching.");
  } else if (!request.bytes.empty()) {
    why = chunks_.add(request, take);
  }
  if (why) return answer(refused(*std::move(why)));
  ImportResult result{.conflicts = log_.keyspaces().conflicts().counters().total};
  ap::put_vector(result.held, writes_known_to_log(log_.keyspaces(), store));
  result.replicated = result.held;
  if (!losses) return answer(succeeded(std::move(result)));
  log_.submit(internal_request(archive_step(store, *losses, config_.cluster_version())),
              [result = std::move(result), answer = std::move(answer)](Reply&& reply) mutable {
                if (reply.outcome == Outcome::kOk) reply.body = std::move(result);
                answer(std::move(reply));
              });
}

void ArchiveService::advance(Micros monotonic) {
  if (config_.cluster_version() < ClusterVersion::k4 || log_.is_witness()) return;
  if (!std::exchange(has_looked_, true)) unlisted_ = stores_.unlisted();
  if (current_) {
    current_->archiver.advance(monotonic);
    if (!current_->is_read || !current_->archiver.is_done()) return;
    if (!current_->has_failed) stores_.mark_listed(current_->path);
    current_.reset();
  }
  if (unlisted_.empty()) return;
  const auto [path, store] = std::move(unlisted_.back());
  unlisted_.pop_back();
  current_ = std::make_shared<SetAside>(
      SetAside{path, ConflictArchiver(log_, store, config_.cluster_version())});
  stores_.read_set_aside(
      path, writes_known_to_log(log_.keyspaces(), store),
      [job = current_](Result<std::vector<ap::Loss>> losses) {
        job->is_read = true;
        job->has_failed = !losses;
        if (losses) return job->archiver.add(*std::move(losses));
        trace(Level::kWarn, "store_orphaned",
              "cannot list the writes in " + job->path + ": " + losses.error().context);
      });
}

}  // namespace capstan::node
