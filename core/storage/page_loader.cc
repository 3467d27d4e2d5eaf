#include "core/storage/page_loader.h"

#include <fcntl.h>
#include <pthread.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <system_error>
#include <utility>

#include "core/util/check.h"

namespace capstan {
namespace {

constexpr std::size_t kLoadBatchExtents = 128, kLoadBatchesMax = 1024;
constexpr std::size_t kLoadBufferBytes = 128 * std::size_t{1024};

}  // namespace

PageLoader::~PageLoader() {
  {
    const std::scoped_lock lock(mutex_);
    stopping_ = true;
  }
  has_work_.notify_one();
  if (thread_.joinable()) thread_.join();
  for (const Batch& batch : queue_) *batch.done = true;
  if (fd_ >= 0) ::close(fd_);
}

void PageLoader::on_loaded(std::function<void()> notify) {
  const std::scoped_lock lock(mutex_);
  notify_ = std::move(notify);
}

bool PageLoader::start(int fd) {
  if (fd_ < 0) fd_ = ::fcntl(fd, F_DUPFD_CLOEXEC, 0);
  if (fd_ < 0) return false;
  try {
    thread_ = std::thread([this] { run(); });
  } catch (const std::system_error&) {
    return false;
  }
  return true;
}

PageLoad PageLoader::load(int fd, FileExtent extent) {
  CAPSTAN_ASSERT(extent.bytes > 0);
  if (!thread_.joinable() && !start(fd)) return nullptr;
  std::unique_lock lock(mutex_);
  const bool was_idle = queue_.empty();
  if (was_idle || queue_.back().extents.size() == kLoadBatchExtents) {
    // The queue is bounded even if the disk hangs. The caller finds the page missing again.
    if (queue_.size() == kLoadBatchesMax) return queue_.back().done;
    queue_.emplace_back();
  }
  std::vector<FileExtent>& extents = queue_.back().extents;
  if (std::ranges::find(extents, extent) == extents.end()) extents.push_back(extent);
  PageLoad done = queue_.back().done;
  lock.unlock();
  if (was_idle) has_work_.notify_one();
  return done;
}

void PageLoader::run() {
  ::pthread_setname_np(::pthread_self(), "capstan-loader");
  // A batch thread does not preempt the event loop that wakes it.
  const sched_param no_priority{};
  ::pthread_setschedparam(::pthread_self(), SCHED_BATCH, &no_priority);
  std::unique_lock lock(mutex_);
  for (;;) {
    has_work_.wait(lock, [this] { return stopping_ || !queue_.empty(); });
    if (stopping_) return;
    const Batch batch = std::move(queue_.front());
    queue_.pop_front();
    lock.unlock();
    read(batch);
    *batch.done = true;
    lock.lock();
    if (notify_) notify_();
  }
}

void PageLoader::read(const Batch& batch) const {
  for (const auto& [offset, bytes] : batch.extents) {
    ::posix_fadvise(fd_, static_cast<off_t>(offset), static_cast<off_t>(bytes),
                    POSIX_FADV_WILLNEED);
  }
  std::array<char, kLoadBufferBytes> buffer;
  for (const auto& [offset, bytes] : batch.extents) {
    for (std::uint64_t at = 0; at < bytes; at += buffer.size()) {
      const std::size_t size = std::min(buffer.size(), bytes - at);
      if (::pread(fd_, buffer.data(), size, static_cast<off_t>(offset + at)) <= 0) break;
    }
  }
}

}  // namespace capstan
