#include "sim/fake_disk.h"

#include <algorithm>
#include <iterator>
#include <utility>

namespace capstan::sim {
namespace {

constexpr Micros kSealAfter = 10 * kMillisecond;
constexpr Micros kSpaceRetry = 20 * kMillisecond;
constexpr Micros kStallPoll = 50 * kMillisecond;
constexpr std::size_t kSpareSegments = 1;

}  // namespace

void FakeDisk::append(std::vector<Record> records,
                      std::move_only_function<void(std::uint64_t)> done) {
  appends_.push_back({std::move(records), std::move(done)});
  if (host_.time != nullptr) next_group();
}

void FakeDisk::release(std::uint64_t position) {
  if (wal_) {
    release_ = std::max(release_, position);
    return next_group();
  }
  log.released = position;
  if (past_kept) return;
  if (retained != 0) position = std::min(position, retained);
  std::erase_if(log.records, [&](const RecoveredRecord& r) { return r.position < position; });
}

void FakeDisk::retain_log(std::uint64_t position) {
  retained = position;
  if (!wal_ || dead_) return;
  if (Status s = wal_->retain(position); !s) die(s.error());
}

void FakeDisk::read_log(std::uint64_t position, std::size_t bytes_max,
                        std::move_only_function<void(std::vector<RecoveredRecord>)> done) {
  auto found = std::make_shared<std::vector<RecoveredRecord>>();
  const auto scan = [this, found, position, bytes_max] {
    *found = read(position, std::min(bytes_max, host_.log_read_bytes));
    if (found->empty()) return Status();
    ++log_reads;
    host_.count("log read back");
    return Status();
  };
  enqueue({Job::kReadLog, scan, [found, d = std::move(done)]() mutable { d(std::move(*found)); }});
}

void FakeDisk::checkpoint(Table::Frozen frozen, Completion done) {
  enqueue({Job::kCheckpoint, [this, frozen] { return base_.commit(*frozen); }, std::move(done)});
}

void FakeDisk::amend(Amendment amendment, Completion done) {
  enqueue(
      {Job::kAmend, [this, a = std::move(amendment)] { return base_.amend(a); }, std::move(done)});
}

void FakeDisk::stage(std::vector<Change> changes, Completion done) {
  enqueue(
      {Job::kStage, [this, c = std::move(changes)] { return base_.stage(c); }, std::move(done)});
}

void FakeDisk::install(Completion done) {
  enqueue({Job::kInstall, [this] { return base_.install(); }, std::move(done)});
}

void FakeDisk::drop_staged() {
  enqueue({Job::kDropStaged, [this] { return base_.drop_staged(); }, nullptr});
}

void FakeDisk::enqueue(Queued job) {
  if (eager) CAPSTAN_ASSERT(run(job));
  jobs_.push_back(std::move(job));
  if (host_.time != nullptr) next_job();
}

// Has no effect the second time.
Status FakeDisk::run(Queued& job) {
  if (!job.effect) return {};
  if (job.job == Job::kCheckpoint && on_checkpoint) on_checkpoint();
  if (job.job == Job::kCheckpoint) ++checkpoints;
  if (job.job == Job::kAmend) ++amendments;
  if (job.job == Job::kInstall) ++installs;
  return std::exchange(job.effect, nullptr)();
}

std::uint64_t FakeDisk::store(std::vector<Record> group) {
  ++log.position;
  for (Record& r : group) {
    log.records.push_back({r.type, std::move(r.head), std::move(r.body), log.position});
  }
  return log.position;
}

std::vector<RecoveredRecord> FakeDisk::read(std::uint64_t position, std::size_t bytes_max) {
  std::vector<RecoveredRecord> found;
  if (reader_) return reader_->read(position, bytes_max).value_or(found);
  if (!past_kept && (retained == 0 || position < retained)) return found;
  std::size_t bytes = 0;
  for (const RecoveredRecord& record : log.records) {
    if (record.position < position) continue;
    if (bytes > bytes_max && record.position != found.back().position) break;
    found.push_back(record);
    bytes += record.head.size() + (record.body ? record.body->size() : 0);
  }
  return found;
}

std::vector<RecoveredRecord> FakeDisk::recovered() const {
  return {std::ranges::lower_bound(log.records, log.released, {}, &RecoveredRecord::position),
          log.records.end()};
}

bool FakeDisk::work() {
  CAPSTAN_ASSERT(host_.time == nullptr);
  // The requests that a completion makes wait for the next call.
  std::deque<Append> appends;
  std::deque<Queued> jobs;
  if (!held) appends.swap(appends_);
  if (!checkpoints_held) jobs.swap(jobs_);
  for (Append& append : appends) append.done(store(std::move(append.records)));
  for (Queued& job : jobs) {
    CAPSTAN_ASSERT(run(job));
    if (job.done) job.done();
  }
  return !appends.empty() || !jobs.empty();
}

// ---- Timed completion ---------------------------------------------------------------------------

void FakeDisk::next_group() {
  if (writing_ || dead_) return;
  if (release_ > 0) {
    if (Status s = wal_->release(std::exchange(release_, 0)); !s) return die(s.error());
  }
  if (appends_.empty()) {
    if (unsealed_groups_ == 0) return;
    return later(kSealAfter, [this, groups = unsealed_groups_] {
      if (!writing_ && groups == unsealed_groups_) seal();
    });
  }
  if (filled(Fill::kWalWaits)) {
    writing_ = true;
    host_.count("WAL waited for space");
    return later(kSpaceRetry, [this] {
      writing_ = false;
      next_group();
    });
  }
  std::vector<Record> group;
  std::size_t taken = 0, bytes = 0;
  for (Append& append : appends_) {
    for (const Record& record : append.records) bytes += Wal::record_bytes(record);
    if (wal_ && taken > 0 && bytes > kWalGroupBytesMax) break;
    std::ranges::move(append.records, std::back_inserter(group));
    ++taken;
  }
  writing_ = true;
  write_group(taken, std::move(group));
}

void FakeDisk::write_group(std::size_t appends, std::vector<Record> group) {
  const Result<std::uint64_t> position = wal_ ? wal_->append(group) : log.position + 1;
  if (!position) {
    return retry_or_die(position.error(), [this, appends, g = std::move(group)]() mutable {
      write_group(appends, std::move(g));
    });
  }
  if (wal_) ++unsealed_groups_;
  after_stall(host_.write_time(), [this, appends, g = std::move(group), at = *position]() mutable {
    finish_group(appends, std::move(g), at);
  });
}

void FakeDisk::finish_group(std::size_t appends, std::vector<Record> group,
                            std::uint64_t position) {
  if (Status s = wal_ ? wal_->sync() : Status(); !s) {
    return retry_or_die(s.error(), [this, appends, g = std::move(group), position]() mutable {
      finish_group(appends, std::move(g), position);
    });
  }
  writing_ = false;
  if (host_.synced) host_.synced(group, position);
  if (!wal_) store(std::move(group));
  for (; appends > 0; --appends, appends_.pop_front()) {
    host_.post([done = std::move(appends_.front().done), position]() mutable { done(position); });
  }
  next_group();
}

// Until the last group is provably durable, recovery would mistake its corruption for a torn tail.
void FakeDisk::seal() {
  unsealed_groups_ = 0;
  writing_ = true;
  after_stall(host_.write_time(), [this] {
    writing_ = false;
    if (Status s = wal_->seal(); !s) return retry_or_die(s.error(), [this] { next_group(); });
    if (auto spares = wal_->prepare_spares(kSpareSegments); !spares) return die(spares.error());
    host_.count("log sealed");
    next_group();
  });
}

void FakeDisk::next_job() {
  if (working_ || jobs_.empty()) return;
  working_ = true;
  if (filled(Fill::kCheckpointsWait)) {
    host_.count("checkpoint waited for space");
    return later(kSpaceRetry, [this] {
      working_ = false;
      next_job();
    });
  }
  after_stall(host_.job_time(jobs_.front().job), [this] {
    Queued job = std::move(jobs_.front());
    jobs_.pop_front();
    working_ = false;
    if (Status s = run(job); !s) return die(s.error());
    if (host_.finished) host_.finished(job.job);
    host_.post(std::move(job.done));
    next_job();
  });
}

void FakeDisk::retry_or_die(const Error& error, Completion retry) {
  if (error.code != ErrorCode::kNoSpace) return die(error);
  host_.count("WAL sync lacked space");
  later(kSpaceRetry, std::move(retry));
}

// The node stops at the end of its turn. Nothing may touch the WAL until then.
void FakeDisk::die(const Error& error) {
  dead_ = true;
  host_.die(error);
}

void FakeDisk::later(Micros delay, Completion event) {
  host_.time->after(delay, [alive = alive_, e = std::move(event)]() mutable {
    if (*alive) e();
  });
}

void FakeDisk::after_stall(Micros delay, Completion event, bool retry) {
  const Micros shared = host_.volume != nullptr ? host_.volume->stalled_until : 0;
  const Micros left = std::max(stalled_until_, shared) - host_.time->now();
  if (left <= 0) return later(delay, std::move(event));
  if (!retry) host_.count("sync stalled");
  later(std::min(left, kStallPoll),
        [this, delay, e = std::move(event)]() mutable { after_stall(delay, std::move(e), true); });
}

}  // namespace capstan::sim
