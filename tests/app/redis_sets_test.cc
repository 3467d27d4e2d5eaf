// Redis's commands that draw from a collection, join several, or take one to another key.
#include <doctest/doctest.h>

#include <string>

#include "tests/app/redis_walk.h"

namespace capstan::node::redis {

namespace {

// One answer, sorted, since what is drawn comes in any order.
Line sorted(const std::string& command, std::string says) {
  return {"redis-cli -p $port " + command + " | sort | tr '\n' ' '", std::move(says)};
}

const std::string kWrongType =
    "(error) WRONGTYPE Operation against a key holding the wrong kind of value\n";
const std::string kSyntax = "(error) ERR syntax error\n";

}  // namespace

TEST_CASE("redis: elements drawn at random, by redis-cli") {
  walk({
      cli("sadd s a b c", "(integer) 3\n"),
      sorted("srandmember s 5", "a b c "),
      cli("srandmember s 0", "(empty array)\n"),
      {"redis-cli -p $port srandmember s -50 | sort -u | tr '\n' ' '", "a b c "},
      cli("srandmember none", "(nil)\n"),
      cli("srandmember none 3", "(empty array)\n"),
      cli("srandmember s x", "(error) ERR value is not an integer or out of range\n"),
      cli("srandmember s 1 2", kSyntax),
      {"for i in $(seq 50); do redis-cli -p $port srandmember s; done | sort -u | tr '\n' ' '",
       "a b c "},
      cli("spop s -1", "(error) ERR value is out of range, must be positive\n"),
      cli("spop s 1 2", kSyntax),
      cli("spop none", "(nil)\n"),
      cli("spop none 2", "(empty array)\n"),
      {"redis-cli -p $port spop s 2 | wc -l", "2\n"},
      cli("scard s", "(integer) 1\n"),
      {"redis-cli -p $port spop s | wc -c", "2\n"},
      cli("exists s", "(integer) 0\n"),
      cli("sadd one x", "(integer) 1\n"),
      cli("-3 spop one 1", "1~ \"x\"\n"),
      cli("hset h a 1", "(integer) 1\n"),
      cli("hrandfield h", "\"a\"\n"),
      cli("hrandfield h -2 withvalues", "1) \"a\"\n2) \"1\"\n3) \"a\"\n4) \"1\"\n"),
      cli("-3 hrandfield h 1 withvalues", "1) 1) \"a\"\n   2) \"1\"\n"),
      cli("hrandfield h 2 foo", kSyntax),
      cli("spop h", kWrongType),
      cli("zadd z 1.5 a", "(integer) 1\n"),
      cli("zrandmember z 5 withscores", "1) \"a\"\n2) \"1.5\"\n"),
      cli("-3 zrandmember z 1 withscores", "1) 1) \"a\"\n   2) (double) 1.5\n"),
      // Of many not all are looked at.
      {"seq 20000 | xargs -n 10000 redis-cli -p $port sadd many | sort -u", "10000\n"},
      {"redis-cli -p $port srandmember many 100 | sort -u | wc -l", "100\n"},
      {"redis-cli -p $port spop many 19990 | sort -u | wc -l", "19990\n"},
      cli("scard many", "(integer) 10\n"),
  });
}

TEST_CASE("redis: sets joined and moved, by redis-cli") {
  walk({
      cli("sadd s a b c", "(integer) 3\n"),
      cli("sadd t c d", "(integer) 2\n"),
      cli("sunionstore u s t", "(integer) 4\n"),
      sorted("smembers u", "a b c d "),
      cli("sinterstore u s t", "(integer) 1\n"),
      cli("smembers u", "1) \"c\"\n"),
      cli("sdiffstore s s t", "(integer) 2\n"),
      sorted("smembers s", "a b "),
      cli("sinterstore u s none", "(integer) 0\n"),
      cli("exists u", "(integer) 0\n"),
      cli("sintercard 2 s s", "(integer) 2\n"),
      cli("sintercard 2 s s limit 1", "(integer) 1\n"),
      cli("sintercard 0 s", "(error) ERR numkeys should be greater than 0\n"),
      cli("sintercard 2 s", "(error) ERR Number of keys can't be greater than number of args\n"),
      cli("sintercard 1 s limit -1", "(error) ERR LIMIT can't be negative\n"),
      cli("sintercard 1 s foo", kSyntax),
      cli("smove s t a", "(integer) 1\n"),
      cli("smove s t a", "(integer) 0\n"),
      cli("smove s new b", "(integer) 1\n"),
      cli("exists s", "(integer) 0\n"),
      sorted("smembers t", "a c d "),
      cli("set str 1", "OK\n"),
      cli("smove t str a", kWrongType),
      cli("sunionstore u t str", kWrongType),
      cli("sunionstore str t", "(integer) 3\n"),
      cli("type str", "set\n"),
  });
}

TEST_CASE("redis: sorted sets joined, and by their bytes, by redis-cli") {
  walk({
      cli("zadd a 1 x 2 y", "(integer) 2\n"),
      cli("zadd b 10 y 20 z", "(integer) 2\n"),
      cli("sadd s x q", "(integer) 2\n"),
      cli("zunionstore d 2 a b weights 2 1 aggregate max", "(integer) 3\n"),
      sorted("zrange d 0 -1 withscores", "10 2 20 x y z "),
      {"redis-cli -p $port zunion 3 a b s withscores | tr '\n' ' '", "q 1 x 2 y 12 z 20 "},
      cli("zunion 2 a b", "1) \"x\"\n2) \"y\"\n3) \"z\"\n"),
      cli("-3 zinter 2 a b withscores", "1) 1) \"y\"\n   2) (double) 12\n"),
      cli("zdiff 2 a b withscores", "1) \"x\"\n2) \"1\"\n"),
      cli("zdiff 2 a b weights 1 2", kSyntax),
      cli("zinter 2 a a weights 1 inf withscores", "1) \"x\"\n2) \"inf\"\n3) \"y\"\n4) \"inf\"\n"),
      cli("zdiffstore d 2 a b", "(integer) 1\n"),
      cli("zinterstore d 2 a none", "(integer) 0\n"),
      cli("exists d", "(integer) 0\n"),
      cli("zintercard 2 a b", "(integer) 1\n"),
      cli("zunion 0 a", "(error) ERR at least 1 input key is needed for 'zunion' command\n"),
      cli("zunion 3 a b", kSyntax),
      cli("zunion 2 a b weights x 1", "(error) ERR weight value is not a float\n"),
      cli("zunion 2 a b aggregate foo", kSyntax),
      cli("zunionstore d 2 a b withscores", kSyntax),
      cli("zunion x a", "(error) ERR value is not an integer or out of range\n"),
      cli("zadd w 0 a 0 b 0 c 0 d", "(integer) 4\n"),
      cli("zrange w '[b' '(d' bylex", "1) \"b\"\n2) \"c\"\n"),
      cli("zrange w + '(a' bylex rev limit 1 1", "1) \"c\"\n"),
      cli("zrange w - + bylex withscores",
          "(error) ERR syntax error, WITHSCORES not supported in combination with BYLEX\n"),
      cli("zrangebylex w - + limit 1 2", "1) \"b\"\n2) \"c\"\n"),
      cli("zrangebylex w a b", "(error) ERR min or max not valid string range item\n"),
      cli("zrevrangebylex w '[b' -", "1) \"b\"\n2) \"a\"\n"),
      cli("zlexcount w - '(c'", "(integer) 2\n"),
      cli("zremrangebylex w '[a' '[b'", "(integer) 2\n"),
      cli("zcard w", "(integer) 2\n"),
  });
}

TEST_CASE("redis: from one key to another, by redis-cli") {
  const Line copy = cli("copy s t", "(integer) 1\n"), again = cli("copy s t ", "(integer) 0\n"),
             renamed = cli("renamenx t u", "(integer) 1\n");
  walk(
      {
          cli("set s v ex 100", "OK\n"),
          copy,
          cli("copy s t replace", "(integer) 1\n"),
          again,
          cli("ttl t", "(integer) 100\n"),
          cli("copy s s", "(error) ERR source and destination objects are the same\n"),
          cli("copy none t replace", "(integer) 0\n"),
          renamed,
          cli("hset h a 1 b two", "(integer) 2\n"),
          cli("rename h s", "OK\n"),
          cli("hget s b", "\"two\"\n"),
          cli("hincrby s a 1", "(integer) 2\n"),
          cli("ttl s", "(integer) -1\n"),
          cli("exists h", "(integer) 0\n"),
          cli("rename h s", "(error) ERR no such key\n"),
          cli("rename s s", "OK\n"),
          cli("zadd z 1 a", "(integer) 1\n"),
          cli("rename z y", "OK\n"),
          cli("zincrby y 1 a", "\"2\"\n"),
          cli("pfadd p a b", "(integer) 1\n"),
          cli("rename p q", "OK\n"),
          cli("pfcount q", "(integer) 2\n"),
          cli("setrange k 2 ab", "(integer) 4\n"),
          cli("setrange k 3 \"\"", "(integer) 4\n"),
          cli("setrange k -1 a", "(error) ERR offset is out of range\n"),
          cli("setrange s 1 a", kWrongType),
          cli("substr k 2 -1", "\"ab\"\n"),
          cli("touch k none", "(integer) 1\n"),
          {"[ $(redis-cli -p $port time | head -n 1) -ge $(($(date +%s) - 60)) ] && echo now",
           "now\n"},
      },
      {{copy.what, kConditionRefusedInAp},
       {again.what, kConditionRefusedInAp},
       {renamed.what, kConditionRefusedInAp}});
}

TEST_CASE("redis: many rows go and are named in pieces") {
  walk({
      {"seq 20000 | xargs -n 5000 redis-cli -p $port sadd s | sort -u", "5000\n"},
      {"seq 10000 | sed 's/.*/k& v/' | xargs -n 200 redis-cli -p $port mset | sort -u", "OK\n"},
      {"redis-cli -p $port keys '*' | sort -u | wc -l", "10001\n"},
      {"redis-cli -p $port keys 'k1*9' | wc -l", "111\n"},
      cli("del k1 s none k2", "(integer) 3\n"),
      cli("exists s k1 k2", "(integer) 0\n"),
      {"seq 20000 | xargs -n 5000 redis-cli -p $port sadd s | sort -u", "5000\n"},
      cli("pexpire s 1", "(integer) 1\n"),
      {"for i in $(seq 3000); do [ $(redis-cli -p $port dbsize) = 9998 ] && break; done; "
       "redis-cli -p $port dbsize",
       "9998\n"},
      cli("sadd s a", "(integer) 1\n"),
      cli("smembers s", "1) \"a\"\n"),
  });
}

}  // namespace capstan::node::redis
