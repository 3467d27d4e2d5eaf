// The base over LMDB.
//
//   main     "format", "generation" (a or b), "salt", "manifest"
//   a.*, b.* one database a space and generation; one generation is live, the other is being staged
//   runs     the sorted runs of the live generation
//
// This file manages the environment and its transactions. core/storage/lmdb_reader.h and
// core/storage/lmdb_writer.h handle the rows within a transaction.
//
// Reads share one read transaction. Every commit ends it, so that it pins no freed pages.
//
// LMDB keeps the memory that its largest commit took, until the file is closed. After a busy time
// it is therefore opened anew (rest()): beside the old opening first, then one takes the other's
// place between two reads. The map grows in the same way.
#include "core/storage/lmdb_base.h"

#include <fcntl.h>
#include <lmdb.h>
#include <sys/mman.h>
#include <sys/random.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <bit>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <mutex>
#include <optional>
#include <span>
#include <thread>
#include <utility>

#include "core/storage/cold_lookups.h"
#include "core/storage/lmdb_file.h"
#include "core/storage/lmdb_pacing.h"
#include "core/storage/lmdb_reader.h"
#include "core/storage/lmdb_space.h"
#include "core/storage/lmdb_txn.h"
#include "core/storage/lmdb_writer.h"
#include "core/storage/mapped_file.h"
#include "core/storage/run_filter_builder.h"
#include "core/storage/space_cursor.h"
#include "core/util/check.h"
#include "core/util/memory_limit.h"
#include "core/util/thread_sanitizer.h"

namespace capstan {

namespace {

using namespace lmdb;

constexpr std::size_t kSpaces = static_cast<std::size_t>(Space::kCount);
constexpr std::uint64_t kMapBytesMin = 1ull << 20;
constexpr std::size_t kBusyChanges = 4096;  // each may take a page: 16 MiB
constexpr std::size_t kUnmapSlice = 16 * 1024 * 1024;
constexpr Micros kPurgePollInterval = 250 * kMillisecond;
constexpr std::uint64_t kPurgeStepBytesMin = 256 * 1024;

// One opening of the file.
struct Opened : Layout {
  explicit Opened(MDB_env* the_env) : env(the_env), space(the_env) {}
  ~Opened() {
    const OpensUnseen unseen;
    mdb_env_close(env);
  }
  Opened(const Opened&) = delete;
  Opened& operator=(const Opened&) = delete;

  // Of the map, what the file has: the rest never had a page.
  std::span<char> used_map() const {
    MDB_envinfo info{};
    MDB_stat stat{};
    if (mdb_env_info(env, &info) != 0 || mdb_env_stat(env, &stat) != 0) return map;
    return map.first(std::min(map.size(), (info.me_last_pgno + 1) * stat.ms_psize));
  }

  // The kernel's read-ahead helps until the file no longer fits into memory.
  void adapt_to(std::uint64_t memory) {
    if (exceeds_memory || used_map().size() <= memory / 2) return;
    ::madvise(map.data(), map.size(), MADV_RANDOM);
    exceeds_memory = true;
  }

  MDB_env* const env;
  LmdbSpace space;
  int fd = -1;
  std::uint64_t map_bytes = 0;
};

Result<std::optional<std::string>> verified_value(Space space, ByteView key,
                                                  const StoredKey& stored, ByteView record) {
  const Result<Row> row = row_of(space, stored.view(), record);
  if (!row) return std::unexpected(row.error());
  if (row->key != key)
    return fail(ErrorCode::kCorrupt, "base.lmdb: record belongs to a different key");
  return std::string(row->value);
}

class LmdbView;

class LmdbBase final : public Base {
 public:
  static Result<std::unique_ptr<Base>> open(const std::string& directory, std::uint64_t map_bytes,
                                            std::uint64_t memory_bytes);
  ~LmdbBase() override {
    if (dropping_.joinable()) dropping_.join();  // before its map goes
    end_reading();
  }

  Result<std::optional<std::string>> get(Space space, ByteView key) const override;
  Status scan(Space space, ByteView from, ByteView to, const Visitor& visit) const override;
  Status scan_back(Space space, ByteView from, ByteView to, const Visitor& visit) const override;
  Result<std::unique_ptr<BaseView>> view() const override;
  PageLoad load(Space space, ByteView key, Lookup lookup) const override;
  std::uint64_t page_faults() const override {
    rusage usage{};
    return getrusage(RUSAGE_THREAD, &usage) == 0 ? static_cast<std::uint64_t>(usage.ru_majflt) : 0;
  }
  void on_loaded(const std::function<void()>& notify) override { lookups_.on_loaded(notify); }
  Status install() override;
  Status drop_staged() override;
  void allow_runs(const RunPolicy& policy) override {
    const std::scoped_lock lock(reading_lock_);
    policy_ = policy;
  }
  Result<std::optional<Micros>> maintain(Micros now) override;
  void let_go() const override;
  void rest() override;
  Status reclaim(Reclaim scope) override;
  std::uint64_t bytes_used() const override {
    const std::scoped_lock lock(reading_lock_);
    return file_->space.bytes_allocated();
  }
  std::uint64_t bytes_live() const override {
    const std::scoped_lock lock(reading_lock_);
    return std::max(file_->space.bytes_live(), shadowed_bytes_) - shadowed_bytes_;
  }
  std::uint64_t last_commit() const override { return last_commit_; }
  Micros last_commit_duration() const override { return last_commit_duration_; }

 protected:
  Status write(Generation to, const ChangeSource& changes) override;

 private:
  friend class LmdbView;
  class Reading;

  explicit LmdbBase(const std::string& directory)
      : directory_(directory), path_(directory + "/base.lmdb") {}
  Result<std::unique_ptr<Opened>> open_file(std::uint64_t map_bytes_min);
  bool reopen(std::uint64_t map_bytes_min);
  bool grow_map();
  enum class Staged : bool { kDropped, kKept };
  Status set_up(Opened& file, Staged staged);
  static void find_map(Opened& file);
  // Runs `work` in a transaction and commits it, again with a larger map if necessary.
  using Work = std::function<Status(const TxnReader& before, TxnWriter& writer)>;
  Status transact(const Work& work);
  Status transact_once(const Work& work);
  Status set_live(MDB_txn* txn, std::uint64_t generation);
  Status clear(MDB_txn* txn, std::size_t generation);
  // Returns false if there was nothing to do.
  Result<bool> merge_step(bool into_trees);
  // Leaves `ranges` unchanged if it fails.
  Status purge_step(PurgeRanges& ranges, std::uint64_t step_bytes);
  Result<bool> purge_for_scans();
  Status purge_all();
  void note_tombstones();
  void filter_trees();
  Status catch_up_on_merges(std::uint64_t bytes_written);
  void follow(const RunManifest& manifest);
  std::optional<RunPolicy> policy() const {
    const std::scoped_lock lock(reading_lock_);
    return policy_;
  }
  bool has_views() const {
    const std::scoped_lock lock(reading_lock_);
    return views_ > 0;
  }
  // These two need the lock.
  Result<TxnReader> begin_reading() const;
  void end_reading() const;
  // These two need a Reading.
  Status run_scan(Space space, ByteView from, ByteView to, Way way, const Visitor& visit) const;
  void sample_read(Space space, ByteView key, Lookup lookup) const;

  std::string directory_;
  const std::string path_;
  std::uint64_t map_bytes_max_ = 0, memory_bytes_ = 0;
  bool stale_staged_ = false;    // the disk was too full to drop an earlier process's snapshot
  std::size_t changes_max_ = 0;  // of a commit in this opening; the keeper's
  // The keeper changes it, under the lock; whoever else uses it holds the lock, or a view.
  std::unique_ptr<Opened> file_;
  mutable std::recursive_mutex reading_lock_;
  mutable std::size_t views_ = 0;
  mutable std::jthread dropping_;
  mutable std::optional<TxnReader> reader_;
  mutable SortedGroups groups_;  // of reader_
  mutable std::array<std::unique_ptr<SpaceCursor>, kSpaces> idle_cursors_;  // of reader_
  mutable int reading_ = 0;  // scans nest: a visitor may read
  mutable ColdLookups lookups_;
  std::optional<RunPolicy> policy_;
  std::uint64_t shadowed_bytes_ = 0;
  std::atomic<std::uint64_t> last_commit_ = 0;

  RunFilters filters_;
  mutable PurgeQueue purge_queue_;
  // Only the thread that commits uses the remaining members.
  RunFilterBuilder filter_builder_;
  PurgeRanges scanned_;   // taken from purge_queue_
  PurgeRanges unpurged_;  // no key outside them has a tombstone as its newest record
  std::size_t runs_per_space_ = 0;     // at most
  std::optional<Micros> last_run_at_;  // reset by a commit that writes a run
  std::uint64_t last_commit_bytes_ = 0;
  Micros last_commit_duration_ = 0;
};

// Holds the shared read transaction for one call.
class LmdbBase::Reading {
 public:
  explicit Reading(const LmdbBase& base)
      : inside_(base.directory_.c_str()), base_(base), lock_(base.reading_lock_) {
    ++base_.reading_;
    if (base_.reader_) return;
    if (Result<TxnReader> reader = base_.begin_reading()) {
      base_.reader_ = *std::move(reader);
    } else {
      status_ = std::unexpected(reader.error());
    }
  }
  ~Reading() { --base_.reading_; }
  Reading(const Reading&) = delete;
  Reading& operator=(const Reading&) = delete;
  const Status& status() const { return status_; }

 private:
  const Inside inside_;
  const LmdbBase& base_;
  const std::scoped_lock<std::recursive_mutex> lock_;
  Status status_;
};

class LmdbView final : public BaseView {
 public:
  // The lock is held.
  LmdbView(const LmdbBase& base, TxnReader reader) : base_(base), reader_(std::move(reader)) {
    ++base_.views_;
  }
  ~LmdbView() override {
    mdb_txn_abort(reader_.txn());
    const std::scoped_lock lock(base_.reading_lock_);
    --base_.views_;
  }
  Status scan(Space space, ByteView from, const Visitor& visit) const override {
    const Inside inside(base_.directory_.c_str());
    SpaceCursor cursor(reader_, space);
    return lmdb::run({space, from, {}, Way::kUp, visit, &groups_}, cursor);
  }
  // A scan would read a block of every run.
  Result<std::optional<std::string>> get(Space space, ByteView key) const override {
    const Inside inside(base_.directory_.c_str());
    const StoredKey stored(key, reader_.layout().salt);
    ByteView record;
    const int code = reader_.find(space, stored.view(), record);
    if (code == MDB_NOTFOUND) return std::nullopt;
    if (code != 0) return failed("get", code);
    return verified_value(space, key, stored, record);
  }

 private:
  const LmdbBase& base_;
  TxnReader reader_;
  mutable SortedGroups groups_;
};

// ---- opening ------------------------------------------------------------------------------------

Result<std::unique_ptr<Base>> LmdbBase::open(const std::string& directory,
                                             std::uint64_t map_bytes, std::uint64_t memory_bytes) {
  std::unique_ptr<LmdbBase> base(new LmdbBase(directory));
  base->map_bytes_max_ = map_bytes;
  base->memory_bytes_ = memory_bytes;
  Result<std::unique_ptr<Opened>> file = base->open_file(kMapBytesMin);
  if (!file) return std::unexpected(file.error());
  Status ready = base->set_up(**file, Staged::kDropped);
  base->stale_staged_ = !ready && ready.error().code == ErrorCode::kNoSpace;
  if (base->stale_staged_) ready = base->set_up(**file, Staged::kKept);  // writes nothing
  if (!ready) return std::unexpected(ready.error());
  base->file_ = std::move(*file);
  {
    const Reading reading(*base);
    if (!reading.status()) return std::unexpected(reading.status().error());
  }
  if (base->reader_->format() >= kFormatWithTombstones) base->note_tombstones();
  const RunManifest manifest = base->reader_->manifest();
  base->follow(manifest);
  return base;
}

Result<std::unique_ptr<Opened>> LmdbBase::open_file(std::uint64_t map_bytes_min) {
  const Inside inside(directory_.c_str());
  const OpensUnseen unseen;
  struct stat info{};
  ::stat(path_.c_str(), &info);  // a new file has size 0
  const auto least = std::max(map_bytes_min, static_cast<std::uint64_t>(info.st_size));
  const std::uint64_t wanted = std::max(std::bit_ceil(least), address_space_share());
  for (std::uint64_t bytes = std::min(wanted, map_bytes_max_);; bytes /= 2) {
    MDB_env* env = nullptr;
    if (int code = mdb_env_create(&env); code != 0) return failed("create", code);
    auto file = std::make_unique<Opened>(env);  // closes it on every way out
    mdb_env_set_userctx(env, directory_.data());
    mdb_env_set_maxdbs(env, 2 * kSpaces + 1);
    mdb_env_set_mapsize(env, bytes);
    file->map_bytes = bytes;
    errno = 0;
    const int code = mdb_env_open(env, path_.c_str(), MDB_NOSUBDIR | MDB_NOTLS, 0600);
    if (code == ENOMEM && bytes / 2 >= least) continue;
    if (code != 0) return failed("open", code);
    // A descriptor that survives exec would keep a quarantined file's space allocated.
    if (mdb_env_get_fd(env, &file->fd) == 0) ::fcntl(file->fd, F_SETFD, FD_CLOEXEC);
    MDB_stat sizes{};
    mdb_env_stat(env, &sizes);
    file->page_bytes = sizes.ms_psize;
    // LMDB keeps its readers in a mapped file, and to begin a read writes there: on a disk that
    // hangs that would stop the loop. Nobody else may open our base while we have it (the data
    // directory is locked), so nobody else needs to see them.
    make_mapping_private(path_ + "-lock");
    return file;
  }
}

// Of a gigabyte it takes a tenth of a second, which the loop must not wait for.
void LmdbBase::let_go() const {
  const std::scoped_lock lock(reading_lock_);
  dropping_ = std::jthread([map = file_->map] { drop_pages(map); });
}

void LmdbBase::rest() {
  if (changes_max_ >= kBusyChanges) reopen(file_->map_bytes);  // a failure only costs memory
}

bool LmdbBase::grow_map() {
  return file_->map_bytes < map_bytes_max_ && reopen(2 * file_->map_bytes);
}

// Readers are known to their own opening only, so none may be left in the old one.
bool LmdbBase::reopen(std::uint64_t map_bytes_min) {
  // The new environment would punch out the freed pages that a view still reads. A view that opens
  // after this check sees the latest commit, so it needs none of them.
  if (has_views()) return false;
  Result<std::unique_ptr<Opened>> fresh = open_file(map_bytes_min);
  if (!fresh || !set_up(**fresh, Staged::kKept)) return false;
  std::jthread dropping;
  {
    const std::scoped_lock lock(reading_lock_);
    if (views_ > 0 || reading_ > 0) return false;
    end_reading();
    dropping = std::move(dropping_);
    std::swap(file_, *fresh);
  }
  changes_max_ = 0;
  if (dropping.joinable()) dropping.join();  // before its map goes, with `fresh`
  // It may hold gigabytes, and to unmap them at once would stop every thread that needs a page.
  for (std::span<char> map = (*fresh)->used_map(); !map.empty();) {
    const std::size_t bytes = std::min(map.size(), kUnmapSlice);
    drop_pages(map.first(bytes));
    map = map.subspan(bytes);
  }
  return true;
}

Status LmdbBase::set_up(Opened& file, Staged staged) {
  WriteTxn txn(file.env);
  if (txn.begun() != 0) return failed("begin", txn.begun());
  if (int code = mdb_dbi_open(txn.get(), nullptr, 0, &file.main); code != 0) {
    return failed("dbi", code);
  }

  const auto stored = [&](ByteView name, auto& number) {
    MDB_val key = val(name), value{};
    const int code = mdb_get(txn.get(), file.main, &key, &value);
    if (code == 0 && value.mv_size == sizeof number) {
      std::memcpy(&number, value.mv_data, sizeof number);
    } else if (code == MDB_NOTFOUND) {
      value = {sizeof number, &number};
      return mdb_put(txn.get(), file.main, &key, &value, 0);
    }
    return code;
  };
  std::uint32_t format = kFormatWithoutRuns;
  std::uint64_t live = 0;
  if (::getrandom(&file.salt, sizeof file.salt, 0) != sizeof file.salt) {
    return failed("getrandom", errno);
  }
  for (int code :
       {stored("format", format), stored("generation", live), stored("salt", file.salt)}) {
    if (code != 0) return failed("facts", code);
  }
  if (format > kFormatWithTombstones) {
    return fail(ErrorCode::kMismatch, "base.lmdb: format " + std::to_string(format) +
                                          ", but this version supports formats up to " +
                                          std::to_string(kFormatWithTombstones));
  }
  for (std::size_t generation = 0; generation < 2; ++generation) {
    for (std::size_t space = 0; space < kSpaces; ++space) {
      const std::string name = tree_name(generation, space);
      MDB_dbi& dbi = file.generations[generation][space];
      int code = mdb_dbi_open(txn.get(), name.c_str(), MDB_CREATE, &dbi);
      const bool drop = staged == Staged::kDropped && generation != live;
      if (code == 0 && drop) code = mdb_drop(txn.get(), dbi, 0);
      if (code != 0) return failed("database", code);
    }
  }
  MDB_dbi runs = 0;
  const unsigned create = staged == Staged::kDropped ? unsigned{MDB_CREATE} : 0u;
  const int opened = mdb_dbi_open(txn.get(), "runs", create, &runs);
  if (opened != 0 && opened != MDB_NOTFOUND) return failed("database", opened);
  file.runs = opened == 0 ? std::optional(runs) : std::nullopt;
  if (int code = txn.commit(); code != 0) return failed("commit", code);
  file.space.committed();
  find_map(file);
  file.adapt_to(memory_bytes_);
  return {};
}

// By an address in it: another opening of the same file may be mapped too.
void LmdbBase::find_map(Opened& file) {
  MDB_txn* txn = nullptr;
  if (mdb_txn_begin(file.env, nullptr, MDB_RDONLY, &txn) != 0) return;
  MDB_val key = val("salt"), value{};
  if (mdb_get(txn, file.main, &key, &value) == 0) file.map = mapping_at(value.mv_data);
  mdb_txn_abort(txn);
}

// ---- reading ------------------------------------------------------------------------------------

Result<TxnReader> LmdbBase::begin_reading() const {
  MDB_txn* txn = nullptr;
  if (int code = mdb_txn_begin(file_->env, nullptr, MDB_RDONLY, &txn); code != 0) {
    return failed("read transaction", code);
  }
  Result<TxnReader> reader = TxnReader::open(txn, *file_, filters_);
  if (!reader) mdb_txn_abort(txn);
  return reader;
}

void LmdbBase::end_reading() const {
  CAPSTAN_ASSERT(reading_ == 0);
  idle_cursors_ = {};
  if (reader_) mdb_txn_abort(reader_->txn());
  reader_.reset();
  groups_ = {};
}

void LmdbBase::sample_read(Space space, ByteView key, Lookup lookup) const {
  lookups_.count_read(*reader_, space, key, lookup);
  set_cold(lookups_.is_cold());
}

PageLoad LmdbBase::load(Space space, ByteView key, Lookup lookup) const {
  const Reading reading(*this);
  if (!reading.status()) return nullptr;  // the read reports the error
  PageLoad last = lookups_.load(*reader_, file_->fd, space, key, lookup);
  set_cold(lookups_.is_cold());
  return last;
}

Result<std::optional<std::string>> LmdbBase::get(Space space, ByteView key) const {
  const Reading reading(*this);
  if (!reading.status()) return std::unexpected(reading.status().error());
  sample_read(space, key, Lookup::kExact);
  const StoredKey stored(key, file_->salt);
  ByteView record;
  const int code = reader_->find(space, stored.view(), record);
  if (code == MDB_NOTFOUND) return std::nullopt;
  if (code != 0) return failed("get", code);
  if (record.size() > file_->page_bytes && file_->exceeds_memory) {
    lookups_.read_value(*reader_, space, key);
  }
  return verified_value(space, key, stored, record);
}

// The scan takes the cursor, because its visitor may start another scan.
Status LmdbBase::run_scan(Space space, ByteView from, ByteView to, Way way,
                          const Visitor& visit) const {
  std::unique_ptr<SpaceCursor>& idle = idle_cursors_[std::to_underlying(space)];
  auto cursor = idle ? std::move(idle) : std::make_unique<SpaceCursor>(*reader_, space);
  Status scanned = lmdb::run({space, from, to, way, visit, &groups_, &purge_queue_}, *cursor);
  if (scanned) idle = std::move(cursor);
  return scanned;
}

Status LmdbBase::scan(Space space, ByteView from, ByteView to, const Visitor& visit) const {
  const Reading reading(*this);
  if (!reading.status()) return reading.status();
  sample_read(space, from, Lookup::kFirstFrom);
  return run_scan(space, from, to, Way::kUp, visit);
}

Status LmdbBase::scan_back(Space space, ByteView from, ByteView to, const Visitor& visit) const {
  const Reading reading(*this);
  if (!reading.status()) return reading.status();
  return run_scan(space, from, to, Way::kDown, visit);
}

Result<std::unique_ptr<BaseView>> LmdbBase::view() const {
  const Inside inside(directory_.c_str());
  const std::scoped_lock lock(reading_lock_);
  Result<TxnReader> reader = begin_reading();
  if (!reader) return std::unexpected(reader.error());
  return std::make_unique<LmdbView>(*this, *std::move(reader));
}

// ---- writing ------------------------------------------------------------------------------------

Status LmdbBase::transact(const Work& work) {
  // Grow early, because an open view prevents it.
  if (file_->used_map().size() > file_->map_bytes / 4 * 3) grow_map();
  for (;;) {
    const Status done = transact_once(work);
    if (done) return done;
    const bool map_is_full = done.error().code == ErrorCode::kTooLarge;
    if (!map_is_full && done.error().code != ErrorCode::kNoSpace) return done;
    if (Status trimmed = file_->space.trim(); !trimmed) return trimmed;
    if (!map_is_full || !grow_map()) return fail(ErrorCode::kNoSpace, done.error().context);
  }
}

Status LmdbBase::transact_once(const Work& work) {
  PacedWrites paced(file_->fd);
  WriteTxn txn(file_->env);
  if (txn.begun() != 0) return failed("begin", txn.begun());
  const Result<TxnReader> before = TxnReader::open(txn.get(), *file_, filters_);
  if (!before) return std::unexpected(before.error());
  TxnWriter writer(*before, filters_);
  Status done = stale_staged_ ? clear(txn.get(), 1 - before->live_generation()) : Status();
  if (done) done = work(*before, writer);
  if (done) done = writer.finish();
  changes_max_ = std::max<std::size_t>(changes_max_, writer.rows_written());
  if (!done) return done;
  const auto began = std::chrono::steady_clock::now();
  if (int code = txn.commit(); code != 0) return failed("commit", code);
  last_commit_duration_ = (std::chrono::steady_clock::now() - began) / std::chrono::microseconds(1);
  if (MDB_envinfo info{}; mdb_env_info(file_->env, &info) == 0) last_commit_ = info.me_last_txnid;
  stale_staged_ = false;
  follow(writer.manifest());
  file_->space.committed();
  file_->adapt_to(memory_bytes_);
  return {};
}

void LmdbBase::follow(const RunManifest& manifest) {
  runs_per_space_ = manifest.runs_per_space_max();
  if (runs_per_space_ == 0) unpurged_.clear();
  filters_.keep_if([&](std::uint64_t id) {
    return RunFilters::is_of_tree(id) || manifest.find(id) != nullptr;
  });
  const std::uint64_t shadowed = manifest.total(&RunInfo::shadowed_bytes);
  const std::scoped_lock lock(reading_lock_);
  shadowed_bytes_ = shadowed;
  end_reading();
}

Status LmdbBase::write(Generation to, const ChangeSource& changes) {
  if (to == Generation::kStaged) {
    return transact([&](const TxnReader&, TxnWriter& writer) { return writer.stage(changes); });
  }
  if (Status merged = catch_up_on_merges(last_commit_bytes_); !merged) return merged;
  Status done = transact([&, policy = policy()](const TxnReader&, TxnWriter& writer) {
    Status written = writer.write(changes, policy);
    last_commit_bytes_ = writer.bytes_written();
    if (writer.wrote_run()) last_run_at_.reset();
    if (writer.wrote_tombstones()) note_tombstones();
    return written;
  });
  if (done) filter_trees();
  return done;
}

// A tree that cannot be read gets no filter, so its lookups report the error.
void LmdbBase::filter_trees() {
  const Inside inside(directory_.c_str());
  std::unique_lock lock(reading_lock_);
  const Result<TxnReader> reader = begin_reading();
  if (!reader) return;
  lock.unlock();
  std::ignore = build_tree_filters(*reader, filters_, last_commit_bytes_);
  mdb_txn_abort(reader->txn());
  lock.lock();
  end_reading();
}

// Back-to-back commits leave no time for maintain(), and every further run slows the reads.
Status LmdbBase::catch_up_on_merges(std::uint64_t bytes_written) {
  constexpr std::size_t kLevels = 4;
  const RunPolicy rules = policy().value_or(RunPolicy());
  if (const Result<bool> purged = purge_for_scans();
      !purged && purged.error().code != ErrorCode::kNoSpace) {
    return std::unexpected(purged.error());
  }
  for (std::uint64_t steps = kLevels * (bytes_written / rules.step_bytes + 1);
       steps > 0 && runs_per_space_ > kLevels * rules.fan_in; --steps) {
    const Result<bool> merged = merge_step(false);
    if (!merged && merged.error().code != ErrorCode::kNoSpace) {
      return std::unexpected(merged.error());
    }
    if (!merged || !*merged) break;
  }
  return {};
}

Result<bool> LmdbBase::merge_step(bool into_trees) {
  const RunPolicy rules = policy().value_or(RunPolicy());
  bool worked = false;
  const Status done = transact([&](const TxnReader& before, TxnWriter& writer) -> Status {
    const Result<bool> built = filter_builder_.step(before, filters_, 4 * rules.step_bytes);
    if (!built) return std::unexpected(built.error());
    Status merged = *built ? Status() : writer.merge(rules, into_trees);
    worked = *built || writer.manifest() != before.manifest();
    return merged;
  });
  if (!done) return std::unexpected(done.error());
  if (worked) changes_max_ = std::max(changes_max_, kBusyChanges);
  return worked;
}

Result<std::optional<Micros>> LmdbBase::maintain(Micros now) {
  if (runs_per_space_ == 0) return std::nullopt;
  if (!last_run_at_) last_run_at_ = now;
  // A view pins the pages that a merge frees, so the file would grow.
  if (has_views()) return kSecond;
  const Micros wait = *last_run_at_ + policy().value_or(RunPolicy()).quiet_time - now;
  const Result<bool> purged = purge_for_scans();
  if (!purged) return std::unexpected(purged.error());
  const Result<bool> merged = merge_step(wait <= 0);
  if (!merged) return std::unexpected(merged.error());
  if (*merged || *purged) return 0;
  return unpurged_.empty() ? wait : std::min(wait, kPurgePollInterval);
}

void LmdbBase::note_tombstones() {
  unpurged_.clear();
  for (std::uint8_t space = 0; space < kSpaces; ++space) unpurged_.insert({Space{space}, {}, {}});
}

Status LmdbBase::purge_step(PurgeRanges& ranges, std::uint64_t step_bytes) {
  PurgeRanges rest;
  Status done = transact([&](const TxnReader&, TxnWriter& writer) {
    rest = ranges;
    return writer.purge(rest, step_bytes);
  });
  if (done) ranges = std::move(rest);
  return done;
}

// Returns false if there was nothing to do.
Result<bool> LmdbBase::purge_for_scans() {
  if (scanned_.empty()) scanned_ = purge_queue_.take();
  if (scanned_.empty()) return false;
  const Status done = purge_step(scanned_, policy().value_or(RunPolicy()).step_bytes);
  if (!done) return std::unexpected(done.error());
  return true;
}

// A step needs free pages before it frees any, so the steps shrink on a full disk.
Status LmdbBase::purge_all() {
  std::uint64_t step_bytes = policy().value_or(RunPolicy()).step_bytes;
  while (!unpurged_.empty() && !has_views()) {
    Status done = purge_step(unpurged_, step_bytes);
    if (done) continue;
    if (done.error().code != ErrorCode::kNoSpace || step_bytes <= kPurgeStepBytesMin) return done;
    step_bytes /= 4;
  }
  return {};
}

Status LmdbBase::set_live(MDB_txn* txn, std::uint64_t generation) {
  MDB_val key = val("generation"), value{sizeof generation, &generation};
  const int code = mdb_put(txn, file_->main, &key, &value, 0);
  return code == 0 ? Status() : failed("put", code);
}

Status LmdbBase::clear(MDB_txn* txn, std::size_t generation) {
  for (MDB_dbi dbi : file_->generations[generation]) {
    if (int code = mdb_drop(txn, dbi, 0); code != 0) return failed("drop", code);
  }
  return {};
}

Status LmdbBase::install() {
  filters_.keep_if(std::not_fn(RunFilters::is_of_tree));
  return transact([this](const TxnReader& before, TxnWriter& writer) {
    Status done = set_live(before.txn(), 1 - before.live_generation());
    if (done) done = writer.drop_runs();
    return done ? clear(before.txn(), before.live_generation()) : done;
  });
}

Status LmdbBase::drop_staged() {
  return transact([this](const TxnReader& before, TxnWriter&) {
    return clear(before.txn(), 1 - before.live_generation());
  });
}

// Freed pages stay reserved for two more commits, so this makes two that change nothing.
Status LmdbBase::reclaim(Reclaim scope) {
  const Inside inside(directory_.c_str());
  Status purged = scope == Reclaim::kDeletedRows ? purge_all() : Status();
  if (!purged && purged.error().code != ErrorCode::kNoSpace) return purged;
  if (!file_->space.worth_reclaiming()) return purged;
  Status done;
  for (int i = 0; i < 2 && done; ++i) {
    done = transact([this](const TxnReader& before, TxnWriter&) {
      return set_live(before.txn(), before.live_generation());
    });
  }
  if (done || done.error().code == ErrorCode::kNoSpace) file_->space.reclaim();
  return done ? purged : done;
}

}  // namespace

const char* current_base_directory() { return Inside::directory(); }

Result<std::unique_ptr<Base>> open_lmdb_base(const std::string& directory,
                                             std::uint64_t map_bytes) {
  return LmdbBase::open(directory, map_bytes, resident_memory_limit());
}

Result<std::unique_ptr<Base>> open_lmdb_base(const std::string& directory, std::uint64_t map_bytes,
                                             std::uint64_t memory_bytes) {
  return LmdbBase::open(directory, map_bytes, memory_bytes);
}

}  // namespace capstan
