// Reads parts of a file into the page cache, on a thread of its own. The thread submits all queued
// reads before it waits for the first, so the disk works on them concurrently.
//
// A load is only a hint. The loader returns no data and reports no errors.
//
// Invariant: every load completes, at the latest in the destructor.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <mutex>
#include <thread>
#include <vector>

#include "core/storage/page_load.h"

namespace capstan {

struct FileExtent {
  std::uint64_t offset = 0, bytes = 0;
  friend bool operator==(const FileExtent&, const FileExtent&) = default;
};

class PageLoader {
 public:
  PageLoader() = default;
  ~PageLoader();
  PageLoader(const PageLoader&) = delete;
  PageLoader& operator=(const PageLoader&) = delete;

  // The thread calls `notify` after loads have completed. It must not call the loader.
  void on_loaded(std::function<void()> notify);
  // Every call must name the same file. Returns null if the thread cannot start.
  PageLoad load(int fd, FileExtent extent);

 private:
  struct Batch {
    std::vector<FileExtent> extents;
    std::shared_ptr<std::atomic<bool>> done = std::make_shared<std::atomic<bool>>(false);
  };

  bool start(int fd);
  void run();
  void read(const Batch& batch) const;

  int fd_ = -1;
  std::thread thread_;
  std::mutex mutex_;  // guards the remaining members
  std::condition_variable has_work_;
  std::deque<Batch> queue_;
  std::function<void()> notify_;
  bool stopping_ = false;
};

}  // namespace capstan
