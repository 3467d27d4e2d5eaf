// One command of a Redis client, with the properties that the command table gives it.
#pragma once

#include <string>
#include <vector>

#include "core/util/time.h"
#include "net/resp/resp_commands.h"

namespace capstan::lab {

struct RedisCommand {
  using Effect = net::RespCommand::Effect;

  // `args` is not empty, and `encoded` is its form on the wire.
  static RedisCommand of(const net::RespArgs& args, ByteView encoded);

  std::string bytes = {};
  Micros received = 0;
  std::string text = {};  // printable and short, with the name in capitals: "SET k v"
  std::vector<std::string> keys = {};
  std::string cursor = {};       // of a scan
  std::string script_load = {};  // the command that teaches a node the script of an EVAL
  Effect effect = Effect::kNone;
  bool uses_data = false;  // false: it concerns only the connection or the node
  bool writes = false;     // also if it only opens a transaction or a watch
  bool is_about_last_write = false;
};

}  // namespace capstan::lab
