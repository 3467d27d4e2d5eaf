#include "core/storage/data_dir.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstring>
#include <filesystem>

#include "core/storage/foreign_files.h"
#include "core/storage/incarnation.h"
#include "core/storage/lmdb_file.h"
#include "core/storage/wal_manifest.h"
#include "core/util/mutants.h"
#include "core/util/random.h"
#include "core/util/trace.h"

namespace capstan {

namespace {

constexpr const char* kIdentity = "identity";
constexpr const char* kReserve = "identity.reserve";
constexpr std::size_t kReserveBytes = 64 * 1024;
constexpr const char* kCreating = "creating";
constexpr const char* kRestoring = "restoring";
constexpr const char* kDamaged = "damaged";
constexpr const char* kBase = "base.lmdb";
constexpr const char* kBaseLock = "base.lmdb-lock";
constexpr const char* kDamagedBase = "base.damaged";

// True if the directory has a file of this name.
Result<bool> has(Directory& directory, const std::string& name) {
  const Result<std::vector<std::string>> names = directory.list();
  if (!names) return std::unexpected(names.error());
  return std::ranges::find(*names, name) != names->end();
}

Status remove_if_there(Directory& directory, const std::string& name) {
  Status removed = directory.remove(name);
  if (!removed && removed.error().code == ErrorCode::kNotFound) return {};
  return removed;
}

// A first start that did not end left parts that no one was ever told about: away with them.
Status clear(Directory& root, Directory& wal) {
  const Result<std::vector<std::string>> names = wal.list();
  if (!names) return std::unexpected(names.error());
  for (const std::string& name : *names) {
    if (!Wal::owns(name)) continue;
    if (Status removed = wal.remove(name); !removed) return removed;
  }
  for (const char* name : {kBase, kBaseLock}) {
    if (Status removed = remove_if_there(root, name); !removed) return removed;
  }
  return {};
}

std::unexpected<Error> half_there(const std::string& path, const char* has, const char* lacks) {
  return fail(ErrorCode::kMismatch,
              "the data directory " + path + " has " + has + " but no " + lacks +
                  ": acknowledged state is missing, so the node cannot safely resume as the same "
                  "member. Restore the whole directory, or empty it so that the node rejoins");
}

// Leaves a mark while parts are being made; its removal comes after the identity.
Status leave_mark(Directory& root, const char* name) {
  Result<std::unique_ptr<File>> mark = root.create(name);
  if (!mark && mark.error().code != ErrorCode::kExists) return std::unexpected(mark.error());
  return root.sync();
}

// One that is set aside already stays: what has taken its place since is only half made.
Status set_base_aside(Directory& root) {
  const Result<bool> aside = has(root, kDamagedBase);
  if (!aside) return std::unexpected(aside.error());
  const Result<bool> there = has(root, kBase);
  if (!there) return std::unexpected(there.error());
  Status done;
  if (*aside) done = remove_if_there(root, kBase);
  if (!*aside && *there) done = root.rename(kBase, kDamagedBase);
  if (done) done = remove_if_there(root, kBaseLock);
  return done ? root.sync() : done;
}

// Explains damage that no peer can repair.
std::unexpected<Error> unrepairable(const std::string& path, const Error& error,
                                    const std::string& other_remedy = {}) {
  if (error.code != ErrorCode::kCorrupt) return std::unexpected(error);
  return fail(error.code, "the data directory " + path + " is damaged (" + error.context +
                              "), and there is no peer to rebuild it from. Restore a backup" +
                              other_remedy);
}

Result<std::unique_ptr<Base>> open_checked_base(const DataDirOptions& options, bool fresh,
                                                std::uint64_t commit_min) {
  if (!fresh) {
    std::error_code error;  // the backend may be a symbolic link to another volume
    const auto file = std::filesystem::weakly_canonical(options.path + "/" + kBase, error);
    if (error) return fail(ErrorCode::kIo, options.path + "/" + kBase + ": " + error.message());
    const Result<std::unique_ptr<Directory>> parent = open_directory(file.parent_path(), false);
    if (!parent) return std::unexpected(parent.error());
    Status whole = lmdb::check_file(**parent, file.filename(), commit_min);
    if (!whole && options.salvages) {
      const Error first = whole.error();
      whole = lmdb::check_file(**parent, file.filename());
      if (whole) trace(Level::kWarn, "base_outdated", first.context + ". Writes are missing");
    }
    if (!whole) return std::unexpected(whole.error());
  }
  return open_lmdb_base(options.path, options.map_bytes);
}

// The base, or an empty one in the place of one that cannot be read.
Result<std::unique_ptr<Base>> open_base(const DataDirOptions& options, DataDir& out,
                                        std::uint64_t commit_min) {
  Result<bool> damaged = has(*out.root, kDamaged);
  if (!damaged) return std::unexpected(damaged.error());
  const Result<bool> aside = has(*out.root, kDamagedBase);
  if (!aside) return std::unexpected(aside.error());
  if (*damaged && *aside && !options.refills) {
    return fail(ErrorCode::kCorrupt, "base.lmdb was quarantined as base.damaged");
  }
  if (!*damaged || !options.refills) {
    if (Status past = remove_if_there(*out.root, kDamagedBase); !past) {
      return std::unexpected(past.error());
    }
    Result<std::unique_ptr<Base>> base = open_checked_base(options, out.fresh, commit_min);
    if (base || !options.refills || base.error().code != ErrorCode::kCorrupt) return base;
    trace(Level::kError, "base_unreadable", options.path + ": " + base.error().context);
    if (Status marked = leave_mark(*out.root, kDamaged); !marked) {
      return std::unexpected(marked.error());
    }
  }
  if (Status done = set_base_aside(*out.root); !done) return std::unexpected(done.error());
  out.damaged = options.path + "/" + kDamagedBase;
  return open_lmdb_base(options.path, options.map_bytes);
}

bool has_receipt(const DataDirOptions& options) {
  return ::access(options.receipt.c_str(), F_OK) == 0;
}

WalOptions wal_options_for(const DataDirOptions& options, const DataDir& data, std::uint64_t seed) {
  const bool raft = options.want.mode == Mode::kCp;
  // No WAL writes a batch per microsecond, so the time exceeds all earlier positions.
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  return {.cluster = data.identity.cluster,
          .node = data.identity.node,
          .segment_bytes = options.segment_bytes,
          .salt_seed = seed,
          // What an available node has behind its checkpoint nobody reads again.
          .past = raft ? kWalPastSegments : 0,
          .must_exist = !data.fresh || has_lost_wal(options.want.mode, has_receipt(options)),
          .accepts_loss = options.refills || options.salvages,
          .backend_lost = raft && !data.damaged.empty(),
          .position_floor = static_cast<std::uint64_t>(now / std::chrono::microseconds(1)),
          .sector_bytes = 4096};
}

// Allocates as much of the reserve file as fits.
Status fill_reserve(Directory& root) {
  Result<std::unique_ptr<File>> file = root.open(kReserve);
  if (!file && file.error().code == ErrorCode::kNotFound) file = root.create(kReserve);
  const std::string filler(kReserveBytes, 'r');
  const ByteView bytes(filler);
  Status done = file ? (*file)->write(0, std::span(&bytes, 1)) : std::unexpected(file.error());
  return !done && done.error().code == ErrorCode::kNoSpace ? Status() : done;
}

Status store_identity_using_reserve(DataDir& data) {
  Status done = store_identity(*data.root, data.identity);
  if (!done && done.error().code == ErrorCode::kNoSpace) {
    done = remove_if_there(*data.root, kReserve);
    if (done) done = data.root->sync();
    if (done) done = store_identity(*data.root, data.identity);
  }
  return done ? fill_reserve(*data.root) : done;
}

Status leave_receipt(const std::filesystem::path& receipt) {
  const Result<std::unique_ptr<Directory>> parent = open_directory(receipt.parent_path(), false);
  if (!parent) return std::unexpected(parent.error());
  return leave_mark(**parent, receipt.filename().c_str());
}

// Without an identity file, the directory must be new.
Status check_first_start(const DataDirOptions& options, Directory& root) {
  const Result<std::vector<std::string>> names = root.list();
  if (!names) return std::unexpected(names.error());
  const auto listed = [&](const char* name) { return std::ranges::count(*names, name) > 0; };
  if (listed(kIdentity)) return {};
  if (!options.refills && has_receipt(options)) {
    return unrepairable(options.path, {ErrorCode::kCorrupt, "its files are missing"},
                        ", or delete " + options.receipt + " to continue without this data");
  }
  return check_no_foreign_files(options.path, listed(kCreating) || listed(kRestoring));
}

struct Found {
  bool identity = false;
  bool log = false;
  bool creating = false;
};

Result<Found> look(Directory& root, Directory* wal) {
  Found found;
  const Result<bool> identity = has(root, kIdentity);
  if (!identity) return std::unexpected(identity.error());
  const Result<bool> creating = has(root, kCreating);
  if (!creating) return std::unexpected(creating.error());
  found.identity = *identity;
  found.creating = *creating;
  if (wal != nullptr) {
    const Result<bool> log = Wal::exists(*wal);
    if (!log) return std::unexpected(log.error());
    found.log = *log;
  }
  return found;
}

}  // namespace

Result<bool> has_identity(const std::string& path) {
  Result<std::unique_ptr<Directory>> root = open_directory(path, false);
  if (!root && root.error().code == ErrorCode::kNotFound) return false;
  if (!root) return std::unexpected(root.error());
  return has(**root, kIdentity);
}

Result<DataDir> open_data_dir(const DataDirOptions& options) {
  DataDir out;
  Result<std::unique_ptr<Directory>> root = open_directory(options.path, true);
  if (!root) return std::unexpected(root.error());
  out.root = *std::move(root);
  if (Status ok = check_first_start(options, *out.root); !ok) return std::unexpected(ok.error());
  Result<std::unique_ptr<FileLock>> lock = lock_file(options.path + "/lock");
  if (!lock && lock.error().code == ErrorCode::kBusy) {
    return fail(ErrorCode::kBusy, "the data directory " + options.path +
                                      " is in use by another process; stop it first, or give this "
                                      "node another --data-dir");
  }
  if (!lock) return std::unexpected(lock.error());
  out.lock = *std::move(lock);

  const std::string wal_path = options.path + "/wal";
  Result<std::unique_ptr<Directory>> existing = open_directory(wal_path, false);
  if (!existing && existing.error().code != ErrorCode::kNotFound) {
    return std::unexpected(existing.error());
  }
  const Result<Found> found = look(*out.root, existing ? existing->get() : nullptr);
  if (!found) return std::unexpected(found.error());
  const Result<bool> restoring = has(*out.root, kRestoring);
  if (!restoring) return std::unexpected(restoring.error());
  if (options.restores || *restoring) {
    if (!options.restores || found->identity) {
      return fail(ErrorCode::kMismatch,
                  "the data directory " + options.path +
                      " contains an incomplete restore; empty it and restore again");
    }
    if (Status marked = leave_mark(*out.root, kRestoring); !marked) {
      return std::unexpected(marked.error());
    }
  }
  out.fresh = !found->identity;
  Rng draws(options.entropy);
  if (found->identity) {
    Result<Identity> identity = load_identity(*out.root);
    if (!identity) {
      return fail(identity.error().code, options.path + ": " + identity.error().context);
    }
    if (Status same = check_identity(*identity, options.want, options.path); !same) {
      return std::unexpected(same.error());
    }
    if (!found->log && !options.refills && !options.salvages) {
      return half_there(options.path, "an identity file", "WAL");
    }
    out.identity = *std::move(identity);
    if (!out.identity.member) {
      out.identity.member = options.want.member;
      out.identity.token_hash = options.want.token_hash;
    }
  } else {
    if (found->log && !found->creating) return half_there(options.path, "a WAL", "identity file");
    const NodeId node{draws.next() | 1};  // 0 is nobody
    out.identity = {.mode = options.want.mode,
                    .cluster = options.want.cluster,
                    .name = options.want.name,
                    .node = node,
                    .member = options.want.member,
                    .token_hash = options.want.token_hash};
    if (Status marked = leave_mark(*out.root, kCreating); !marked) {
      return std::unexpected(marked.error());
    }
  }

  Result<std::unique_ptr<Directory>> wal_directory = open_directory(wal_path, true);
  if (!wal_directory) return std::unexpected(wal_directory.error());
  out.wal_directory = *std::move(wal_directory);
  if (out.fresh) {
    if (Status cleared = clear(*out.root, *out.wal_directory); !cleared) {
      return std::unexpected(cleared.error());
    }
  }
  const Result<std::optional<wal::Manifest>> manifest = wal::load_manifest(*out.wal_directory);
  if (!manifest) return std::unexpected(manifest.error());
  const std::uint64_t commit_min = manifest->value_or(wal::Manifest()).backend_commit;
  Result<std::unique_ptr<Base>> base = open_base(options, out, commit_min);
  if (!base && options.refills) return std::unexpected(base.error());
  if (!base) return unrepairable(options.path, base.error());
  out.base = *std::move(base);
  WalOptions wal_options = wal_options_for(options, out, draws.next());
  if (out.damaged.empty()) wal_options.backend_commit = commit_min;
  Result<Wal::Recovery> log = Wal::open(*out.wal_directory, wal_options);
  if (!log && options.refills) return std::unexpected(log.error());
  if (!log) {
    return unrepairable(options.path, log.error(),
                        ", or recover the remainder with capstan restore-backup --from-data-dir");
  }
  out.log = *std::move(log);
  if (out.fresh && options.first_rows) {
    if (Status filled = options.first_rows(*out.base); !filled) {
      return std::unexpected(filled.error());
    }
  }

  Incarnation& incarnation = out.identity.incarnation;
  incarnation = out.identity.mode == Mode::kAp ? next_ap_incarnation(incarnation, draws.next())
                                               : incarnation + 1;
  Status stored = store_identity_using_reserve(out);
  if (stored) stored = remove_if_there(*out.root, kCreating);
  if (stored && (out.fresh || found->creating)) stored = out.root->sync();
  if (stored && !options.receipt.empty()) stored = leave_receipt(options.receipt);
  if (!stored) return std::unexpected(stored.error());
  if (out.identity.mode == Mode::kCp) keep_etcd_out(*out.root);
  return out;
}

Status end_restore(DataDir& data) {
  if (Status sealed = data.log.wal->seal(); !sealed) return sealed;
  if (Status removed = data.root->remove(kRestoring); !removed) return removed;
  return data.root->sync();
}

bool mark_damaged(int root, const char* why) {
  const int file = ::openat(root, kDamaged, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
  if (file < 0) return false;
  // Only the name matters. The text is for operators and may not fit on a full disk.
  if (::write(file, why, std::strlen(why)) > 0) ::fsync(file);
  ::close(file);
  return ::fsync(root) == 0;
}

Status end_refill(DataDir& data) {
  Status done = data.root->remove(kDamaged);
  if (done) done = data.root->sync();
  if (done) done = remove_if_there(*data.root, kDamagedBase);
  if (done) data.damaged.clear();
  return done;
}

bool has_lost_wal(Mode mode, bool existed_before) {
  return mode == Mode::kAp && existed_before && !mutants::deleted_store_is_new;
}

}  // namespace capstan
