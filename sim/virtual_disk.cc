#include "sim/virtual_disk.h"

#include <algorithm>

#include "core/util/check.h"

namespace capstan::lab {
namespace {

// A sync, and a piece of work of the keeper.
constexpr Micros kSyncMin = 100, kSyncMax = 300;
constexpr Micros kJob = 2 * kMillisecond;
constexpr Micros kUnsyncedWrite = 10;
constexpr Micros kVirtualSyncInterval = 100 * kMillisecond;

}  // namespace

void VirtualDisk::later(Micros delay, Completion event) {
  time_.after(delay, [alive = alive_, e = std::move(event)]() mutable {
    if (*alive) e();
  });
}

void VirtualDisk::append(std::vector<Record> records,
                         std::move_only_function<void(std::uint64_t)> done) {
  waiting_.push_back({std::move(records), std::move(done)});
  if (!writes_) write();
}

// A periodic sync delays the writes behind it. Unsynced writes survive the end of a process.
Micros VirtualDisk::write_time() {
  if (durability_ == Durability::kNone) return kUnsyncedWrite;
  if (durability_ == Durability::kInterval && time_.now() < next_sync_) return kUnsyncedWrite;
  const Micros sync = rng_.between(kSyncMin, kSyncMax);
  next_sync_ = time_.now() + sync + kVirtualSyncInterval;
  return sync;
}

// All that waits is one group.
void VirtualDisk::write() {
  writes_ = true;
  later(slower_by_ + write_time(),
        [this, group = std::exchange(waiting_, {})]() mutable {
          const std::uint64_t position = ++log_.position;
          for (Append& append : group) {
            for (Record& record : append.records) {
              log_.records.push_back(
                  {record.type, std::move(record.head), std::move(record.body), position});
            }
            post_([done = std::move(append.done), position]() mutable { done(position); });
          }
          writes_ = false;
          if (!waiting_.empty()) write();
        });
}

void VirtualDisk::read_log(std::uint64_t position, std::size_t bytes_max,
                           std::move_only_function<void(std::vector<RecoveredRecord>)> done) {
  auto out = std::make_shared<std::vector<RecoveredRecord>>();
  keep({[this, position, bytes_max, out]() -> Status {
          std::size_t bytes = 0;
          for (const RecoveredRecord& record : log_.records) {
            if (record.position < position) continue;
            if (bytes > bytes_max && record.position != out->back().position) break;
            out->push_back(record);
            bytes += record.head.size() + (record.body ? record.body->size() : 0);
          }
          return {};
        },
        [out, call = std::move(done)]() mutable { call(std::move(*out)); }});
}

void VirtualDisk::checkpoint(Table::Frozen frozen, Completion done) {
  keep({[this, frozen] { return base_.commit(*frozen); }, std::move(done)});
}

void VirtualDisk::amend(Amendment amendment, Completion done) {
  keep({[this, a = std::move(amendment)] { return base_.amend(a); }, std::move(done)});
}

void VirtualDisk::stage(std::vector<Change> changes, Completion done) {
  keep({[this, c = std::move(changes)] { return base_.stage(c); }, std::move(done)});
}

void VirtualDisk::install(Completion done) {
  keep({[this] { return base_.install(); }, std::move(done)});
}

void VirtualDisk::drop_staged() {
  keep({[this] { return base_.drop_staged(); }, nullptr});
}

void VirtualDisk::keep(Job job) {
  jobs_.push_back(std::move(job));
  if (!works_) work();
}

// One job after the other.
void VirtualDisk::work() {
  works_ = true;
  later(kJob, [this] {
    Job job = std::move(jobs_.front());
    jobs_.pop_front();
    CAPSTAN_ASSERT(job.run().has_value());  // memory does not fail
    if (job.done) post_(std::move(job.done));
    works_ = false;
    if (!jobs_.empty()) work();
  });
}

}  // namespace capstan::lab
