// The plan of EVAL, and the scripts that a node knows by their SHA-1.
//
// A request carries the whole script, so the cache is neither replicated nor stored. As with Redis,
// a client loads a script again when it gets NOSCRIPT.
//
// Invariant: the cache holds at most kBytesMax. It evicts the least recently used script.
#pragma once

#include <cstddef>
#include <list>
#include <map>
#include <string>

#include "core/util/types.h"
#include "datatypes/script_call.h"
#include "net/resp/resp_commands.h"

namespace capstan::net {

std::string sha1_hex(ByteView bytes);

// `cached` is the source for a call by digest, or null. The result refers to the arguments.
std::expected<ScriptCall, std::string> parse_eval(const RespArgs& args,
                                                  const std::string* cached = nullptr,
                                                  bool by_digest = false);
// The plan passes the script's messages to `publish` when it writes the reply.
using ScriptPublisher = std::function<void(ByteView channel, ByteView payload)>;
RespPlan plan_script(const ScriptCall& call, ScriptPublisher publish);

class ScriptCache {
 public:
  static constexpr std::size_t kBytesMax = std::size_t{32} << 20;

  // Returns the digest.
  std::string add(ByteView source);
  // The result is valid until the next add(). Null: the script is unknown.
  const std::string* find(ByteView digest);

 private:
  struct Script {
    std::string digest, source;
  };
  std::list<Script> scripts_;  // the most recently used first
  std::map<ByteView, std::list<Script>::iterator> by_digest_;
  std::size_t bytes_ = 0;
};

}  // namespace capstan::net
