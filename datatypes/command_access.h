// The permissions that each data command needs on its keys. A command without a row does not
// compile (datatypes/data_command.cc).
//
// A command that returns or copies stored data needs read permission. As in Redis 7 ACLs, a write
// may report a length, a count or whether a key existed. Unlike Redis, commands that only report
// those, such as EXISTS and HLEN, need read permission too.
#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <string_view>

#include "core/api/request.h"

namespace capstan::command_access {

inline constexpr Permission::Kind kRead = Permission::Kind::kRead;
inline constexpr Permission::Kind kWrite = Permission::Kind::kWrite;
inline constexpr Permission::Kind kBoth = Permission::Kind::kReadWrite;

struct Row {
  std::string_view name;
  Permission::Kind first_key;
  Permission::Kind other_keys = first_key;
  // An option that makes the command return stored data, and the position of the first option.
  std::string_view reading_option = {};
  std::size_t options_from = 0;
};

// In the order of data_commands().
inline constexpr std::array kRows = std::to_array<Row>({
    {"append", kWrite},
    {"bounded.add", kBoth},
    {"bounded.get", kRead},
    {"bounded.take", kBoth},
    {"copy", kRead, kWrite},
    {"decr", kBoth},
    {"decrby", kBoth},
    {"del", kWrite},
    {"del.some", kWrite},
    {"end", kWrite},
    {"exists", kRead},
    {"flag.disable", kWrite},
    {"flag.enable", kWrite},
    {"flag.get", kRead},
    {"getex", kBoth},
    {"hdel", kWrite},
    {"hexists", kRead},
    {"hget", kRead},
    {"hgetall", kRead},
    {"hincrby", kBoth},
    {"hincrbyfloat", kBoth},
    {"hkeys", kRead},
    {"hlen", kRead},
    {"hmget", kRead},
    {"hmset", kWrite},
    {"hrandfield", kRead},
    {"hset", kWrite},
    {"hsetnx", kWrite},
    {"hstrlen", kRead},
    {"hvals", kRead},
    {"incr", kBoth},
    {"incrby", kBoth},
    {"incrbyfloat", kBoth},
    {"json.clear", kWrite},
    {"json.del", kWrite},
    {"json.forget", kWrite},
    {"json.get", kRead},
    {"json.merge", kWrite},
    {"json.mget", kRead},
    {"json.numincrby", kBoth},
    {"json.objkeys", kRead},
    {"json.objlen", kRead},
    {"json.set", kWrite},
    {"json.type", kRead},
    {"list", kRead},
    {"max.get", kRead},
    {"max.set", kBoth},
    {"min.get", kRead},
    {"min.set", kBoth},
    {"mv.get", kRead},
    {"mv.set", kWrite},
    {"part", kRead},
    {"persist", kWrite},
    {"pexpire", kWrite},
    {"pexpireat", kWrite},
    {"pexpiretime", kRead},
    {"pfadd", kWrite},
    {"pfcount", kRead},
    {"pfmerge", kBoth, kRead},
    {"pttl", kRead},
    {"rename", kBoth, kWrite},
    {"renamenx", kBoth, kWrite},
    {"rw.add", kWrite},
    {"rw.card", kRead},
    {"rw.clear", kWrite},
    {"rw.has", kRead},
    {"rw.members", kRead},
    {"rw.rem", kWrite},
    {"sadd", kWrite},
    {"scard", kRead},
    {"sdiff", kRead},
    {"sdiffstore", kWrite, kRead},
    {"set", kWrite, kWrite, "get", 3},
    {"setrange", kWrite},
    {"sinter", kRead},
    {"sintercard", kRead},
    {"sinterstore", kWrite, kRead},
    {"sismember", kRead},
    {"smembers", kRead},
    {"smismember", kRead},
    {"smove", kBoth, kWrite},
    {"spop", kBoth},
    {"srandmember", kRead},
    {"srem", kWrite},
    {"sunion", kRead},
    {"sunionstore", kWrite, kRead},
    {"type", kRead},
    {"zadd", kWrite, kWrite, "incr", 2},
    {"zcard", kRead},
    {"zcount", kRead},
    {"zdiff", kRead},
    {"zdiffstore", kWrite, kRead},
    {"zincrby", kBoth},
    {"zinter", kRead},
    {"zinterstore", kWrite, kRead},
    {"zlexcount", kRead},
    {"zmscore", kRead},
    {"zpopmax", kBoth},
    {"zpopmin", kBoth},
    {"zrandmember", kRead},
    {"zrange", kRead},
    {"zrangebylex", kRead},
    {"zrangebyscore", kRead},
    {"zrank", kRead},
    {"zrem", kWrite},
    {"zremrangebylex", kWrite},
    {"zremrangebyrank", kWrite},
    {"zremrangebyscore", kWrite},
    {"zrevrange", kRead},
    {"zrevrangebylex", kRead},
    {"zrevrangebyscore", kRead},
    {"zrevrank", kRead},
    {"zscore", kRead},
    {"zunion", kRead},
    {"zunionstore", kWrite, kRead},
});

template <class Commands>
constexpr bool declares_all(const Commands& commands) {
  return std::ranges::equal(commands, kRows, {}, &Commands::value_type::name, &Row::name);
}

}  // namespace capstan::command_access
