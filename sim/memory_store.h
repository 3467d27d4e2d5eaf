// The durable state of one simulated store: its identity, its backend, and the log on its disk.
// It outlives the engines that run on it. No engine may run while the disk or backend is replaced.
#pragma once

#include <memory>
#include <utility>
#include <vector>

#include "core/storage/memory_base.h"
#include "engine/engine.h"
#include "sim/fake_disk.h"

namespace capstan::sim {

struct MemoryStore {
  // A copy of the data directory.
  struct Backup {
    MemoryBase::Contents base;
    std::vector<RecoveredRecord> log;
    Incarnation incarnation = 0;
  };

  // Drops the requests in flight and resets the disk's switches. The durable records remain.
  void reopen(FakeDisk::Host host = {}) {
    MemoryLog log = std::move(disk->log);
    disk = std::make_unique<FakeDisk>(*base, std::move(host));
    disk->log = std::move(log);
  }
  void replace_base(const MemoryBase::Contents& contents) {
    base = std::make_unique<MemoryBase>(contents);
    reopen();
  }
  Backup back_up() const { return {base->contents(), disk->recovered(), incarnation}; }
  void restore(const Backup& backup) {
    replace_base(backup.base);
    disk->log = {.records = backup.log, .position = disk->log.position};
    incarnation = backup.incarnation;
  }
  // Begins the next incarnation: sets the identity in `config`, and returns what recovery finds.
  Recovered start(EngineConfig& config) {
    config.node = node;
    config.incarnation = ++incarnation;
    Recovered recovered = damage;
    recovered.records = disk->recovered();
    recovered.fresh = recovered.records.empty() && damage.impaired.empty();
    return recovered;
  }

  NodeId node;
  Incarnation incarnation = 0;
  Recovered damage = {};  // the gap in the log that every start reports
  std::unique_ptr<MemoryBase> base = std::make_unique<MemoryBase>();
  std::unique_ptr<FakeDisk> disk = std::make_unique<FakeDisk>(*base);
};

}  // namespace capstan::sim
