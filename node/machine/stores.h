// Where the groups of AP keyspaces keep their data: each on a log and a base of its own, beside
// those of the node. StoreManager has them in directories, tests/sim in simulated ones.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "ap/wire/loss.h"
#include "core/api/group_id.h"
#include "core/storage/base.h"
#include "core/storage/disk.h"
#include "core/util/types.h"
#include "crdt/version_vector.h"
#include "engine/engine.h"

namespace capstan::node {

// One that is open. Its engine goes before it does.
class Store {
 public:
  virtual ~Store() = default;
  virtual Base& base() = 0;
  virtual Disk& disk() = 0;

  // As of this start.
  NodeId node;
  Incarnation incarnation = 1;
  Recovered recovered;
  bool keeps_corrupted_backend = true;  // if it had one; the operator can delete that file
  // If set, it replaces EngineConfig::base_failed.
  std::function<void(const Error&)> read_failed;
};

// A store whose backend and disk belong to the caller.
class BorrowedStore final : public Store {
 public:
  BorrowedStore(const EngineConfig& config, Base& base, Disk& disk, Recovered state)
      : base_(base), disk_(disk) {
    node = config.node;
    incarnation = config.incarnation;
    recovered = std::move(state);
  }
  Base& base() override { return base_; }
  Disk& disk() override { return disk_; }

 private:
  Base& base_;
  Disk& disk_;
};

class Stores {
 public:
  virtual ~Stores() = default;
  // Opens what the group has here, or makes it. `opened` is called between two calls
  // of begin_turn() and end_turn(), now or later; never with null. `durability`: nullopt: the
  // node's own.
  using Opened = std::move_only_function<void(std::unique_ptr<Store>)>;
  virtual void open(GroupId id, std::optional<Durability> durability, Opened opened) = 0;
  // Deletes what there is of groups up to `last`, but for these; none of it is open.
  virtual void keep_only(const std::vector<GroupId>& ids, GroupId last) = 0;
  // The stores on the disk.
  virtual std::vector<GroupId> existing() const = 0;
  // Moves a store that is not open to where only the operator deletes it.
  // `is_listed`: the conflict log has its writes.
  virtual void set_aside(GroupId id, bool is_listed) = 0;
  virtual std::vector<std::string> set_aside_paths() const = 0;

  // The stores that are set aside and not listed. Only they are passed to the next two functions.
  struct Unlisted {
    std::string path;
    Epoch epoch;
  };
  virtual std::vector<Unlisted> unlisted() const { return {}; }
  // Reads the store as ap::EndedStoreReader does. It calls `done` as open() calls `opened`.
  using Read = std::function<void(Result<std::vector<ap::Loss>>)>;
  virtual void read_set_aside(const std::string& /*path*/, const VersionVector& /*known*/,
                              const Read& /*done*/) {}
  virtual void mark_listed(const std::string& /*path*/) {}
};

}  // namespace capstan::node
