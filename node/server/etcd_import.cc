#include "node/server/etcd_import.h"

#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <memory>
#include <system_error>

#include "cp/state/state_machine.h"
#include "net/io/sha256.h"
#include "node/config/progress_meter.h"
#include "node/machine/backup_format.h"
#include "node/server/etcd_records.h"

namespace capstan::node {
namespace {

// Each change of a batch may touch one more page of the backend, so their number is limited too.
constexpr std::size_t kImportBatchBytes = std::size_t{8} << 20;
constexpr std::size_t kImportBatchRecords = 8192;
constexpr cp::EntryId kImportedEntry{{1}, {1}};

std::unexpected<Error> unusable_snapshot(const std::string& name, const Error& cause) {
  return fail(ErrorCode::kCorrupt,
              "the etcd snapshot " + name + " cannot be used: " + cause.context);
}

std::unexpected<Error> unreadable_snapshot() {
  return fail(ErrorCode::kIo, "it cannot be read: " + std::generic_category().message(errno));
}

struct SnapshotFile {
  BoltSource source;
  bool locked = false;  // by a running etcd
};

Result<SnapshotFile> open_snapshot_file(const std::string& path) {
  std::FILE* opened = std::fopen(path.c_str(), "rbe");
  if (opened == nullptr) return unreadable_snapshot();
  const std::shared_ptr<std::FILE> file(opened, [](std::FILE* done) { std::fclose(done); });
  struct stat info{};
  if (fstat(fileno(opened), &info) != 0) return unreadable_snapshot();
  const auto read = [file](std::uint64_t offset, std::size_t bytes) -> Result<std::string> {
    std::string out(bytes, '\0');
    for (std::size_t done = 0; done < bytes;) {
      const ssize_t count = pread(fileno(file.get()), out.data() + done, bytes - done,
                                  static_cast<off_t>(offset + done));
      if (count == 0) return fail(ErrorCode::kIo, "it was truncated while it was read");
      if (count < 0 && errno != EINTR) return unreadable_snapshot();
      if (count > 0) done += static_cast<std::size_t>(count);
    }
    return out;
  };
  const bool locked = flock(fileno(opened), LOCK_SH | LOCK_NB) != 0 && errno == EWOULDBLOCK;
  return SnapshotFile{{static_cast<std::uint64_t>(info.st_size), read}, locked};
}

// Reports the bytes that are read from `source`. The result must not outlive `progress`.
BoltSource metered_source(const BoltSource& source, ProgressMeter& progress) {
  const auto total = std::make_shared<std::uint64_t>();
  return {source.size, [source, total, &progress](std::uint64_t offset, std::size_t bytes) {
            *total += bytes;
            progress.update(std::min(*total, source.size), source.size);
            return source.read(offset, bytes);
          }};
}

Result<EtcdContents> read_snapshot(const BoltSource& source, const char* label,
                                   const EtcdVisitor& visit) {
  ProgressMeter progress(label);
  const Result<BoltReader> file = BoltReader::open(metered_source(source, progress));
  if (!file) return std::unexpected(file.error());
  return read_etcd_database(*file, visit);
}

// Writes the rows of the CP state machine in batches.
class ImportedStore {
 public:
  explicit ImportedStore(Base& base)
      : base_(base), table_(base, [this](const Error& error) { fail_with(error); }) {}

  Status add(const EtcdChange& change) {
    keys_.import_change(change.place, change.key, change.head, change.value);
    return count_record();
  }
  Status add(const EtcdLease& lease) {
    LeaseGrantRequest grant;
    grant.id = lease.id;
    grant.ttl = lease.ttl_seconds;
    leases_.import_lease(grant, lease.remaining_seconds);
    return count_record();
  }

  // Changes that etcd had not yet removed after a compaction are removed by the running node.
  Status finish(const EtcdState& state, const std::string& token_key) {
    cp::StoredAuth(table_).import_contents(state.auth, token_key);
    cp::Mvcc::Facts facts = keys_.facts();
    facts.revision = state.revision;
    facts.compacted = state.compacted;
    const Change row = cp::StateMachine::imported_at(kImportedEntry, facts, leases_.facts());
    table_.put(row.space, row.key, row.value.value_or(""));
    return commit();
  }

  const Status& status() const { return status_; }
  std::uint64_t keys() const { return keys_.facts().keys; }

  std::uint64_t keys_of_missing_leases() const {
    std::uint64_t count = 0, seen = 0;
    table_.scan(Space::kLeaseKey, {}, {}, [&](ByteView key, ByteView) {
      if (!leases_.holds(static_cast<std::int64_t>(Reader(key).u64_be()))) ++count;
      if (++seen % (8 * kImportBatchRecords) == 0) base_.let_go();
      return true;
    });
    return count;
  }

 private:
  void fail_with(const Error& error) {
    if (status_) status_ = std::unexpected(error);
  }

  Status count_record() {
    if (++records_ < kImportBatchRecords && table_.bytes() < kImportBatchBytes) return status_;
    return commit();
  }

  Status commit() {
    if (!status_) return status_;
    records_ = 0;
    status_ = base_.commit(*table_.freeze());
    table_.thaw_done();
    base_.let_go();
    return status_;
  }

  Base& base_;
  Status status_;
  Table table_;
  cp::Mvcc keys_{table_};
  cp::Leases leases_{table_};
  std::size_t records_ = 0;
};

}  // namespace

Result<BoltSource> open_bolt_source(const std::string& path) {
  Result<SnapshotFile> file = open_snapshot_file(path);
  if (!file) return std::unexpected(file.error());
  return std::move(file->source);
}

bool EtcdSnapshot::is_at(const std::string& path) {
  const Result<SnapshotFile> file = open_snapshot_file(path);
  if (!file || !BoltReader::recognizes(file->source)) return false;
  // A value in a Capstan backup can look like the second meta page.
  const Result<std::string> magic = file->source.read(0, sizeof(std::uint64_t));
  return magic && !BackupDecoder().feed(*magic);
}

Result<EtcdSnapshot::Hashes> EtcdSnapshot::hash(const BoltSource& source) {
  constexpr std::uint64_t kPieceBytes = std::uint64_t{1} << 20;
  ProgressMeter progress("hashing");
  net::Sha256 content, token_key;
  token_key.add("capstan token key");
  for (std::uint64_t offset = 0; offset < source.size; offset += kPieceBytes) {
    const auto piece = source.read(offset, std::min(kPieceBytes, source.size - offset));
    if (!piece) return std::unexpected(piece.error());
    content.add(*piece);
    token_key.add(*piece);
    progress.update(offset, source.size);
  }
  static_assert(net::Sha256::kBytes == kAuthKeyBytes);
  return Hashes{content.take(), token_key.take()};
}

Result<EtcdSnapshot> EtcdSnapshot::verify(const std::string& path, bool skip_hash_check) {
  Result<SnapshotFile> file = open_snapshot_file(path);
  if (!file) return unusable_snapshot(path, file.error());
  if (file->locked) {
    return unusable_snapshot(path, {ErrorCode::kBusy,
                                    "a running etcd has locked it. Use etcdctl snapshot save, or "
                                    "stop etcd"});
  }
  return verify(path, std::move(file->source), skip_hash_check);
}

Result<EtcdSnapshot> EtcdSnapshot::verify(const std::string& name, BoltSource source,
                                          bool skip_hash_check) {
  const auto refuse = [&name](const char* why) {
    return unusable_snapshot(name, {ErrorCode::kCorrupt, why});
  };
  const std::uint64_t trailer_bytes = source.size % kBackupAlignment;
  if (trailer_bytes != 0 && trailer_bytes != net::Sha256::kBytes) {
    return refuse("its size is invalid (truncated, or transferred as text)");
  }
  const Result<std::string> trailer = source.read(source.size - trailer_bytes, trailer_bytes);
  if (!trailer) return unusable_snapshot(name, trailer.error());
  source.size -= trailer_bytes;
  if (const auto file = BoltReader::open(source); !file) {
    return unusable_snapshot(name, file.error());
  }
  if (trailer->empty() && !skip_hash_check) {
    return refuse(
        "it has no SHA-256. If it was copied from an etcd data directory, add --skip-hash-check");
  }
  Result<Hashes> hashes = hash(source);
  if (!hashes) return unusable_snapshot(name, hashes.error());
  if (hashes->content != *trailer && !skip_hash_check) {
    return refuse("it is corrupted (SHA-256 mismatch)");
  }
  const auto accept = [](const auto&) { return Status(); };
  const Result<EtcdContents> contents = read_snapshot(source, "verifying", {accept, accept});
  if (!contents) return unusable_snapshot(name, contents.error());
  return EtcdSnapshot(name, std::move(source), *std::move(hashes), contents->state.revision);
}

Result<EtcdImportSummary> EtcdSnapshot::import_into(Base& base) const {
  ImportedStore store(base);
  const auto add = [&store](const auto& record) { return store.add(record); };
  const Result<EtcdContents> contents = read_snapshot(source_, "importing", {add, add});
  if (!store.status()) return std::unexpected(store.status().error());
  if (!contents) return unusable_snapshot(name_, contents.error());
  const Result<Hashes> again = hash(source_);
  if (!again) return unusable_snapshot(name_, again.error());
  if (again->content != hashes_.content) {
    return fail(ErrorCode::kCorrupt, name_ + " changed during the restore");
  }
  const EtcdState& state = contents->state;
  if (Status saved = store.finish(state, hashes_.token_key); !saved) {
    return std::unexpected(saved.error());
  }
  EtcdImportSummary summary{.revision = state.revision,
                            .compacted = state.compacted,
                            .keys = store.keys(),
                            .changes = contents->changes,
                            .leases = contents->leases,
                            .users = state.auth.users.size(),
                            .roles = state.auth.roles.size(),
                            .auth_enabled = state.auth.enabled,
                            .warnings = contents->warnings};
  if (const std::uint64_t count = store.keys_of_missing_leases(); count > 0) {
    summary.warnings.push_back("Keys attached to a lease that does not exist: " +
                               std::to_string(count) + ". As in etcd, they never expire.");
  }
  if (!store.status()) return std::unexpected(store.status().error());
  return summary;
}

}  // namespace capstan::node
