// One node's copy of a keyspace that leaves the log for AP mode. It is made while the log still
// serves, and follows what changes there, so that next to nothing is left to do once the keyspace
// has left: clients wait for that alone.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "ap/engine/beginning.h"
#include "core/api/keyspace.h"
#include "cp/engine/engine.h"
#include "engine/engine.h"
#include "node/machine/stores.h"

namespace capstan::node {

class TakeOver {
 public:
  // All outlive this.
  TakeOver(const EngineConfig& config, cp::Engine& log, Store& store);

  // Once a turn, with the rule as it is now. True: there is more to do at once.
  bool advance(const KeyspaceRule& rule);
  // The store holds all that the group begins with; or nothing, where the log has none of it left
  // to give, and an engine on it has to join the others.
  bool is_over() const { return over_; }
  // Other as long as it comes nearer; empty: so little is missing that clients can wait for it.
  std::string missing() const;

 private:
  void begin(const KeyspaceRule& rule);
  void take_rows(const KeyspaceRule& rule);
  void take_changes(const KeyspaceRule& rule);
  void take(const std::string& name, std::optional<std::string> value);

  const EngineConfig& config_;
  cp::Engine& log_;
  Store& store_;
  std::optional<ap::Beginning> copy_;
  std::shared_ptr<cp::Mvcc::Changed> changed_;
  std::int64_t clock_ahead_ = 0;  // as the moments in the copy have it
  std::optional<std::string> next_;  // the row to go on with; nullopt: only changes are left
  bool near_ = false;                // and they are few
  bool log_is_over_ = false;      // it holds nothing of the keyspace any more
  bool over_ = false;
  std::uint64_t taken_ = 0;
};

}  // namespace capstan::node
