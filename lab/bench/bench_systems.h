// The systems that `capstan bench --compare` can start, and the programs that serve them.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "lab/bench/bench_loop.h"
#include "lab/bench/bench_plan.h"

namespace capstan::lab {

enum class BenchStore : std::uint8_t { kCp, kAp, kEtcd, kRedis };  // kRedis includes Valkey

struct BenchSystem {
  std::string name = {};  // "AP (RESP)"; unique after identify_systems()
  BenchStore store = {};
  BenchProtocol protocol = {};
  bool peer = false;  // named by --against
  std::string program = {};
  std::vector<std::string> serve_flags = {};  // Capstan only
  std::string version = {};                   // set by identify_systems()

  bool is_capstan() const { return store == BenchStore::kCp || store == BenchStore::kAp; }
  // The name, with the version if the system is a peer.
  std::string label() const {
    return !peer || name.contains(version) ? name : name + ' ' + version;
  }
  // For reports: how etcd or Redis differs from Capstan. Empty for Capstan.
  std::string conditions(Durability durability) const;
  // Another build of Capstan is compared only in the same mode.
  bool is_compared_with(const BenchSystem& other) const {
    return !peer && other.peer && protocol == other.protocol &&
           (!other.is_capstan() || store == other.store);
  }
};

// One item of --against: STORE or STORE=PROGRAM.
struct BenchPeer {
  std::string store = {};    // "etcd", "redis", "valkey" or "capstan"
  std::string program = {};  // empty: the store's usual program

  static std::optional<BenchPeer> parse(std::string_view item);
  // The path of its server. The error names the package to install.
  Result<std::string> find_program() const;
};

// Asks each program for its version, and adds the version to names that occur twice.
Status identify_systems(BenchLoop& loop, std::vector<BenchSystem>& systems);

}  // namespace capstan::lab
