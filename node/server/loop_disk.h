// A disk thread whose completions come as turns of a loop.
#pragma once

#include <atomic>
#include <memory>
#include <utility>

#include "core/storage/disk_thread.h"
#include "net/io/uv_loop.h"
#include "node/startup/data_dir.h"

namespace capstan::node {

class LoopDisk final : public net::DiskThread {
 public:
  // Takes the log of `data`, which must outlive this, as must the loop.
  LoopDisk(net::Loop& loop, DataDir& data, net::DiskThreadOptions options)
      : LoopDisk(loop, data, std::move(options), std::make_shared<Bell>()) {}
  ~LoopDisk() override { deliver_no_more(); }

  // On the loop thread: who waits for a completion is gone.
  void deliver_no_more() { bell_->disk = nullptr; }

 private:
  // Many rings, one task. Outlives the disk, since a task may be on its way.
  struct Bell {
    std::atomic<bool> rung{false};
    LoopDisk* disk = nullptr;  // loop thread only; null once it is gone
  };

  LoopDisk(net::Loop& loop, DataDir& data, net::DiskThreadOptions options,
           const std::shared_ptr<Bell>& bell)
      : DiskThread(*data.wal_directory, std::move(data.log.wal), *data.base, std::move(options),
                   [&loop, bell] {
                     if (bell->rung.exchange(true)) return;
                     loop.post([bell] {
                       bell->rung = false;
                       if (bell->disk != nullptr) bell->disk->deliver();
                     });
                   }),
        bell_(bell) {
    bell_->disk = this;
  }

  std::shared_ptr<Bell> bell_;
};

}  // namespace capstan::node
