// The commands and the states of a key from which the tests of this directory build their cases.
//
// A Redis command gets its forms from tests/operations/support/api_samples.py. A data command that
// Redis clients cannot name gets its arguments from its row in the command table. All forms of a
// case use the same key, whatever its type.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "core/api/request.h"

namespace capstan::laws {

// The keys and the lease of one case.
struct Names {
  explicit Names(std::size_t number)
      : prefix("c" + std::to_string(number) + "/"), lease(static_cast<std::int64_t>(number) + 1) {}

  std::string prefix;
  std::string key = prefix + "key", other = prefix + "other", target = prefix + "target";
  std::int64_t lease;
};

struct Command {
  enum class Wrapper : std::uint8_t { kNone, kMulti, kScript };

  std::string name;
  std::vector<std::string> words = {};   // of a Redis command, with its name
  std::optional<RequestBody> body = {};  // of any other request
  Wrapper wrapper = Wrapper::kNone;
};
using Commands = std::vector<Command>;

struct Form {
  std::string name, text;
  std::string type = {};  // of the key that it expects; empty: any
  bool writes = false;
  bool uses_lease = false;
  bool uses_other = false;  // it copies from Names::other to Names::key
  bool is_global = false;   // it changes the keys of all cases
  // It changes a part of a string, and stores all of it.
  bool rewrites_string() const {
    return text.contains("append") || name == "setbit" || name == "bitfield";
  }
  // The two variants have different values, and the second has the shorter TTL.
  std::function<Command(const Names& names, int variant)> make = {};
};
// Every request that uses keys or leases.
const std::vector<Form>& all_forms();
// The commands, request types and types of keys that the forms and states do not cover.
std::vector<std::string> missing_samples();

struct KeyState {
  enum class Lifetime : std::uint8_t { kAbsent, kLasting, kWithTtl, kDeleted, kLeased };

  Lifetime lifetime = Lifetime::kAbsent;
  std::string type = "string";
  std::int64_t ttl_ms = 2'000'000;  // of the key or the lease

  std::string text() const;
  Commands create(const std::string& key, std::int64_t lease) const;
};
std::vector<std::string> key_types();
// Reads the type and the TTL of the key, and its contents as each of `types`.
Commands inspect(const std::string& key, const std::vector<std::string>& types);

// nullopt: the command is no plain sequence of operations, which every AP command on keys is.
std::optional<TxnRequest> planned(const Command& command);

Command redis(std::vector<std::string> words);
Command grant_lease(std::int64_t id, std::int64_t ttl_ms);
Command inspect_lease(std::int64_t id);

}  // namespace capstan::laws
