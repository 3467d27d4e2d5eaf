#include "node/startup/store_plan.h"

#include <filesystem>

#include "core/storage/incarnation.h"
#include "core/util/check.h"
#include "core/util/mutants.h"
#include "node/startup/foreign_files.h"

namespace capstan::node {
namespace {

Status check_new_store(const StoreFiles& found, const DataDirOptions& options, bool refills) {
  if (!refills && found.has_receipt) {
    return unrepairable(options.path, {ErrorCode::kCorrupt, "its files are missing"},
                        ", or delete " + options.receipt + " to continue without this data");
  }
  return check_no_foreign_files(options.path, found);
}

std::unexpected<Error> incomplete_store(const std::string& path, const char* has,
                                        const char* lacks) {
  return fail(ErrorCode::kMismatch,
              "the data directory " + path + " has " + has + " but no " + lacks +
                  ": acknowledged state is missing, so the node cannot safely resume as the same "
                  "member. Restore the whole directory, or empty it so that the node rejoins");
}

Status check_store(const StoreFiles& found, const DataDirOptions& options, bool refills) {
  const std::string& path = options.path;
  if (!found.identity) {
    if (Status empty = check_new_store(found, options, refills); !empty) return empty;
  }
  if (options.restores ? found.identity.has_value() : found.has(kRestoringMarker)) {
    return fail(ErrorCode::kMismatch,
                "the data directory " + path +
                    " contains an incomplete restore; empty it and restore again");
  }
  if (found.identity) {
    const Result<Identity>& identity = *found.identity;
    if (!identity) return fail(identity.error().code, path + ": " + identity.error().context);
    if (Status same = check_identity(*identity, options.want, path); !same) return same;
    if (!found.has_wal && !refills && !options.salvages) {
      return incomplete_store(path, "an identity file", "WAL");
    }
  } else if (found.has_wal && !found.has(kCreatingMarker)) {
    return incomplete_store(path, "a WAL", "identity file");
  }
  if (found.has(kDamagedMarker) && found.has(kDamagedBackend) && !refills) {
    return unrepairable(path, {ErrorCode::kCorrupt, "base.lmdb was quarantined as base.damaged"});
  }
  return {};
}

Identity next_identity(const StoreFiles& found, const IdentityWanted& want,
                       const StoreDraws& draws) {
  Identity identity = found.identity
                          ? **found.identity
                          : Identity{want.mode, want.cluster, want.name, draws.node, 0, {}};
  if (!identity.member) {
    identity.member = want.member;
    identity.token_hash = want.token_hash;
  }
  identity.incarnation = identity.mode == Mode::kAp
                             ? next_ap_incarnation(identity.incarnation, draws.incarnation)
                             : identity.incarnation + 1;
  return identity;
}

WalOptions planned_wal(const StorePlan& plan, const StoreFiles& found,
                       const DataDirOptions& options, const StoreDraws& draws) {
  const bool is_raft = options.want.mode == Mode::kCp;
  // A deleted AP store must not count towards a quorum as a new one does.
  const bool was_deleted = !is_raft && found.has_receipt && !capstan::mutants::deleted_store_is_new;
  return {.cluster = plan.identity.cluster,
          .node = plan.identity.node,
          .segment_bytes = options.segment_bytes,
          .salt_seed = draws.salt,
          .past = options.past_segments.value_or(is_raft ? kWalPastSegments : 0),
          .must_exist = !plan.is_new || was_deleted,
          .accepts_loss = plan.refills || options.salvages,
          .backend_lost = is_raft && plan.replaces_backend,
          .position_floor = draws.position_floor,
          .backend_commit = plan.replaces_backend ? 0 : found.backend_commit,
          .sector_bytes = options.sector_bytes};
}

// Appends the steps of a plan whose decisions are made.
struct StoreSteps {
  using enum FileStep::Action;
  using enum FileStep::Tolerates;

  void add(StoreStep step) const { plan.steps.emplace_back(step); }
  void add(FileStep::Action action, const char* name = "", const char* target = "",
           FileStep::Tolerates tolerates = kNothing) const {
    plan.steps.emplace_back(FileStep{action, options.path, name, target, tolerates});
  }
  bool has_backend() const { return !plan.is_new && found.has(kBackendFile); }

  void begin_creation() const {
    if (options.restores) add(kMark, kRestoringMarker);
    add(kMark, kCreatingMarker);
    for (const std::string& name : found.wal_names) {
      CAPSTAN_ASSERT(Wal::owns(name));
      plan.steps.emplace_back(FileStep{kRemove, options.path + "/wal", name});
    }
    add(kRemove, kBackendFile);
    add(kRemove, kBackendLockFile);
  }
  // Without the marker, base.damaged is left over from a finished salvage.
  bool is_set_aside() const { return found.has(kDamagedBackend) && found.has(kDamagedMarker); }
  void remove_leftover() const {
    if (!found.has(kDamagedBackend) || is_set_aside()) return;
    add(kRemove, kDamagedBackend);
    add(kSync);
  }
  // If one is set aside already, the present backend is an unfinished replacement.
  void set_backend_aside() const {
    add(kMark, kDamagedMarker);
    if (is_set_aside()) {
      add(kRemove, kBackendFile);
    } else if (has_backend()) {
      add(kRename, kBackendFile, kDamagedBackend);
    }
    add(kRemove, kBackendLockFile);
    add(kSync);
  }
  void open() const {
    add(StoreStep::kOpenBackend);
    add(StoreStep::kOpenWal);
    if (plan.is_new && options.first_rows) add(StoreStep::kAddFirstRows);
    add(StoreStep::kStoreIdentity);
    if (plan.is_new || found.has(kCreatingMarker)) {
      add(kRemove, kCreatingMarker);
      add(kSync);
    }
  }
  void quarantine_backend() const {
    if (options.want.mode == Mode::kAp) add(StoreStep::kSalvage);
    if (!found.has(kQuarantinedBackend) && (has_backend() || is_set_aside())) {
      add(kLink, kDamagedBackend, kQuarantinedBackend, kAnyError);
    }
    for (const char* name : {kDamagedMarker, kDamagedBackend}) {
      add(kRemove, name);
      add(kSync);
    }
  }
  void leave_markers() const {
    if (const std::filesystem::path receipt = options.receipt; !receipt.empty()) {
      plan.steps.emplace_back(FileStep{kMark, receipt.parent_path(), receipt.filename()});
    }
    if (options.want.mode == Mode::kCp && !found.has(kEtcdGuardFile)) {
      add(kMark, kEtcdGuardFile, "", kAnyError);
    }
    // Recovery may find corruption before the members are known. On a full disk, the running node
    // writes the marker later.
    if (options.serves && !found.has(kReplicatedMarker) && !found.has(kStandaloneMarker)) {
      add(kMark, plan.refills ? kReplicatedMarker : kStandaloneMarker, "", kNoSpace);
    }
  }

  StorePlan& plan;
  const StoreFiles& found;
  const DataDirOptions& options;
};

}  // namespace

Result<StorePlan> plan_store(const StoreFiles& found, const DataDirOptions& options,
                             const StoreDraws& draws) {
  StorePlan plan;
  plan.refills = options.refills;
  if (options.serves && found.has(kStandaloneMarker)) plan.refills = false;
  if (options.serves && found.has(kReplicatedMarker)) plan.refills = true;
  if (Status usable = check_store(found, options, plan.refills); !usable) {
    return std::unexpected(usable.error());
  }
  CAPSTAN_ASSERT(plan.refills || !found.backend_is_corrupt);  // S3
  plan.is_new = !found.identity;
  CAPSTAN_ASSERT(!plan.is_new || !found.has_wal || found.has(kCreatingMarker));  // S2
  plan.replaces_backend = plan.refills && (found.has(kDamagedMarker) || found.backend_is_corrupt);
  plan.identity = next_identity(found, options.want, draws);
  plan.wal = planned_wal(plan, found, options, draws);

  const StoreSteps steps{plan, found, options};
  if (plan.is_new) steps.begin_creation();
  if (plan.replaces_backend) {
    steps.remove_leftover();
    steps.set_backend_aside();
    steps.open();
    steps.quarantine_backend();
  } else {
    if (!plan.is_new) steps.add(StoreStep::kCheckBackend);
    steps.open();
    steps.remove_leftover();
  }
  steps.leave_markers();
  return plan;
}

std::unexpected<Error> unrepairable(const std::string& path, const Error& error,
                                    const std::string& other_remedy) {
  if (error.code != ErrorCode::kCorrupt) return std::unexpected(error);
  return fail(error.code, "the data directory " + path + " is damaged (" + error.context +
                              "), and there is no peer to rebuild it from. Restore a backup" +
                              other_remedy);
}

}  // namespace capstan::node
