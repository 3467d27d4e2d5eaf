// One side of `capstan copy-redis`: its URL, its login, and the facts that it reports about itself.
// No function here writes to the server.
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "cli/copy_reader.h"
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

// What COMMAND INFO reports. The defaults stand for a command that the server does not describe.
struct CommandFacts {
  bool writes = false;
  bool is_administrative = false;
  std::size_t words_min = 0;  // with the name
};

class Server {
 public:
  Server(net::Loop& loop, ServerOptions options);

  // Logs in and reads the facts.
  Status open();
  // Replaces info() with the current state.
  void read_info();
  Status select(std::int64_t database);
  // The database of the URL, or else all that may hold keys.
  Result<std::set<std::int64_t>> databases();

  CommandFacts describe_command(const std::string& name);
  // True unless the server is known to store lists uncompressed.
  bool may_compress_lists();

  Connection& connection() { return connection_; }
  Reader& reader() { return reader_; }
  const Info& info() const { return info_; }
  const ServerOptions& options() const { return options_; }
  std::string name() const { return options_.role + " " + to_text(options_.url); }
  // True if both are known to serve the same data, also as members or replicas of one cluster.
  bool shares_data_with(const Server& other) const;
  bool is_capstan() const { return is_capstan_; }
  bool is_sharded() const { return is_sharded_; }
  bool is_replica() const { return is_replica_; }  // of a Redis primary
  // True if a Capstan node is not known to have the writes of all members.
  bool may_lack_writes() const { return may_lack_writes_; }
  // Unix time on the clock that the expiry times of read_expiry() refer to.
  std::int64_t now_ms() const;
  // Redis 7.0 added PEXPIRETIME and the counters of streams.
  bool has_redis_7() const { return has_redis_7_; }

  // These describe the selected database.
  std::int64_t database() const { return database_; }
  std::int64_t estimated_keys() const { return statistic("keys"); }
  bool may_have_field_ttls() const;
  // False if keyspace_of() only assumes the mode of the cluster.
  bool knows_keyspaces() const { return knows_keyspaces_; }
  // Null unless the server is Capstan.
  const KeyspaceRule* keyspace_of(const std::string& key) const;

 private:
  std::int64_t statistic(const std::string& name) const;
  void read_topology();
  void read_cluster();

  ServerOptions options_;
  Connection connection_;
  Reader reader_;
  Info info_;
  std::string founding_id_;
  std::optional<KeyspaceRules> keyspaces_;
  std::optional<bool> may_compress_lists_;
  std::int64_t clock_offset_ms_ = 0;
  bool is_capstan_ = false;
  bool knows_keyspaces_ = false;
  bool is_sharded_ = false;
  bool is_replica_ = false;
  bool may_lack_writes_ = false;
  bool hides_field_ttls_ = false;  // the server has them, and refuses INFO
  bool has_redis_7_ = false;
  std::int64_t database_ = 0;  // -1 after a refused SELECT
};

}  // namespace capstan::node::redis_copy
