// Reconciles the bootstrap flags with an existing data directory.
//
// As in etcd, the member list, the token and the cluster state apply only to the first start. Later
// lists only supply additional addresses to dial. A node whose own configured peer address has
// changed announces the new one (node/machine/address_update.h).
#pragma once

#include <expected>
#include <future>
#include <string>
#include <vector>

#include "core/storage/identity.h"
#include "node/config/serve_config.h"
#include "node/server/bootstrap_record.h"

namespace capstan::node {

// Like serve_config(), but a node with data also starts if its bootstrap flags are inconsistent.
std::expected<ServeConfig, UsageError> restart_config(const Parsed& parsed);

class Bootstrap {
 public:
  // Replaces the bootstrap settings in `config` with the stored ones. It writes nothing.
  explicit Bootstrap(ServeConfig& config);

  // False if the directory has data but no record, and the flags differ from its first start.
  bool knows_first_members() const { return knows_first_members_; }
  // Stores the record. Call it once, after the data directory has been locked.
  void begin(const Identity& identity, std::vector<ConfiguredMember> first_members);

  const std::vector<ConfiguredMember>& listed() const { return listed_; }  // by this start's flags
  const PeerUrls& address() const { return address_; }
  std::string new_address() const;  // empty: there is nothing to announce
  bool accepted() const { return record_.accepted; }
  bool removed() const { return record_.removed; }

  struct Progress {
    bool accepted = false, removed = false, announced = false;
  };
  // Stores changes in the background and retries failures. Call it regularly.
  void update(Progress progress, Micros now);

 private:
  void restore(ServeConfig& config);
  void start_write();

  std::string path_;
  std::vector<ConfiguredMember> listed_;
  PeerUrls address_;
  BootstrapRecord record_;
  bool knows_first_members_ = true, announces_ = false, begun_ = false, dirty_ = true;
  Micros retry_at_ = 0;
  std::future<Status> write_;
};

}  // namespace capstan::node
