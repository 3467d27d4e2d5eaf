// The plan of EVAL, and the scripts that a node knows by their SHA-1.
//
// The cache is neither replicated nor stored. As with Redis, a client loads a script again when it
// gets NOSCRIPT. A request shares its script with the cache, and keeps it after an eviction.
//
// Invariant: the cache holds at most kBytesMax. It evicts the least recently used script.
#pragma once

#include <cstddef>
#include <list>
#include <map>
#include <memory>
#include <string>

#include "core/util/types.h"
#include "datatypes/script_call.h"
#include "net/resp/resp_commands.h"

namespace capstan::net {

std::string sha1_hex(ByteView bytes);

using CachedScript = std::shared_ptr<const SharedScript>;

// `cached` is the script of a call by digest, or null. The result refers to the arguments.
std::expected<ScriptCall, std::string> parse_eval(const RespArgs& args,
                                                  const CachedScript& cached = nullptr,
                                                  bool by_digest = false);
// The plan passes the script's messages to `publish` when it writes the reply.
using ScriptPublisher = std::function<void(ByteView channel, ByteView payload)>;
RespPlan plan_script(const ScriptCall& call, ScriptPublisher publish);

class ScriptCache {
 public:
  static constexpr std::size_t kBytesMax = std::size_t{32} << 20;

  CachedScript add(ByteView source);
  // Null: the script is unknown.
  CachedScript find(ByteView digest);

 private:
  std::list<CachedScript> scripts_;  // the most recently used first
  std::map<ByteView, std::list<CachedScript>::iterator> by_digest_;
  std::size_t bytes_ = 0;
};

}  // namespace capstan::net
