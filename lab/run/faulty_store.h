// A store that drops, repeats or misreports the requests of a script. The search runs trials
// against it to show that an invariant can fail at all. Such a trial says nothing about a level.
//
// It alters each request on its way to the real cluster, and the replies on their way back.
//
// Invariants:
// - The script gets one reply for each command that it sent.
// - The behaviour depends only on the seed and on the requests.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "core/util/random.h"
#include "lab/run/lua_sandbox.h"
#include "lab/run/workload_record.h"

namespace capstan::lab {

class FaultyStore {
 public:
  enum class Defect : std::uint8_t {
    kFreezes,          // drops a request, and repeats the first reply to one like it
    kReadsStale,       // the same for reads only
    kDropsWrites,      // of one key of a request
    kMissesKeys,       // a read of one key finds nothing
    kRepeatsWrites,    // applies a request twice
    kMisreports,       // to operations
    kMisreportsState,  // to invariants
    kDeniesWrites,     // reports an operation as failed although it took effect
  };
  // Seed n has the defect n % kDefects. Seeds below kDefects show it at every request.
  static constexpr std::uint32_t kDefects = 8;

  struct Request {
    std::vector<std::vector<std::string>> commands = {};
    std::vector<std::string> keys = {};
    bool writes = false, is_of_invariant = false;
  };
  // Alters the replies to the altered request. It may be null.
  using Report = std::function<void(LuaList&)>;

  explicit FaultyStore(std::uint32_t seed);

  // The store outlives the result.
  Report alter(Request& request);
  void alter_outcome(ExecutedOperation& op);

 private:
  Report repeat_first_reply(Request& request);
  void falsify(LuaValue& reply);
  std::int64_t other_number(std::int64_t number);

  const Defect defect_;
  const double rate_;
  Rng rng_;
  std::map<std::vector<std::string>, LuaList> first_replies_;  // by command names and keys
};

}  // namespace capstan::lab
