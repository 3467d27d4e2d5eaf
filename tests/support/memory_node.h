// A single-member cluster with keyspaces, in memory. It starts empty or from a backup.
#pragma once

#include <deque>
#include <functional>
#include <list>
#include <map>
#include <optional>
#include <utility>

#include "core/storage/memory_base.h"
#include "core/util/check.h"
#include "net/script/interpreter.h"
#include "node/machine/backup_format.h"
#include "node/machine/machine.h"
#include "node/server/backup_loader.h"
#include "sim/fake_disk.h"

namespace capstan::test {

class MemoryNode final : private node::Stores, private node::PeerSender {
 public:
  explicit MemoryNode(Mode mode, std::uint64_t id = 1) {
    config.mode = mode;
    config.engine.cluster = {id};
    config.engine.self = {id};
    config.engine.name = "m" + std::to_string(id);
    config.engine.node = {id << 8 | 1};
    config.engine.members = {{config.engine.self, config.engine.name, "127.0.0.1:2380"}};
  }

  // Call it before start(). `backup` has no trailing hash.
  Result<node::BackupManifest> restore(ByteView backup, std::uint64_t revision_bump = 0) {
    node::BackupDecoder check;
    if (Status read = check.feed(backup); !read) return std::unexpected(read.error());
    const std::optional<node::BackupManifest>& manifest = check.manifest();
    if (!check.complete() || !manifest) return fail(ErrorCode::kMalformed, "it is truncated");
    std::map<GroupId, Base*> backends;
    for (const node::BackupStore& store : manifest->stores) backends[store.id] = &bases[store.id];
    node::BackupLoader loader(config.mode, backends);
    node::BackupDecoder decoder(std::bind_front(&node::BackupLoader::add, &loader));
    if (Status read = decoder.feed(backup); !read) return std::unexpected(read.error());
    const auto loaded = loader.finish(config.engine.members, revision_bump);
    if (!loaded) return std::unexpected(loaded.error());
    if (!loaded->left_out.empty()) return fail(ErrorCode::kNotFound, "it lacks a keyspace");
    restored_entry_ = loaded->applied;
    if (manifest->time > 0) now_.wall = manifest->time;
    return *manifest;
  }

  void start() {
    const GroupId id = node::default_group_id(config.mode, config.engine);
    config.engine.interpret_script = net::script::interpret;
    machine_ = std::make_unique<node::Machine>(config, make_store(id),
                                               static_cast<node::PeerSender&>(*this),
                                               static_cast<node::Stores*>(this));
  }
  void crash() {
    machine_.reset();
    disks_.clear();
  }
  node::Machine& machine() { return *machine_; }
  sim::FakeDisk& default_disk() { return disks_.front(); }

  // Runs one turn per tick until `done` holds. Returns false after `limit`.
  bool run_until(const std::function<bool()>& done, Micros limit = 20 * kSecond) {
    for (; !done(); limit -= kTick) {
      if (limit <= 0) return false;
      now_ = {now_.monotonic + kTick, now_.wall + kTick};
      machine_->begin_turn(now_);
      for (sim::FakeDisk& disk : disks_) disk.work();
      for (Task& task : std::exchange(tasks_, {})) task();
      machine_->tick();
      machine_->end_turn();
    }
    return true;
  }

  // Runs `task` inside the next turn.
  void post(std::move_only_function<void()> task) { tasks_.push_back(std::move(task)); }

  Reply ask(RequestBody body) {
    Reply reply;
    bool answered = false;
    tasks_.emplace_back([&] {
      Request request;
      request.caller.node_itself = true;
      request.body = std::move(body);
      machine_->submit(std::move(request), [&](Reply&& result) {
        reply = std::move(result);
        answered = true;
      });
    });
    const bool in_time = run_until([&] { return answered; });
    CAPSTAN_ASSERT(in_time);
    return reply;
  }

  // Runs until every keyspace serves and no mode switch is in progress.
  bool settle() {
    const auto serves = [this](const KeyspaceRule& rule) {
      if (rule.is_changing() || rule.within) return false;
      const auto* group = machine_->groups().find(rule.group());
      return group != nullptr && group->engine->ready();
    };
    return run_until([&] {
      return machine_->knows_keyspaces() && std::ranges::all_of(machine_->rules().all(), serves);
    });
  }

  node::MachineConfig config;
  std::map<GroupId, MemoryBase> bases;

 private:
  using Task = std::move_only_function<void()>;

  // The store has no WAL from an earlier start. Its requests complete in the next turn.
  std::unique_ptr<node::Store> make_store(GroupId id) {
    const bool restored = bases.contains(id);
    sim::FakeDisk& disk = disks_.emplace_back(bases[id]);
    disk.eager = true;
    disk.log.position = 1;  // that of a restored WAL
    auto store = std::make_unique<node::BorrowedStore>(config.engine, bases[id], disk, Recovered{});
    store->recovered.fresh = !restored;
    if (restored && id == kRaftGroup) {
      for (Record& record : node::restored_wal(restored_entry_, config.engine.self, store->node)) {
        store->recovered.records.push_back({record.type, std::move(record.head), record.body, 1});
      }
    }
    return store;
  }
  void open(GroupId id, std::optional<Durability>, Opened opened) override {
    tasks_.emplace_back(
        [this, id, opened = std::move(opened)]() mutable { opened(make_store(id)); });
  }
  void keep_only(const std::vector<GroupId>&, GroupId) override {}
  std::vector<GroupId> existing() const override { return {}; }
  void set_aside(GroupId, bool) override {}
  std::vector<std::string> set_aside_paths() const override { return {}; }
  void send(MemberId, node::PeerMessage) override {}

  Now now_{kSecond, 1'700'000'000 * kSecond};
  cp::EntryId restored_entry_;
  std::deque<Task> tasks_;
  std::list<sim::FakeDisk> disks_;
  std::unique_ptr<node::Machine> machine_;
};

}  // namespace capstan::test
