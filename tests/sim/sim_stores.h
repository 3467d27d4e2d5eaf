// Where the AP keyspaces of a simulated node keep their data (node/machine/stores.h): for each epoch a disk
// and a base of its own, which outlive the node's crashes.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "core/storage/memory_base.h"
#include "node/config/serve_config.h"
#include "node/machine/stores.h"
#include "sim/fake_disk.h"
#include "tests/sim/counters.h"
#include "tests/sim/options.h"
#include "tests/sim/store_damage.h"
#include "tests/sim/world.h"
#include "tests/support/fault_fs.h"

namespace capstan::sim {

class SimStores final : public node::Stores {
 public:
  // `host` is that of the node's own disk, now; what it posts is run in a turn of this life.
  SimStores(World& world, const Options& options, Counters& counters, int node,
            std::function<FakeDisk::Host()> host)
      : world_(world),
        options_(options),
        counters_(counters),
        node_(node),
        host_(std::move(host)) {}

  // Call this at each start. Both arguments outlive the process.
  void begin(const node::ServeConfig& config, const Identity& identity) {
    config_ = &config;
    identity_ = &identity;
  }
  void open(GroupId id, std::optional<Durability> durability, Opened opened) override;
  void keep_only(const std::vector<GroupId>& ids, GroupId last) override;
  std::vector<GroupId> existing() const override;
  void set_aside(GroupId id, bool is_listed) override;
  std::vector<std::string> set_aside_paths() const override { return {}; }
  bool was_listed(GroupId id) const { return was_set_aside(id) && !unlisted_.contains(id); }
  bool was_set_aside(GroupId id) const { return set_aside_.contains(id); }

  // The node is down, and nothing of it is open. `abruptly`: as SimNode::crash().
  void crash(bool abruptly);
  void wipe() {
    grounds_.clear();
    deleted_.clear();
  }
  // The files of all stores, as in a copy of the data directory.
  struct Files {
    test::FaultFileSystem files;
    NodeId node;
    StoreDamage damage;
  };
  using Copy = std::map<GroupId, Files>;
  Copy copy() const;
  void restore(const Copy& copy);
  // Damages a file of one store, deletes the store, or puts back an old copy of an AP store.
  // Returns false if there is no store.
  bool lose_file();
  void delete_store(GroupId id);
  // Every row of the backend stays readable.
  void corrupt_backend(GroupId id) { grounds_.at(id).damage.corrupt_backend(0); }
  // Whether lose_file() has put back an old copy of the store of this epoch.
  bool rolled_back_since(Epoch epoch, Micros time) const;

 private:
  // What lasts.
  struct Ground : Files {
    std::optional<Files> copy = {};  // taken before the last start
  };

  World& world_;
  const Options& options_;
  Counters& counters_;
  const int node_;
  std::function<FakeDisk::Host()> host_;
  const node::ServeConfig* config_ = nullptr;
  const Identity* identity_ = nullptr;
  std::map<GroupId, Ground> grounds_;
  std::set<GroupId> set_aside_, unlisted_;  // on any disk of this node
  std::set<GroupId> deleted_;    // only their receipts remain
  std::map<GroupId, Micros> rolled_back_;
};

}  // namespace capstan::sim
