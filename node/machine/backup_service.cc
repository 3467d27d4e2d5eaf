#include "node/machine/backup_service.h"

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "ap/engine/engine.h"
#include "core/util/trace.h"
#include "cp/engine/engine.h"
#include "engine/catalog.h"
#include "node/machine/backup_format.h"
#include "node/machine/group_table.h"
#include "node/machine/mutants.h"
#include "node/machine/requests.h"

namespace capstan::node {
namespace {

constexpr Micros kBackupPeerWait = 2 * kSecond;    // then it continues with a warning
constexpr Micros kBackupStoreWait = 10 * kSecond;  // then it is refused
constexpr Micros kBackupClientWait = 30 * kSecond;
constexpr std::size_t kBackupsQueuedMax = 16;
constexpr Micros kBackupRetryInterval = 100 * kMillisecond;

Refusal backup_shutdown() { return {Reason::kShuttingDown, "refused: the node is shutting down."}; }

}  // namespace

// Uses `service_` only while it is in the service's queue.
class BackupService::Stream final : public BackupStream {
 public:
  Stream(BackupService& service, Caller caller, std::function<void()> ready, BackupFormat format)
      : service_(service), caller_(std::move(caller)), ready_(std::move(ready)), format_(format) {
    refusal_ = service.stopping_ ? backup_shutdown() : denied();
    if (!refusal_ && service.queue_.size() == kBackupsQueuedMax) {
      refusal_ = refusal(Reason::kOverloaded, "has too many backups waiting. Try again later.");
    }
    queued_ = !refusal_;
    if (queued_) service.queue_.push_back(this);
  }
  ~Stream() override { release(); }
  Stream(const Stream&) = delete;
  Stream& operator=(const Stream&) = delete;

  std::optional<std::expected<Piece, Refusal>> next() override {
    if (refusal_) return std::unexpected(*refusal_);
    if (!prepared_ || !encoder_) return std::nullopt;
    waiting_since_ = service_.groups_.now().monotonic;
    Result<std::string> bytes = encoder_->next(kBackupPieceBytes);
    if (!bytes) {
      abandon({Reason::kCorrupt, "refused: " + bytes.error().context});
      return std::unexpected(*refusal_);
    }
    const BackupManifest& manifest = encoder_->manifest();
    Piece piece{{manifest.cluster, service_.config_.self, manifest.revision, manifest.applied.term},
                *std::move(bytes)};
    piece.last = piece.bytes.empty();
    if (piece.last) release();
    return piece;
  }

  void tick(bool knows_keyspaces) {
    const Micros now = service_.groups_.now().monotonic;
    if (!waiting_since_) waiting_since_ = now;
    const Micros waited = now - *waiting_since_;
    if (!encoder_) {
      if (waited >= next_attempt_) try_to_begin(knows_keyspaces, waited);
    } else if (!prepared_) {
      waiting_since_ = now;
      prepared_ = !encoder_->prepare_some();
      if (prepared_) ready_();
    } else if (waited >= kBackupClientWait) {
      cancel({Reason::kTimeout, "refused: the backup made no progress for " +
                                    seconds_text(kBackupClientWait) + ". Try again."});
    }
  }

  void store_closing(GroupId id) {
    if (!encoder_ || !encoder_->needs_store(id)) return;
    cancel({Reason::kRecovering,
            "refused: a keyspace switched mode or was dropped during the backup. Try again."});
  }

  void cancel(Refusal why) {
    abandon(std::move(why));
    ready_();
  }

  void abandon(Refusal why) {
    trace(Level::kWarn, "backup_failed", service_.config_.name + ": " + why.detail);
    refusal_ = std::move(why);
    release();
  }

 private:
  void release() {
    encoder_.reset();
    if (std::exchange(queued_, false)) std::erase(service_.queue_, this);
  }

  Refusal refusal(Reason reason, const std::string& detail) const {
    return {reason, "refused: " + service_.config_.name + " " + detail};
  }

  std::optional<Refusal> denied() const {
    const RequestBody root_only = HashRequest{};
    return service_.groups_.default_group().denied(caller_, root_only);
  }

  // The CP group of an AP cluster holds nothing before the first keyspace.
  const ReplicationGroup* cp_group() const {
    const ReplicationGroup* group = service_.groups_.find(kRaftGroup);
    if (group == nullptr || group == &service_.groups_.default_group()) return group;
    return group->cp()->keyspaces().last_epoch() > service_.config_.epoch ? group : nullptr;
  }

  // After a linearizable read, the node has applied every entry that was committed before it.
  bool passed_read_barrier() {
    cp::Engine* log = service_.groups_.log();
    if (log == nullptr || log->is_witness()) return true;
    if (!barrier_.waits() && !barrier_.succeeded()) {
      barrier_.submit(*log, AlarmRequest{.action = AlarmRequest::Action::kList, .member = {}});
    }
    return barrier_.succeeded();
  }

  // Returns a warning for each reason why other members may hold earlier writes.
  std::set<std::string> catch_up() {
    const std::string& name = service_.config_.name;
    std::set<std::string> warnings;
    if (!passed_read_barrier()) {
      warnings.insert(name +
                      " could not confirm its CP data with a quorum. Other members may hold "
                      "newer writes and keyspaces.");
    }
    for (const ReplicationGroup& group : service_.groups_.all()) {
      if (group.retired || group.mode() != Mode::kAp) continue;
      for (const ap::Engine::PeerProgress& peer : group.ap()->peer_progress()) {
        if (!peer.reachable) {
          warnings.insert(peer.name + " was unreachable and may hold additional AP writes.");
          continue;
        }
        const auto target = targets_.try_emplace({group.id, peer.name}, peer.announced).first;
        if (!peer.synced || !group.ap()->vector().covers(target->second)) {
          warnings.insert(peer.name + " was still syncing and may hold additional AP writes.");
        }
      }
    }
    return warnings;
  }

  // Whether the node lacks entries of the conflict log that existed when the backup was requested.
  bool lacks_conflicts() {
    bool lacks = service_.owes_conflicts_ && barrier_.succeeded();
    for (const ReplicationGroup& group : service_.groups_.all()) {
      if (group.retired || group.mode() != Mode::kAp) continue;
      group.ap()->hurry_conflicts();
      for (const ap::Engine::PeerProgress& peer : group.ap()->peer_progress()) {
        if (!peer.reachable || !peer.synced) continue;
        const auto first =
            conflict_targets_.try_emplace({group.id, peer.name}, peer.conflicts).first;
        lacks = lacks || peer.conflicts_copied < std::min(first->second, peer.conflicts);
      }
    }
    return lacks && !mutants::backup_omits_conflicts;
  }

  // A backup needs all rows of a sync (ap/replica/sync_stage.h), however long their merge takes.
  bool merge_has_advanced() {
    std::uint64_t state = 0;
    for (const ReplicationGroup& group : service_.groups_.all()) {
      if (group.retired || group.mode() != Mode::kAp) continue;
      const ap::Engine::Fingerprint replica = group.ap()->fingerprint();
      if (replica.merges_sync) state += replica.ahead_hash;
    }
    return std::exchange(merge_state_, state) != state && !mutants::backup_ignores_merge;
  }

  void try_to_begin(bool knows_keyspaces, Micros waited) {
    std::set<std::string> warnings = catch_up();
    if (!warnings.empty() && waited < kBackupPeerWait) return;
    if (lacks_conflicts()) {
      if (waited < kBackupStoreWait / 2) return;
      warnings.insert("The conflict log was still being copied and may be incomplete.");
    }
    const EngineConfig& config = service_.config_;
    NodeSnapshot snapshot{{.cluster = config.cluster,
                           .mode = service_.groups_.default_group().mode(),
                           .member = config.name,
                           .time = service_.groups_.now().wall,
                           .warnings = {warnings.begin(), warnings.end()}}};
    snapshot.note_cluster_version(config.cluster_version());
    // A node that was catching up may have learned only now that auth is enabled.
    std::optional<Refusal> refused = denied();
    if (!refused && !knows_keyspaces) refused = not_ready("has not loaded the keyspace list");
    if (!refused) refused = add_stores(snapshot);
    if (refused) {
      next_attempt_ = waited + kBackupRetryInterval;
      if (merge_has_advanced()) give_up_at_ = waited + kBackupStoreWait;
      if (refused->reason != Reason::kRecovering || waited >= give_up_at_) cancel(*refused);
      return;
    }
    BackupManifest& manifest = snapshot.manifest;
    // Until a rolling upgrade ends, prefer the format that the previous release can restore.
    if (config.cluster_version() < ClusterVersion::k2 && manifest.mode == Mode::kCp &&
        manifest.stores.size() == 1 && manifest.warnings.empty()) {
      manifest.version = 1;
    }
    trace(Level::kInfo, "backup_begun",
          config.name + ": revision " + std::to_string(manifest.revision.value));
    service_.warnings_.clear();
    for (const std::string& text : manifest.warnings) {
      trace(Level::kWarn, "backup_warning", text);
      service_.warnings_.push_back("the latest backup may lack writes: " + text);
    }
    // An etcd database without any of the keys would restore as an empty store, without an error.
    const bool converts = format_ != nullptr && manifest.mode == Mode::kCp &&
                          manifest.version > 1 && service_.groups_.rules().own().mode == Mode::kCp;
    encoder_ = converts ? format_(std::move(snapshot))
                        : std::make_unique<BackupEncoder>(std::move(snapshot));
  }

  Refusal not_ready(const std::string& why) const {
    return refusal(Reason::kRecovering,
                   why +
                       ". Retry, or use another node. If the other members are lost, use capstan "
                       "restore-backup --from-data-dir.");
  }

  // AP keyspaces come first, because their stores can close while the backup runs.
  std::optional<Refusal> add_stores(NodeSnapshot& snapshot) const {
    const ReplicationGroup* log = cp_group();
    if (log != nullptr && !log->cp()->is_witness()) {
      const Index recovered = std::min(service_.recovered_index_.value_or(Index{UINT64_MAX}),
                                       log->cp()->raft().log().last_index());
      if (!barrier_.succeeded() && log->cp()->applied() < recovered) {
        return not_ready("has restarted and needs a quorum to apply its Raft log");
      }
      snapshot.describe(service_.groups_.rules());
      for (const KeyspaceRule& rule : service_.groups_.rules().all()) {
        if (auto refused = add_keyspace(rule, snapshot)) return refused;
      }
    }
    const ReplicationGroup& own = service_.groups_.default_group();
    if (log != nullptr && log != &own) {
      if (auto refused = add_store(*log, "", snapshot)) return refused;
    }
    return add_store(own, "", snapshot);
  }

  std::optional<Refusal> add_keyspace(const KeyspaceRule& rule, NodeSnapshot& snapshot) const {
    const std::string keyspace = "keyspace \"" + rule.prefix + "\"";
    if (rule.mode == Mode::kCp && !rule.without.empty()) {
      if (std::ranges::find(rule.without, service_.config_.self) != rule.without.end()) {
        return not_ready("has not yet reported its orphans in " + keyspace);
      }
      snapshot.manifest.warnings.push_back("A member that was excluded from the mode switch of " +
                                           keyspace + " may hold additional writes.");
    }
    if (may_be_cleared(rule) && !mutants::backup_ignores_fence) {
      return not_ready("has not seen the switch of " + called(rule) + " complete");
    }
    if (!has_own_ap_store(rule)) return {};
    if (const ReplicationGroup* group = service_.groups_.find(ap_group(rule.ap_epoch()))) {
      return add_store(*group, rule.prefix, snapshot);
    }
    if (rule.leaving) return {};  // the CP store still serves it
    return not_ready("has not opened " + keyspace);
  }

  static std::optional<Refusal> add_store(const ReplicationGroup& group, const std::string& prefix,
                                          NodeSnapshot& snapshot) {
    auto rows = group.mode() == Mode::kCp ? group.cp()->snapshot() : group.ap()->snapshot();
    if (!rows) return std::move(rows.error());
    StatusResult status;
    group.engine->describe(status);
    BackupManifest& manifest = snapshot.manifest;
    snapshot.note_revision(group.id, status.revision);
    if (group.mode() == Mode::kCp) manifest.applied = {{status.term}, group.cp()->applied()};
    snapshot.add({group.id, prefix, status.keys}, *std::move(rows));
    return {};
  }

  BackupService& service_;
  Caller caller_;
  std::function<void()> ready_;
  BackupFormat format_;
  bool queued_ = false, prepared_ = false;
  std::optional<Micros> waiting_since_;
  Micros next_attempt_ = 0, give_up_at_ = kBackupStoreWait;
  std::uint64_t merge_state_ = 0;
  InternalRequests barrier_;
  std::map<std::pair<GroupId, std::string>, VersionVector> targets_;  // by group and peer
  std::map<std::pair<GroupId, std::string>, std::uint64_t> conflict_targets_;
  std::unique_ptr<BackupWriter> encoder_;
  std::optional<Refusal> refusal_;
};

BackupService::BackupService(const EngineConfig& config, GroupTable& groups)
    : config_(config), groups_(groups) {
  groups_.before_erase([this](GroupId id) {
    if (!queue_.empty()) queue_.front()->store_closing(id);
  });
}

BackupService::~BackupService() {
  groups_.before_erase(nullptr);
  while (!queue_.empty()) queue_.front()->abandon(backup_shutdown());
}

std::unique_ptr<BackupStream> BackupService::open(const Caller& caller, std::function<void()> ready,
                                                  BackupFormat format) {
  return std::make_unique<Stream>(*this, caller, std::move(ready), format);
}

void BackupService::begin_turn() {
  if (recovered_index_) return;
  if (const cp::Engine* log = groups_.log()) recovered_index_ = log->raft().log().last_index();
}

void BackupService::tick(bool knows_keyspaces, bool owes_conflicts) {
  owes_conflicts_ = owes_conflicts;
  if (!queue_.empty()) queue_.front()->tick(knows_keyspaces);
}

void BackupService::stop() {
  stopping_ = true;
  while (!queue_.empty()) queue_.front()->cancel(backup_shutdown());
}

}  // namespace capstan::node
