// The base over LMDB.
//
//   main     "format", "generation" (a or b), "salt"
//   a.*, b.* one database a space and generation; one generation is live, the other is being staged
//
// Keys and values lie in it as core/storage/lmdb_records.h says.
//
// Every read renews one cached read transaction and resets it after, so that no reader pins pages
// between calls; that costs 1 % of a get.
//
// LMDB keeps the memory that its largest commit took, until the file is closed. After a busy time
// it is therefore opened anew (rest()): beside the old opening first, then one takes the other's
// place between two reads. The map grows in the same way.
#include <fcntl.h>
#include <lmdb.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cerrno>
#include <cstring>
#include <mutex>
#include <span>
#include <thread>
#include <utility>

#include "core/storage/base.h"
#include "core/storage/lmdb_file.h"
#include "core/storage/lmdb_records.h"
#include "core/storage/lmdb_space.h"
#include "core/storage/lmdb_txn.h"
#include "core/storage/mapped_file.h"
#include "core/util/check.h"
#include "core/util/thread_sanitizer.h"

namespace capstan {

namespace {

using namespace lmdb;

constexpr std::size_t kSpaces = static_cast<std::size_t>(Space::kCount);
constexpr std::uint32_t kFormat = 1;
constexpr std::uint64_t kMapBytesMin = 1ull << 20;
constexpr std::size_t kBusyChanges = 4096;  // each may take a page: 16 MiB
constexpr std::size_t kUnmapSlice = 16 * 1024 * 1024;

using Databases = std::array<MDB_dbi, kSpaces>;

// One opening of the file.
struct Opened {
  explicit Opened(MDB_env* the_env) : env(the_env), space(the_env) {}
  ~Opened() {
    const OpensUnseen unseen;
    mdb_env_close(env);
  }
  Opened(const Opened&) = delete;
  Opened& operator=(const Opened&) = delete;
  MDB_dbi database(std::size_t generation, Space of) const {
    return databases[generation][static_cast<std::size_t>(of)];
  }

  // Of the map, what the file has: the rest never had a page.
  std::span<char> used_map() const {
    MDB_envinfo info{};
    MDB_stat stat{};
    if (mdb_env_info(env, &info) != 0 || mdb_env_stat(env, &stat) != 0) return map;
    return map.first(std::min(map.size(), (info.me_last_pgno + 1) * stat.ms_psize));
  }

  MDB_env* const env;
  LmdbSpace space;
  std::span<char> map;  // of the file; empty: not found
  std::uint64_t map_bytes = 0;
  MDB_dbi main = 0;
  std::array<Databases, 2> databases{};
  std::uint64_t salt = 0;  // of the hashes of longer keys
};

class LmdbView;

class LmdbBase final : public Base {
 public:
  static Result<std::unique_ptr<Base>> open(const std::string& directory, std::uint64_t map_bytes);
  ~LmdbBase() override {
    if (dropping_.joinable()) dropping_.join();  // before its map goes
    if (reader_ != nullptr) mdb_txn_abort(reader_);
  }

  Result<std::optional<std::string>> get(Space space, ByteView key) const override;
  Status scan(Space space, ByteView from, ByteView to, const Visitor& visit) const override;
  Status scan_back(Space space, ByteView from, ByteView to, const Visitor& visit) const override;
  Result<std::unique_ptr<BaseView>> view() const override;
  Status install() override;
  Status drop_staged() override;
  void let_go() const override;
  void rest() override;
  Status reclaim() override;
  std::uint64_t bytes_used() const override {
    const std::scoped_lock lock(reading_lock_);
    return file_->space.bytes_allocated();
  }
  std::uint64_t bytes_live() const override {
    const std::scoped_lock lock(reading_lock_);
    return file_->space.bytes_live();
  }

 protected:
  Status write(Generation to, const ChangeSource& changes) override;

 private:
  friend class LmdbView;
  class Reading;
  struct Writing;

  explicit LmdbBase(const std::string& directory)
      : directory_(directory), path_(directory + "/base.lmdb") {}
  Result<std::unique_ptr<Opened>> open_file(std::uint64_t map_bytes_min);
  bool reopen(std::uint64_t map_bytes_min);
  bool grow_map();
  enum class Staged : bool { kDropped, kKept };
  Status set_up(Opened& file, Staged staged);
  static void find_map(Opened& file);
  // Runs `work` in a transaction and commits it, again with a larger map if necessary.
  using Work = std::function<Status(MDB_txn* txn, std::size_t live)>;
  Status transact(const Work& work);
  Status transact_once(const Work& work);
  Status set_live(MDB_txn* txn, std::uint64_t generation);
  Status clear(MDB_txn* txn, std::size_t generation);
  Status write_change(Writing& writing, const ChangeRef& change);
  // Which generation a transaction sees as live.
  Result<std::size_t> live_in(MDB_txn* txn) const;

  std::string directory_;
  const std::string path_;
  std::uint64_t map_bytes_max_ = 0;
  bool stale_staged_ = false;    // the disk was too full to drop an earlier process's snapshot
  std::size_t changes_max_ = 0;  // of a commit in this opening; the keeper's
  // The keeper changes it, under the lock; whoever else uses it holds the lock, or a view.
  std::unique_ptr<Opened> file_;
  mutable std::recursive_mutex reading_lock_;
  mutable std::size_t views_ = 0;
  mutable std::jthread dropping_;
  // The loop's: one cached read transaction, and what it saw.
  mutable MDB_txn* reader_ = nullptr;
  mutable int reading_ = 0;  // scans nest: a visitor may read
  mutable std::size_t reader_txn_id_ = 0;
  mutable std::size_t reader_live_ = 0;
};

// Renews the cached read transaction for one call, or for the outermost of nested ones.
class LmdbBase::Reading {
 public:
  explicit Reading(const LmdbBase& base)
      : inside_(base.directory_.c_str()), base_(base), lock_(base.reading_lock_) {
    if (base_.reading_++ > 0) return;
    const int code = base_.reader_ == nullptr
                         ? mdb_txn_begin(base_.file_->env, nullptr, MDB_RDONLY, &base_.reader_)
                         : mdb_txn_renew(base_.reader_);
    if (code != 0) {
      status_ = failed("read transaction", code);
      return;
    }
    const std::size_t id = mdb_txn_id(base_.reader_);
    if (id == base_.reader_txn_id_ && id != 0) return;
    const Result<std::size_t> live = base_.live_in(base_.reader_);
    if (!live) {
      status_ = std::unexpected(live.error());
      return;
    }
    base_.reader_txn_id_ = id;
    base_.reader_live_ = *live;
  }
  ~Reading() {
    if (--base_.reading_ == 0 && base_.reader_ != nullptr) mdb_txn_reset(base_.reader_);
  }
  Reading(const Reading&) = delete;
  Reading& operator=(const Reading&) = delete;
  const Status& status() const { return status_; }
  MDB_dbi database(Space space) const { return base_.file_->database(base_.reader_live_, space); }

 private:
  const Inside inside_;
  const LmdbBase& base_;
  const std::scoped_lock<std::recursive_mutex> lock_;
  Status status_;
};

class LmdbView final : public BaseView {
 public:
  // The lock is held.
  LmdbView(const LmdbBase& base, MDB_txn* txn, std::size_t live)
      : base_(base), txn_(txn), live_(live) {
    ++base_.views_;
  }
  ~LmdbView() override {
    mdb_txn_abort(txn_);
    const std::scoped_lock lock(base_.reading_lock_);
    --base_.views_;
  }
  Status scan(Space space, ByteView from, const Visitor& visit) const override {
    const Inside inside(base_.directory_.c_str());
    return run({space, from, {}, Way::kUp, visit, &group_}, txn_,
               base_.file_->database(live_, space));
  }

 private:
  const LmdbBase& base_;
  MDB_txn* txn_;
  std::size_t live_;
  mutable SortedGroup group_;
};

// ---- opening ------------------------------------------------------------------------------------

Result<std::unique_ptr<Base>> LmdbBase::open(const std::string& directory,
                                             std::uint64_t map_bytes) {
  std::unique_ptr<LmdbBase> base(new LmdbBase(directory));
  base->map_bytes_max_ = map_bytes;
  Result<std::unique_ptr<Opened>> file = base->open_file(kMapBytesMin);
  if (!file) return std::unexpected(file.error());
  Status ready = base->set_up(**file, Staged::kDropped);
  base->stale_staged_ = !ready && ready.error().code == ErrorCode::kNoSpace;
  if (base->stale_staged_) ready = base->set_up(**file, Staged::kKept);  // writes nothing
  if (!ready) return std::unexpected(ready.error());
  base->file_ = std::move(*file);
  return base;
}

Result<std::unique_ptr<Opened>> LmdbBase::open_file(std::uint64_t map_bytes_min) {
  const Inside inside(directory_.c_str());
  const OpensUnseen unseen;
  // Read-ahead helps until the file no longer fits into memory.
  struct stat info{};
  const auto memory = static_cast<std::uint64_t>(::sysconf(_SC_PHYS_PAGES)) *
                      static_cast<std::uint64_t>(::sysconf(_SC_PAGESIZE));
  const bool exists = ::stat(path_.c_str(), &info) == 0;
  const bool large = exists && static_cast<std::uint64_t>(info.st_size) > memory / 2;
  const unsigned flags = MDB_NOSUBDIR | MDB_NOTLS | (large ? unsigned{MDB_NORDAHEAD} : 0u);
  const auto least = std::max(map_bytes_min, static_cast<std::uint64_t>(info.st_size));
  const std::uint64_t wanted = std::max(std::bit_ceil(least), address_space_share());
  for (std::uint64_t bytes = std::min(wanted, map_bytes_max_);; bytes /= 2) {
    MDB_env* env = nullptr;
    if (int code = mdb_env_create(&env); code != 0) return failed("create", code);
    auto file = std::make_unique<Opened>(env);  // closes it on every way out
    mdb_env_set_userctx(env, directory_.data());
    mdb_env_set_maxdbs(env, 2 * kSpaces);
    mdb_env_set_mapsize(env, bytes);
    file->map_bytes = bytes;
    errno = 0;
    const int code = mdb_env_open(env, path_.c_str(), flags, 0600);
    if (code == ENOMEM && bytes / 2 >= least) continue;
    if (code != 0) return failed("open", code);
    // A descriptor that survives exec would keep a quarantined file's space allocated.
    if (int fd = -1; mdb_env_get_fd(env, &fd) == 0) ::fcntl(fd, F_SETFD, FD_CLOEXEC);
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
  Result<std::unique_ptr<Opened>> fresh = open_file(map_bytes_min);
  if (!fresh || !set_up(**fresh, Staged::kKept)) return false;
  std::jthread dropping;
  {
    const std::scoped_lock lock(reading_lock_);
    if (views_ > 0 || reading_ > 0) return false;
    if (reader_ != nullptr) mdb_txn_abort(std::exchange(reader_, nullptr));
    reader_txn_id_ = 0;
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
  std::uint32_t format = kFormat;
  std::uint64_t live = 0;
  if (::getrandom(&file.salt, sizeof file.salt, 0) != sizeof file.salt) {
    return failed("getrandom", errno);
  }
  for (int code :
       {stored("format", format), stored("generation", live), stored("salt", file.salt)}) {
    if (code != 0) return failed("facts", code);
  }
  if (format > kFormat) {
    return fail(ErrorCode::kMismatch, "base.lmdb: format " + std::to_string(format) +
                                          ", but this version supports formats up to " +
                                          std::to_string(kFormat));
  }
  for (std::size_t generation = 0; generation < 2; ++generation) {
    for (std::size_t space = 0; space < kSpaces; ++space) {
      const std::string name = std::string(generation == 0 ? "a." : "b.") + std::to_string(space);
      MDB_dbi& dbi = file.databases[generation][space];
      int code = mdb_dbi_open(txn.get(), name.c_str(), MDB_CREATE, &dbi);
      const bool drop = staged == Staged::kDropped && generation != live;
      if (code == 0 && drop) code = mdb_drop(txn.get(), dbi, 0);
      if (code != 0) return failed("database", code);
    }
  }
  if (int code = txn.commit(); code != 0) return failed("commit", code);
  file.space.committed();
  find_map(file);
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

Result<std::size_t> LmdbBase::live_in(MDB_txn* txn) const {
  MDB_val key = val("generation"), value{};
  if (int code = mdb_get(txn, file_->main, &key, &value); code != 0) {
    return failed("generation", code);
  }
  std::uint64_t live = 2;
  if (value.mv_size == sizeof live) std::memcpy(&live, value.mv_data, sizeof live);
  if (live > 1) return fail(ErrorCode::kCorrupt, "base.lmdb: invalid generation");
  return static_cast<std::size_t>(live);
}

// ---- reading ------------------------------------------------------------------------------------

Result<std::optional<std::string>> LmdbBase::get(Space space, ByteView key) const {
  const Reading reading(*this);
  if (!reading.status()) return std::unexpected(reading.status().error());
  const StoredKey stored(key, file_->salt);
  MDB_val wanted = val(stored.view()), value{};
  const int code = mdb_get(reader_, reading.database(space), &wanted, &value);
  if (code == MDB_NOTFOUND) return std::nullopt;
  if (code != 0) return failed("get", code);
  const Result<Row> row = row_of(space, stored.view(), bytes_of(value));
  if (!row) return std::unexpected(row.error());
  if (row->key != key)
    return fail(ErrorCode::kCorrupt, "base.lmdb: record belongs to a different key");
  return std::string(row->value);
}

Status LmdbBase::scan(Space space, ByteView from, ByteView to, const Visitor& visit) const {
  const Reading reading(*this);
  if (!reading.status()) return reading.status();
  return run({space, from, to, Way::kUp, visit}, reader_, reading.database(space));
}

Status LmdbBase::scan_back(Space space, ByteView from, ByteView to, const Visitor& visit) const {
  const Reading reading(*this);
  if (!reading.status()) return reading.status();
  return run({space, from, to, Way::kDown, visit}, reader_, reading.database(space));
}

Result<std::unique_ptr<BaseView>> LmdbBase::view() const {
  const Inside inside(directory_.c_str());
  const std::scoped_lock lock(reading_lock_);
  MDB_txn* txn = nullptr;
  if (int code = mdb_txn_begin(file_->env, nullptr, MDB_RDONLY, &txn); code != 0) {
    return failed("read transaction", code);
  }
  const Result<std::size_t> live = live_in(txn);
  if (!live) {
    mdb_txn_abort(txn);
    return std::unexpected(live.error());
  }
  return std::make_unique<LmdbView>(*this, txn, *live);
}

// ---- writing ------------------------------------------------------------------------------------

Status LmdbBase::transact(const Work& work) {
  // Grow early, because an open view prevents it.
  if (file_->used_map().size() > file_->map_bytes / 4 * 3) grow_map();
  for (;;) {
    const Status done = transact_once(work);
    if (done || done.error().code != ErrorCode::kNoSpace) return done;
    if (Status trimmed = file_->space.trim(); !trimmed) return trimmed;
    if (!done.error().context.ends_with(mdb_strerror(MDB_MAP_FULL)) || !grow_map()) return done;
  }
}

Status LmdbBase::transact_once(const Work& work) {
  WriteTxn txn(file_->env);
  if (txn.begun() != 0) return failed("begin", txn.begun());
  const Result<std::size_t> live = live_in(txn.get());
  if (!live) return std::unexpected(live.error());
  Status done = stale_staged_ ? clear(txn.get(), 1 - *live) : Status();
  if (done) done = work(txn.get(), *live);
  if (!done) return done;
  if (int code = txn.commit(); code != 0) return failed("commit", code);
  stale_staged_ = false;
  file_->space.committed();
  return {};
}

// One transaction over sorted changes: a cursor a space, and no search at all once behind the last
// key of the space.
struct LmdbBase::Writing {
  MDB_txn* txn = nullptr;
  std::size_t generation = 0;
  std::array<std::unique_ptr<Cursor>, kSpaces> cursors{};
  std::array<bool, kSpaces> appending{};

  Result<Cursor*> cursor(const LmdbBase& base, Space space, ByteView first_key) {
    const auto at = static_cast<std::size_t>(space);
    if (cursors[at] == nullptr) {
      cursors[at] = std::make_unique<Cursor>(txn, base.file_->database(generation, space));
      if (int code = cursors[at]->opened(); code != 0) return failed("cursor", code);
      const int code = cursors[at]->step(MDB_LAST);
      if (code != 0 && code != MDB_NOTFOUND) return failed("last", code);
      appending[at] = code == MDB_NOTFOUND || cursors[at]->key() < first_key;
    }
    return cursors[at].get();
  }
};

Status LmdbBase::write_change(Writing& writing, const ChangeRef& change) {
  const StoredKey stored(change.key, file_->salt);
  const Result<Cursor*> cursor = writing.cursor(*this, change.space, stored.view());
  if (!cursor) return std::unexpected(cursor.error());
  bool& appending = writing.appending[static_cast<std::size_t>(change.space)];
  if (stored.is_long()) appending = false;  // from here on in the order of hashes

  MDB_val key = val(stored.view());
  if (!change.value) {
    if (appending) return {};  // behind the last key there is nothing to erase
    int code = mdb_cursor_get((*cursor)->get(), &key, nullptr, MDB_SET);
    if (code == MDB_NOTFOUND) return {};
    if (code == 0) code = mdb_cursor_del((*cursor)->get(), 0);
    return code == 0 ? Status() : failed("erase", code);
  }

  const std::uint32_t key_size = static_cast<std::uint32_t>(change.key.size());
  const std::size_t in_value = stored.is_long() ? sizeof key_size + change.key.size() : 0;
  MDB_val record{sizeof(std::uint32_t) + in_value + change.value->size(), nullptr};
  const unsigned flags = MDB_RESERVE | (appending ? unsigned{MDB_APPEND} : 0u);
  if (int code = mdb_cursor_put((*cursor)->get(), &key, &record, flags); code != 0) {
    return failed("put", code);
  }
  char* const payload = static_cast<char*>(record.mv_data) + sizeof(std::uint32_t);
  char* to = payload;
  if (stored.is_long()) {
    std::memcpy(to, &key_size, sizeof key_size);
    std::memcpy(to + sizeof key_size, change.key.data(), change.key.size());
    to += in_value;
  }
  if (!change.value->empty()) std::memcpy(to, change.value->data(), change.value->size());
  const std::uint32_t check =
      checksum(change.space, change.key, ByteView(payload, in_value + change.value->size()));
  std::memcpy(record.mv_data, &check, sizeof check);
  return {};
}

Status LmdbBase::write(Generation to, const ChangeSource& changes) {
  return transact([&](MDB_txn* txn, std::size_t live) {
    Status status;
    Writing writing{.txn = txn, .generation = to == Generation::kLive ? live : 1 - live};
    std::size_t count = 0;
    changes.each([&](const ChangeRef& change) {
      ++count;
      status = write_change(writing, change);
      return status.has_value();
    });
    changes_max_ = std::max(changes_max_, count);
    return status;
  });
}

Status LmdbBase::set_live(MDB_txn* txn, std::uint64_t generation) {
  MDB_val key = val("generation"), value{sizeof generation, &generation};
  const int code = mdb_put(txn, file_->main, &key, &value, 0);
  return code == 0 ? Status() : failed("put", code);
}

Status LmdbBase::clear(MDB_txn* txn, std::size_t generation) {
  for (MDB_dbi dbi : file_->databases[generation]) {
    if (int code = mdb_drop(txn, dbi, 0); code != 0) return failed("drop", code);
  }
  return {};
}

Status LmdbBase::install() {
  return transact([this](MDB_txn* txn, std::size_t live) {
    const Status switched = set_live(txn, 1 - live);
    return switched ? clear(txn, live) : switched;
  });
}

Status LmdbBase::drop_staged() {
  return transact([this](MDB_txn* txn, std::size_t live) { return clear(txn, 1 - live); });
}

// Freed pages stay reserved for two more commits, so this makes two that change nothing.
Status LmdbBase::reclaim() {
  const Inside inside(directory_.c_str());
  if (!file_->space.worth_reclaiming()) return {};
  Status done;
  for (int i = 0; i < 2 && done; ++i) {
    done = transact([this](MDB_txn* txn, std::size_t live) { return set_live(txn, live); });
  }
  if (done || done.error().code == ErrorCode::kNoSpace) file_->space.reclaim();
  return done;
}

}  // namespace

const char* current_base_directory() { return Inside::directory(); }

Result<std::unique_ptr<Base>> open_lmdb_base(const std::string& directory,
                                             std::uint64_t map_bytes) {
  return LmdbBase::open(directory, map_bytes);
}

}  // namespace capstan
