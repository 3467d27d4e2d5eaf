#include "node/startup/data_dir.h"

#include <unistd.h>

#include <array>
#include <chrono>
#include <span>
#include <utility>

#include "ap/replica/refill.h"
#include "core/util/check.h"
#include "core/util/trace.h"
#include "node/lifecycle/lifecycle_formats.h"
#include "node/startup/node_files.h"
#include "node/startup/state_file.h"

namespace capstan::node {
namespace {

StoreDraws system_draws() {
  // std::random_device may use a CPU instruction, and its other sources depend on the C++ library.
  std::array<std::uint64_t, 3> random{};
  const int failed = ::getentropy(random.data(), sizeof random);
  CAPSTAN_ASSERT(failed == 0);
  // No WAL writes a batch per microsecond, so the time exceeds all earlier positions.
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  return {.node = {random[0] | 1},
          .salt = random[1],
          .incarnation = random[2],
          .position_floor = static_cast<std::uint64_t>(now / std::chrono::microseconds(1))};
}

struct StoreExecutor {
  Status run() const {
    for (const auto& step : plan.steps) {
      if (Status done = std::visit(*this, step); !done) return done;
    }
    return {};
  }
  Status operator()(const FileStep& step) const { return run_file_step(files, step); }
  Status operator()(StoreStep step) const {
    switch (step) {
      case StoreStep::kCheckBackend:
        return check_backend();
      case StoreStep::kOpenBackend:
        return open_backend();
      case StoreStep::kOpenWal:
        return open_wal();
      case StoreStep::kAddFirstRows:
        return options.first_rows(*data.base);
      case StoreStep::kStoreIdentity:
        return write_identity();
      case StoreStep::kSalvage:
        return salvage();
    }
    std::unreachable();
  }

  Status explained(const Error& error, const std::string& remedy = {}) const {
    return plan.refills ? std::unexpected(error) : unrepairable(options.path, error, remedy);
  }
  Status check_backend() const {
    Status whole = files.check_backend(options.path, plan.wal.backend_commit);
    if (!whole && options.salvages) {
      const Error first = whole.error();
      whole = files.check_backend(options.path, 0);
      if (whole) trace(Level::kWarn, "base_outdated", first.context + ". Writes are missing");
    }
    return whole ? whole : explained(whole.error());
  }
  Status open_backend() const {
    Result<std::shared_ptr<Base>> base = files.open_backend(options.path, options.map_bytes);
    if (!base) return explained(base.error());
    data.base = *std::move(base);
    return {};
  }
  Status open_wal() const {
    Result<std::unique_ptr<Directory>> directory = files.open(options.path + "/wal", true);
    if (!directory) return std::unexpected(directory.error());
    data.wal_directory = *std::move(directory);
    Result<Wal::Recovery> log = Wal::open(*data.wal_directory, plan.wal);
    if (!log) {
      return explained(log.error(),
                       ", or recover the remainder with capstan restore-backup --from-data-dir");
    }
    data.log = *std::move(log);
    return {};
  }
  Status write_identity() const {
    Status done = store_identity(*data.root, plan.identity);
    if (!done && done.error().code == ErrorCode::kNoSpace) {
      done = run_file_step(files, {FileStep::Action::kRemove, options.path, kReserveFile});
      if (done) done = data.root->sync();
      if (done) done = store_identity(*data.root, plan.identity);
    }
    return done && options.reserve_bytes > 0 ? fill_reserve() : done;
  }
  // Allocates as much of the reserve file as fits.
  Status fill_reserve() const {
    Result<std::unique_ptr<File>> file = data.root->open(kReserveFile);
    if (!file && file.error().code == ErrorCode::kNotFound) file = data.root->create(kReserveFile);
    const std::string filler(options.reserve_bytes, 'r');
    const ByteView bytes(filler);
    const Status done =
        file ? (*file)->write(0, std::span(&bytes, 1)) : std::unexpected(file.error());
    return !done && done.error().code == ErrorCode::kNoSpace ? Status() : done;
  }
  Status salvage() const {
    const ap::WholeRecords intact_records = [this](Space space, const Visitor& visit) {
      const Status read =
          files.read_damaged_backend(options.path + "/" + kDamagedBackend, space, visit);
      if (!read) trace(Level::kError, "base_lost", read.error().context, {{"store", options.path}});
    };
    return data.base->commit(ap::refill_rows(intact_records, data.log.records));
  }

  FileSystem& files;
  const DataDirOptions& options;
  const StorePlan& plan;
  DataDir& data;
};

}  // namespace

Result<std::unique_ptr<FileLock>> lock_store(FileSystem& files, const std::string& path) {
  Result<std::unique_ptr<FileLock>> lock = files.lock(path + "/" + kLockFile);
  if (lock || lock.error().code != ErrorCode::kBusy) return lock;
  return fail(ErrorCode::kBusy, "the data directory " + path +
                                    " is in use by another process; stop it first, or give this "
                                    "node another --data-dir");
}

Result<DataDir> open_data_dir(const DataDirOptions& options, FileSystem& files) {
  const StoreDraws draws = options.draws ? *options.draws : system_draws();
  const auto make_plan = [&](bool backend_is_corrupt) -> Result<StorePlan> {
    Result<StoreFiles> found = read_store_files(files, options.path, options.receipt);
    if (!found) return std::unexpected(found.error());
    found->backend_is_corrupt = backend_is_corrupt;
    return plan_store(*found, options, draws);
  };
  DataDir data;
  Result<std::unique_ptr<Directory>> root = files.open(options.path, true);
  if (!root) return std::unexpected(root.error());
  data.root = *std::move(root);
  if (!files.exists(options.path + "/" + kLockFile)) {  // S1: locking creates that file
    if (const Result<StorePlan> plan = make_plan(false); !plan)
      return std::unexpected(plan.error());
  }
  Result<std::unique_ptr<FileLock>> lock = lock_store(files, options.path);
  if (!lock) return std::unexpected(lock.error());
  data.lock = *std::move(lock);

  Result<StorePlan> plan = make_plan(false);
  if (!plan) return std::unexpected(plan.error());
  Status done = StoreExecutor{files, options, *plan, data}.run();
  if (!done && done.error().code == ErrorCode::kCorrupt && !data.base && plan->refills) {
    trace(Level::kError, "base_unreadable", options.path + ": " + done.error().context);
    plan = make_plan(true);
    if (!plan) return std::unexpected(plan.error());
    done = StoreExecutor{files, options, *plan, data}.run();
  }
  if (!done) return std::unexpected(done.error());
  if (plan->replaces_backend) {
    trace(Level::kError, "base_damaged",
          "quarantined the corrupted LMDB backend; rebuilding this replica from its peers",
          {{"store", options.path}});
  }
  data.identity = plan->identity;
  data.fresh = plan->is_new;
  return data;
}

Status end_restore(DataDir& data) {
  if (Status sealed = data.log.wal->seal(); !sealed) return sealed;
  if (Status removed = data.root->remove(kRestoringMarker); !removed) return removed;
  return data.root->sync();
}

Status found_restored_cluster(FileSystem& files, const std::string& path, DataDir& data,
                              ClusterVersion version) {
  data.identity.cluster_version = version;
  if (Status stored = store_identity(*data.root, data.identity); !stored) return stored;
  const LifecycleRecord record{Founding::restored(data.identity.cluster)};
  return open_state_file(path, kLifecycleFile, data.identity.node, files)
      .save(encode_lifecycle(record));
}

}  // namespace capstan::node
