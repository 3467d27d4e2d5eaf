#pragma once

#include <deque>

#include "core/storage/disk.h"

namespace capstan::node {

// A disk that stores nothing and completes its requests in finish_all().
class ManualDisk final : public Disk {
 public:
  void append(std::vector<Record>, std::move_only_function<void(std::uint64_t)> done) override {
    waiting_.push_back([this, done = std::move(done)]() mutable { done(++position_); });
  }
  void checkpoint(Table::Frozen, std::move_only_function<void()> done) override {
    waiting_.push_back(std::move(done));
  }
  void amend(Amendment, std::move_only_function<void()> done) override {
    waiting_.push_back(std::move(done));
  }
  void release(std::uint64_t) override {}
  void read_log(std::uint64_t, std::size_t,
                std::move_only_function<void(std::vector<RecoveredRecord>)> done) override {
    waiting_.push_back([done = std::move(done)]() mutable { done({}); });
  }
  void stage(std::vector<Change>, std::move_only_function<void()> done) override {
    waiting_.push_back(std::move(done));
  }
  void install(std::move_only_function<void()> done) override {
    waiting_.push_back(std::move(done));
  }
  void drop_staged() override {}
  Durability durability() const override { return Durability::kSync; }
  bool writes_allowed() const override { return true; }
  std::uint64_t wal_bytes() const override { return 0; }

  void finish_all() {
    for (; !waiting_.empty(); waiting_.pop_front()) waiting_.front()();
  }

 private:
  std::deque<std::move_only_function<void()>> waiting_;
  std::uint64_t position_ = 0;
};

}  // namespace capstan::node
