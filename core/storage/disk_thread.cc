#include "core/storage/disk_thread.h"

#include <pthread.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdio>
#include <deque>
#include <mutex>
#include <thread>
#include <utility>
#include <vector>

#include "core/storage/background.h"
#include "core/storage/disk_space.h"
#include "core/storage/wal_reader.h"
#include "core/util/check.h"

namespace capstan::net {

namespace {

using Clock = std::chrono::steady_clock;
using std::chrono::microseconds;

// One sync of up to 64 KiB costs what an empty one does, one of a MiB three times as
// much; beyond it a queue is better served in several groups.
constexpr std::size_t kGroupBytesTarget = 1024 * 1024;
// Where nobody waits for the log, to wake for each few records would cost more than they do.
constexpr auto kGather = std::chrono::milliseconds(1);
constexpr auto kFullRetry = std::chrono::milliseconds(100);
// A checkpoint that does not fit is expensive to try, and briefly takes all remaining space.
constexpr auto kFullRetryMax = std::chrono::milliseconds(1600);
constexpr Micros kCheckpointGrace = 60 * kSecond;
constexpr Micros kMergeRetry = 10 * kSecond;
// Checkpoints that follow each other this closely limit the write rate, so they keep their
// priority.
constexpr Micros kBusyInterval = 3 * kSecond;
// A store that logs more during DiskThreadOptions::rest_after is between two checkpoints. It would
// soon need the space and the mapped pages again.
constexpr std::uint64_t kRestingLogBytesMax = 1024 * 1024;
constexpr int kExitDisk = 74;  // EX_IOERR

// Afterwards nobody knows what the disk holds, so nothing may be answered any more, not even by a
// destructor.
[[noreturn]] void disk_failed(const char* what, const Error& error) {
  if (error.code == ErrorCode::kTemporary) {
    std::fprintf(stderr, "capstan: out of memory or file descriptors while %s (%s); exiting\n",
                 what, error.context.c_str());
    std::fflush(stderr);
    ::_exit(EXIT_FAILURE);
  }
  std::fprintf(stderr,
               "capstan: the disk failed while %s (%s); exiting immediately to avoid acknowledging "
               "writes that may not be durable\n",
               what, error.context.c_str());
  std::fflush(stderr);
  ::_exit(kExitDisk);
}

// Ends the process on any error but a lack of space, for which it returns false.
template <class T>
bool fitted(const char* what, const Result<T>& result) {
  if (!result && result.error().code != ErrorCode::kNoSpace) disk_failed(what, result.error());
  return result.has_value();
}

Micros micros_of(Clock::time_point time) {
  return std::chrono::duration_cast<microseconds>(time.time_since_epoch()).count();
}

Micros micros_since(Clock::time_point start) {
  return std::chrono::duration_cast<microseconds>(Clock::now() - start).count();
}

}  // namespace

struct DiskThread::Shared {
  Shared(Directory& directory, std::unique_ptr<Wal> wal, Base& base, DiskThreadOptions options,
         std::function<void()> wake)
      : directory(directory),
        wal(std::move(wal)),
        reader(directory),
        base(base),
        options(options),
        wake(std::move(wake)),
        space(options.spares) {
    space.set_reserve(options.free_bytes_min, options.free_share_min);
  }

  struct Append {
    std::vector<Record> records;
    std::move_only_function<void(std::uint64_t)> done;
  };
  struct KeeperJob {
    const char* what = "";
    std::move_only_function<Status()> run;  // null: only garbage
    std::move_only_function<void()> done;   // may be null
    std::shared_ptr<const void> garbage;    // freed on the keeper: it can be a large tree
    bool awaited = false;                   // another member waits for it
    Histogram* took = nullptr;              // where its time is counted
  };
  struct Completion {
    std::move_only_function<void()> call;
    std::shared_ptr<const void> garbage;
  };

  // --- on the disk thread ---
  void disk_loop();
  // False: the disk is full and we are stopping.
  bool write_batch(std::vector<Append> batch);
  bool write_group(std::span<const Record> group, std::uint64_t& position);
  bool sync_log();
  // Repeats `attempt` while it fails for lack of space. False: we are stopping.
  bool retry_until_fits(const char* what, const auto& attempt);
  void recycle();
  bool housekeeping(bool idle);
  void check_space();
  Clock::time_point next_deadline() const;

  // --- on the keeper thread ---
  void keeper_loop();
  bool run_job(KeeperJob job);  // false: the disk is full and we are stopping
  bool base_fitted(const char* what, const Status& status) const;
  void reclaim();
  std::optional<Micros> maintain();  // returns the delay until its next call

  // --- anywhere ---
  void complete(std::vector<Completion> done);
  void queue_job(KeeperJob job);

  Directory& directory;
  const std::unique_ptr<Wal> wal;  // the disk thread's
  WalReader reader;                // the keeper's
  Base& base;
  const DiskThreadOptions options;
  const std::function<void()> wake;

  // The disk thread's own.
  bool unsynced = false;
  bool unsealed = false;
  std::uint64_t released = 0;
  std::uint64_t retained = 0;
  Clock::time_point unsynced_since, last_write, last_space_check;
  Status last_sync;  // close() reports a failure, after it has joined both threads

  // Shared by the pieces of one snapshot. The loop sets it when it drops them, so that a piece
  // that does not fit stops blocking the queue.
  std::shared_ptr<std::atomic<bool>> abandoned = std::make_shared<std::atomic<bool>>(false);

  Background background;  // for the keeper's work
  Micros busy_until = 0;  // the keeper's; it stays in the foreground until then

  DiskSpace space;
  std::atomic<std::uint64_t> wal_bytes = 0, queued_bytes = 0;
  std::atomic<Micros> wal_busy_since = 0, base_busy_since = 0;  // 0: not in I/O

  mutable std::mutex mutex;  // of all below
  std::condition_variable disk_wakes, keeper_wakes;
  std::deque<Append> appends;
  bool gathering = false;  // the disk thread need not hear of an append
  std::uint64_t release_below = 0;
  std::deque<KeeperJob> jobs;
  std::uint64_t retain_from = 0;
  std::vector<Completion> completions;
  bool reclaim_due = false;
  bool stopping = false;
  Figures figures;
  std::atomic<Micros> slow_by = 0, slow_until = 0;  // DiskThread::slow_down()

  std::thread disk, keeper;
};

// ---- the disk thread ----------------------------------------------------------------------------

void DiskThread::Shared::disk_loop() {
  ::pthread_setname_np(::pthread_self(), "capstan-disk");
  for (;;) {
    std::vector<Append> batch;
    bool stop = false;
    {
      std::unique_lock lock(mutex);
      const bool filling = space.needs_spare(*wal);
      const auto work = [&] { return stopping || !appends.empty() || release_below > released; };
      if (options.gathers) {
        gathering = true;
        disk_wakes.wait_until(lock, last_write + kGather, [&] { return stopping; });
        gathering = false;
      }
      if (!filling) disk_wakes.wait_until(lock, next_deadline(), work);
      for (Append& append : appends) batch.push_back(std::move(append));
      appends.clear();
      stop = stopping;
    }
    wal_busy_since = micros_of(Clock::now());
    const bool idle = batch.empty();
    if (!idle && !write_batch(std::move(batch))) break;  // later records would follow a hole
    recycle();
    if (stop && idle) break;
    if (!housekeeping(idle)) break;
    wal_bytes = wal->bytes();
    wal_busy_since = 0;
  }
  if (unsynced && options.durability == Durability::kInterval) {  // these writes were acknowledged
    last_sync = wal->sync();
    if (!last_sync) return;
  }
  // A full disk may leave the last group without its seal; it was not acknowledged without a sync.
  fitted("closing the WAL", wal->seal());
}

// All that waits, as few groups as the target allows; each append is told the first of its groups.
bool DiskThread::Shared::write_batch(std::vector<Append> batch) {
  std::vector<Record> group;
  std::size_t bytes = 0;
  struct Waiting {
    std::move_only_function<void(std::uint64_t)> done;
    std::uint64_t position = 0;
    bool whole = false;  // its last record is in the group
  };
  std::vector<Waiting> waiting;
  const auto flush = [&] {
    std::uint64_t position = 0;
    if (group.empty()) return true;
    if (!write_group(group, position)) return false;
    group.clear();
    bytes = 0;
    std::vector<Completion> done;
    std::vector<Waiting> rest;
    for (Waiting& one : waiting) {
      if (one.position == 0) one.position = position;
      if (!one.whole) {
        rest.push_back(std::move(one));
        continue;
      }
      done.push_back({[call = std::move(one.done), at = one.position]() mutable { call(at); }, {}});
    }
    waiting = std::move(rest);
    complete(std::move(done));
    return true;
  };
  for (Append& append : batch) {
    CAPSTAN_ASSERT(!append.records.empty());
    waiting.push_back({std::move(append.done)});
    for (Record& record : append.records) {
      const std::size_t size = Wal::record_bytes(record);
      if (!group.empty() && bytes + size > kGroupBytesTarget && !flush()) return false;
      bytes += size;
      group.push_back(std::move(record));
    }
    waiting.back().whole = true;
  }
  return flush();
}

bool DiskThread::Shared::retry_until_fits(const char* what, const auto& attempt) {
  for (;;) {
    const bool fits = fitted(what, attempt());
    space.wal_written(*wal, fits);
    if (fits) return true;
    wal_busy_since = 0;
    {
      std::unique_lock lock(mutex);
      disk_wakes.wait_for(lock, kFullRetry, [&] { return stopping || release_below > released; });
      if (stopping) return false;
    }
    wal_busy_since = micros_of(Clock::now());
    recycle();  // a checkpoint may have made room meanwhile
    check_space();
  }
}

bool DiskThread::Shared::write_group(std::span<const Record> group, std::uint64_t& position) {
  if (const Micros now = micros_of(Clock::now()); now < slow_until) {
    std::this_thread::sleep_for(microseconds(std::min<Micros>(slow_by, slow_until - now)));
  }
  Result<std::uint64_t> appended;
  if (!retry_until_fits("writing the WAL", [&] { return appended = wal->append(group); })) {
    return false;
  }
  position = *appended;
  last_write = Clock::now();
  wal_busy_since = micros_of(last_write);
  if (!unsynced) unsynced_since = last_write;
  unsynced = unsealed = true;
  if (options.durability == Durability::kSync && !sync_log()) return false;
  std::size_t bytes = 0;
  for (const Record& record : group) bytes += Wal::record_bytes(record);
  queued_bytes -= bytes;
  const std::scoped_lock lock(mutex);
  ++figures.groups;
  figures.records += group.size();
  figures.bytes += bytes;
  return true;
}

void DiskThread::Shared::recycle() {
  std::uint64_t below = 0, from = 0;
  {
    const std::scoped_lock lock(mutex);
    below = release_below;
    from = retain_from;
  }
  if (std::exchange(retained, from) != from) fitted("deleting WAL segments", wal->retain(from));
  if (below <= released) return;
  // If it fails, the next release does it.
  fitted("recycling WAL segments", wal->release(below, base.last_commit()));
  released = below;
}

bool DiskThread::Shared::sync_log() {
  const Clock::time_point start = Clock::now();
  if (!retry_until_fits("syncing the WAL", [this] { return wal->sync(); })) return false;
  unsynced = false;
  const std::scoped_lock lock(mutex);
  figures.sync_micros.record(static_cast<std::uint64_t>(micros_since(start)));
  return true;
}

// What has its time: interval syncs, seals, spares, a look at the free space.
bool DiskThread::Shared::housekeeping(bool idle) {
  const Clock::time_point now = Clock::now();
  background.look(micros_of(now));
  const bool syncs = options.durability != Durability::kNone;
  const bool sync_due = syncs && now - unsynced_since >= microseconds(options.sync_interval);
  const bool seal_due =
      idle && unsealed && syncs && now - last_write >= microseconds(options.seal_after);
  if (unsynced && (sync_due || seal_due) && !sync_log()) return false;
  if (seal_due) {
    fitted("sealing the WAL", wal->seal());
    unsealed = false;
  }
  const bool grew = wal->bytes() > wal_bytes;
  if (grew || now - last_space_check >= microseconds(options.space_check_interval)) check_space();
  fitted("preallocating WAL segments", space.maintain_spares(*wal, idle));
  return true;
}

void DiskThread::Shared::check_space() {
  last_space_check = Clock::now();
  const Result<SpaceInfo> volume = directory.space();
  if (!volume) disk_failed("checking free space", volume.error());
  fitted("deleting surplus WAL segments", space.measured(*volume, *wal));
  if (space.writes_allowed()) return;
  const std::scoped_lock lock(mutex);
  reclaim_due = true;
  keeper_wakes.notify_one();
}

Clock::time_point DiskThread::Shared::next_deadline() const {
  Clock::time_point next = last_space_check + microseconds(options.space_check_interval);
  if (options.durability == Durability::kNone) return next;
  if (unsynced) next = std::min(next, unsynced_since + microseconds(options.sync_interval));
  if (unsealed) next = std::min(next, last_write + microseconds(options.seal_after));
  return next;
}

// ---- the keeper thread --------------------------------------------------------------------------

void DiskThread::Shared::keeper_loop() {
  ::pthread_setname_np(::pthread_self(), "capstan-keeper");
  constexpr Clock::time_point kNever = Clock::time_point::max();
  Clock::time_point rest_at = kNever, maintain_at = Clock::now();
  std::uint64_t logged = 0;  // when rest_at was set
  const auto postpone_rest = [&] {
    rest_at = Clock::now() + microseconds(options.rest_after);
    const std::scoped_lock lock(mutex);
    logged = figures.bytes;
  };
  for (;;) {
    KeeperJob job;
    {
      std::unique_lock lock(mutex);
      const auto work = [&] { return stopping || reclaim_due || !jobs.empty(); };
      if (std::min(rest_at, maintain_at) == kNever) {
        keeper_wakes.wait(lock, work);
      } else if (!keeper_wakes.wait_until(lock, std::min(rest_at, maintain_at), work)) {
        const bool is_loaded = figures.bytes - logged > kRestingLogBytesMax;
        lock.unlock();
        if (maintain_at <= rest_at) {
          const std::optional<Micros> delay = maintain();
          maintain_at = delay ? Clock::now() + microseconds(*delay) : kNever;
          if (delay == 0) postpone_rest();
        } else if (is_loaded) {
          postpone_rest();
        } else {
          rest_at = kNever;
          if (base.bytes_used() > base.bytes_live() + base.bytes_live() / 4) reclaim();
          base.rest();
          reader.rest();
        }
        continue;
      }
      if (jobs.empty() && std::exchange(reclaim_due, false)) {
        lock.unlock();
        reclaim();
        continue;
      }
      if (jobs.empty()) return;
      job = std::move(jobs.front());
      jobs.pop_front();
    }
    if (job.run && !run_job(std::move(job))) return;  // later jobs build on this one
    maintain_at = Clock::now();
    postpone_rest();
  }
}

// A merge is optional, and can take space for a moment. It waits while the disk is nearly full.
std::optional<Micros> DiskThread::Shared::maintain() {
  if (!space.writes_allowed()) return kMergeRetry;
  const Micros now = micros_of(Clock::now());
  if (now >= busy_until) background.begin(now);
  base_busy_since = now;
  const Result<std::optional<Micros>> next = base.maintain(now);
  base_busy_since = 0;
  background.end();
  if (next) return *next;
  base_fitted("merging sorted runs", std::unexpected(next.error()));
  return kMergeRetry;
}

bool DiskThread::Shared::base_fitted(const char* what, const Status& status) const {
  if (!status && status.error().code != ErrorCode::kNoSpace && options.base_failed) {
    options.base_failed(status.error());
  }
  return fitted(what, status);
}

void DiskThread::Shared::reclaim() {
  base_busy_since = micros_of(Clock::now());
  using enum Base::Reclaim;
  base_fitted("reclaiming space", base.reclaim(space.writes_allowed() ? kFreePages : kDeletedRows));
  base_busy_since = 0;
}

bool DiskThread::Shared::run_job(KeeperJob job) {
  for (auto pause = kFullRetry;; pause = std::min(2 * pause, kFullRetryMax)) {
    const Clock::time_point start = Clock::now();
    if (!job.awaited && micros_of(start) >= busy_until) background.begin(micros_of(start));
    base_busy_since = micros_of(start);
    const Status ran = job.run();
    base_busy_since = 0;
    background.end();
    if (base_fitted(job.what, ran)) {
      space.backend_written(true);
      if (job.took == nullptr) break;
      busy_until = micros_of(Clock::now()) + kBusyInterval;
      const std::scoped_lock lock(mutex);
      figures.commit_micros.record(static_cast<std::uint64_t>(base.last_commit_duration()));
      job.took->record(static_cast<std::uint64_t>(micros_since(start)));
      break;
    }
    space.backend_written(false);
    reclaim();
    std::unique_lock lock(mutex);
    if (keeper_wakes.wait_for(lock, pause, [&] { return stopping; })) return false;
  }
  std::vector<Completion> done;
  job.run = nullptr;
  if (job.done) done.push_back({std::move(job.done), std::move(job.garbage)});
  complete(std::move(done));
  return true;
}

// ---- between the threads ------------------------------------------------------------------------

void DiskThread::Shared::complete(std::vector<Completion> done) {
  if (done.empty()) return;
  {
    const std::scoped_lock lock(mutex);
    for (Completion& completion : done) completions.push_back(std::move(completion));
  }
  wake();
}

void DiskThread::Shared::queue_job(KeeperJob job) {
  {
    const std::scoped_lock lock(mutex);
    jobs.push_back(std::move(job));
  }
  keeper_wakes.notify_one();
}

DiskThread::DiskThread(Directory& directory, std::unique_ptr<Wal> wal, Base& base,
                       DiskThreadOptions options, std::function<void()> wake)
    : shared_(std::make_unique<Shared>(directory, std::move(wal), base, options, std::move(wake))) {
  shared_->wal->set_direct(shared_->options.durability == Durability::kSync);
  // Without regular syncs, the copy would grow to a whole segment.
  if (shared_->options.durability != Durability::kNone) shared_->wal->enable_sync_retries();
  shared_->wal_bytes = shared_->wal->bytes();
  shared_->check_space();  // before anyone asks
  base.on_loaded(shared_->wake);
  shared_->disk = std::thread([shared = shared_.get()] { shared->disk_loop(); });
  shared_->keeper = std::thread([shared = shared_.get()] { shared->keeper_loop(); });
}

DiskThread::~DiskThread() { close(); }

void DiskThread::close() {
  if (!shared_->disk.joinable()) return;
  shared_->base.on_loaded(nullptr);
  {
    const std::scoped_lock lock(shared_->mutex);
    shared_->stopping = true;
  }
  shared_->disk_wakes.notify_all();
  shared_->keeper_wakes.notify_all();
  shared_->disk.join();
  shared_->keeper.join();
  if (!shared_->last_sync) disk_failed("closing the WAL", shared_->last_sync.error());
}

void DiskThread::deliver() {
  std::vector<Shared::Completion> ready;
  {
    const std::scoped_lock lock(shared_->mutex);
    ready.swap(shared_->completions);
  }
  for (Shared::Completion& completion : ready) {
    completion.call();
    completion.call = nullptr;
    if (completion.garbage) {
      shared_->queue_job(
          {.what = "", .run = {}, .done = {}, .garbage = std::move(completion.garbage)});
    }
  }
}

bool DiskThread::ready() const {
  const std::scoped_lock lock(shared_->mutex);
  return !shared_->completions.empty();
}

void DiskThread::append(std::vector<Record> records,
                        std::move_only_function<void(std::uint64_t position)> done) {
  std::size_t bytes = 0;
  for (const Record& record : records) bytes += Wal::record_bytes(record);
  shared_->queued_bytes += bytes;
  {
    const std::scoped_lock lock(shared_->mutex);
    shared_->appends.push_back({std::move(records), std::move(done)});
    if (shared_->gathering) return;
  }
  shared_->disk_wakes.notify_one();
}

void DiskThread::checkpoint(Table::Frozen frozen, std::move_only_function<void()> done) {
  Base& base = shared_->base;
  const ChangeSource& changes = *frozen;
  shared_->queue_job({.what = "writing a checkpoint",
                      .run = [&base, &changes] { return base.commit(changes); },
                      .done = std::move(done),
                      .garbage = std::move(frozen),
                      .took = &shared_->figures.checkpoint_micros});
}

void DiskThread::amend(Amendment amendment, std::move_only_function<void()> done) {
  shared_->queue_job(
      {.what = "removing compacted revisions",
       .run = [&base = shared_->base, a = std::move(amendment)] { return base.amend(a); },
       .done = std::move(done),
       .garbage = {}});
}

void DiskThread::defragment(std::move_only_function<void()> done) {
  const auto run = [&base = shared_->base] {
    const Status reclaimed = base.reclaim(Base::Reclaim::kDeletedRows);
    return reclaimed || reclaimed.error().code == ErrorCode::kNoSpace ? Status() : reclaimed;
  };
  shared_->queue_job(
      {.what = "reclaiming space", .run = run, .done = std::move(done), .garbage = {}});
}

void DiskThread::release(std::uint64_t position) {
  {
    const std::scoped_lock lock(shared_->mutex);
    shared_->release_below = std::max(shared_->release_below, position);
  }
  shared_->disk_wakes.notify_one();
}

// The WAL thread takes the value when it next wakes, and before any later release.
void DiskThread::retain_log(std::uint64_t position) {
  const std::scoped_lock lock(shared_->mutex);
  shared_->retain_from = position;
}

void DiskThread::read_log(std::uint64_t position, std::size_t bytes_max,
                          std::move_only_function<void(std::vector<RecoveredRecord>)> done) {
  auto records = std::make_shared<std::vector<RecoveredRecord>>();
  shared_->queue_job(
      {.what = "reading the WAL",
       .run = [&reader = shared_->reader, records, position, bytes_max]() -> Status {
         // What cannot be read is as good as gone: who asked has another way.
         if (auto read = reader.read(position, bytes_max)) *records = *std::move(read);
         return {};
       },
       .done = [records, call = std::move(done)]() mutable { call(std::move(*records)); },
       .garbage = {},
       .awaited = true});
}

void DiskThread::stage(std::vector<Change> changes, std::move_only_function<void()> done) {
  shared_->queue_job(
      {.what = "staging a snapshot",
       .run = [&base = shared_->base, abandoned = shared_->abandoned,
               rows = std::move(changes)] { return *abandoned ? Status() : base.stage(rows); },
       .done = std::move(done),
       .garbage = {},
       .awaited = true});
}

void DiskThread::install(std::move_only_function<void()> done) {
  shared_->abandoned = std::make_shared<std::atomic<bool>>(false);
  shared_->queue_job({.what = "installing a snapshot",
                      .run = [&base = shared_->base] { return base.install(); },
                      .done = std::move(done),
                      .garbage = {},
                      .awaited = true});
}

void DiskThread::drop_staged() {
  *std::exchange(shared_->abandoned, std::make_shared<std::atomic<bool>>(false)) = true;
  shared_->queue_job({.what = "dropping a staged snapshot",
                      .run = [&base = shared_->base] { return base.drop_staged(); },
                      .done = {},
                      .garbage = {}});
}

void DiskThread::set_free_min(std::uint64_t bytes, double share) {
  shared_->space.set_reserve(bytes, share);
}

Durability DiskThread::durability() const { return shared_->options.durability; }
bool DiskThread::writes_allowed() const { return shared_->space.writes_allowed(); }
std::uint64_t DiskThread::usable_bytes() const { return shared_->space.usable_bytes(); }
bool DiskThread::replication_allowed() const {
  return shared_->space.replication_allowed(shared_->queued_bytes);
}
bool DiskThread::deletes_allowed() const { return shared_->space.deletes_allowed(); }
std::string DiskThread::space_problem() const { return shared_->space.problem(); }
std::uint64_t DiskThread::wal_bytes() const { return shared_->wal_bytes; }

Micros DiskThread::stalled_for() const {
  const Micros wal = shared_->wal_busy_since, base = shared_->base_busy_since;
  const Micros now = micros_of(Clock::now());
  return std::max(wal == 0 ? 0 : now - wal, base == 0 ? 0 : now - base - kCheckpointGrace);
}

void DiskThread::slow_down(Micros by, Micros lasts) {
  shared_->slow_by = by;
  shared_->slow_until = micros_of(Clock::now()) + lasts;
}

DiskThread::Figures DiskThread::figures() const {
  const std::scoped_lock lock(shared_->mutex);
  return shared_->figures;
}

}  // namespace capstan::net
