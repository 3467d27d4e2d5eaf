// One side of `capstan copy-redis`: its URL, its login, and the facts that it reports about itself.
// No function here writes to the server.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "cli/copy_connection.h"
#include "core/api/keyspace.h"
#include "node/config/options.h"

namespace capstan::node::redis_copy {

struct ServerOptions {
  std::string role;  // "source" or "target"
  Url url = {};
  std::string user = {};
  std::optional<std::string> password = {};
  std::optional<std::int64_t> database = {};
  std::shared_ptr<net::TlsContext> tls = {};
  Micros timeout = 0;
};

// Reads a URL and the flags that begin with `role`. An error never quotes the URL, which can hold a
// password.
Checked<ServerOptions> server_options(const std::string& role, std::string url,
                                      const Parsed& flags);

class Server {
 public:
  Server(net::Loop& loop, ServerOptions options);

  // Logs in and reads the facts.
  Status open();
  Status select(std::int64_t database);
  // The database of the URL, or else all that may hold keys.
  Result<std::set<std::int64_t>> databases();

  Connection& connection() { return connection_; }
  const ServerOptions& options() const { return options_; }
  std::string name() const { return options_.role + " " + to_text(options_.url); }
  // True if both are known to serve the same data, also as members or replicas of one cluster.
  bool shares_data_with(const Server& other) const;
  bool is_capstan() const { return !info("capstan_version").empty(); }
  bool is_sharded() const { return info("cluster_enabled") == "1"; }
  // Redis 7.0 added PEXPIRETIME and the counters of streams.
  bool has_redis_7() const { return has_redis_7_; }

  // These describe the selected database.
  std::int64_t database() const { return database_; }
  std::int64_t estimated_keys() const { return statistic("keys"); }
  bool has_field_ttls() const {
    return statistic("subexpiry") + statistic("keys_with_volatile_items") > 0;
  }
  // Null unless the server is Capstan.
  const KeyspaceRule* keyspace_of(const std::string& key) const;

 private:
  std::string info(const std::string& field) const;
  std::int64_t statistic(const std::string& name) const;
  void read_cluster();

  ServerOptions options_;
  Connection connection_;
  std::map<std::string, std::string> info_;  // empty if the user may not run INFO
  std::optional<KeyspaceRules> keyspaces_;
  bool has_redis_7_ = false;
  std::int64_t database_ = 0;  // -1 after a refused SELECT
};

}  // namespace capstan::node::redis_copy
