// The Redis 7.0 stream commands, for CP mode. A command that returns an error has changed nothing.
//
// These take other arguments than in Redis (net/resp/resp_streams.h):
//
//   XREAD count key id...            Without entries, the result is the IDs with $ resolved.
//   XREADGROUP count group consumer noack key id...
//   XPENDING and XINFO               The last argument is now=MS, the Unix time.
//
// They refuse the arguments of Redis, which the HTTP API passes on unchanged.
#pragma once

#include <span>

#include "datatypes/stream/stream.h"
#include "datatypes/stream_commands.h"

namespace capstan::stream {

using data::Args;

// entry_commands.cc
DataResult xadd(DataStore& store, const Args& args);
std::uint64_t cost_of_xadd(const Args& args);
DataResult xdel(DataStore& store, const Args& args);
DataResult xlen(DataStore& store, const Args& args);
DataResult xrange(DataStore& store, const Args& args);
DataResult xread(DataStore& store, const Args& args);
DataResult xsetid(DataStore& store, const Args& args);
DataResult xtrim(DataStore& store, const Args& args);
// group_commands.cc
DataResult xack(DataStore& store, const Args& args);
DataResult xautoclaim(DataStore& store, const Args& args);
DataResult xclaim(DataStore& store, const Args& args);
DataResult xgroup(DataStore& store, const Args& args);
DataResult xreadgroup(DataStore& store, const Args& args);
// report_commands.cc
DataResult xinfo(DataStore& store, const Args& args);
DataResult xpending(DataStore& store, const Args& args);

inline DataResult bad_syntax() { return data::error("ERR syntax error"); }
inline DataResult bad_integer() {
  return data::error("ERR value is not an integer or out of range");
}
inline DataResult untranslated(const Args& args) {
  return data::error("ERR " + args[0] + " requires the Redis protocol or capstan redis");
}
DataResult bad_subcommand(const Args& args);
DataResult no_key_or_group(const std::string& key, const std::string& group, ByteView where = "");
DataResult no_group(const std::string& key, const std::string& group);
Parsed<std::vector<Id>> parse_ids(std::span<const std::string> texts);
// 0 and negative counts mean no limit.
std::size_t count_or_all(const std::string& text);

}  // namespace capstan::stream
