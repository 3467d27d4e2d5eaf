// Debian's redis-cli and python3-redis and npm's ioredis, unmodified, against nodes in both modes
// and a real Redis: what they see is the same.
#include <doctest/doctest.h>

#include <algorithm>
#include <cctype>
#include <fstream>
#include <iterator>
#include <string>

#include "net/resp/resp_commands.h"
#include "tests/app/redis_walk.h"
#include "tests/support/checkout/source_dir.h"

namespace capstan::node::redis {

TEST_CASE("redis: the page of commands has them all") {
  std::ifstream file(capstan::test::source_dir() + "/docs/redis.md");
  const std::string page((std::istreambuf_iterator<char>(file)), {});
  for (const net::RespCommand& command : net::resp_commands()) {
    CAPTURE(command.name);
    std::string name(command.name);
    std::ranges::transform(name, name.begin(), [](unsigned char c) { return std::toupper(c); });
    CHECK((page.contains("`" + name + "`") || page.contains("`" + name + " ")));
  }
}

TEST_CASE("redis: strings by redis-cli") {
  walk(
      {
          cli("ping", "PONG\n"),
          cli("set k \"a b\"", "OK\n"),
          cli("get k", "\"a b\"\n"),
          cli("get none", "(nil)\n"),
          cli("getrange k 0 -2", "\"a \"\n"),
          cli("getrange k 5 2", "\"\"\n"),
          cli("set n 1 nx", "OK\n"),
          cli("setnx n 2", "(integer) 0\n"),
          cli("getset k v", "\"a b\"\n"),
          cli("getdel k", "\"v\"\n"),
          cli("mset a 1 b 2 a 3", "OK\n"),
          cli("mget a b none", "1) \"3\"\n2) \"2\"\n3) (nil)\n"),
          cli("exists a a none", "(integer) 2\n"),
          cli("type a", "string\n"),
          cli("type none", "none\n"),
          cli("strlen a", "(integer) 1\n"),
          cli("del a b none", "(integer) 2\n"),
          cli("keys '[a-m]*'", "(empty array)\n"),
          cli("set", "(error) ERR wrong number of arguments for 'set' command\n"),
          cli("set k v nonsense", "(error) ERR syntax error\n"),
          cli("getrange k a b", "(error) ERR value is not an integer or out of range\n"),
          cli("nonsense a",
              "(error) ERR unknown command 'nonsense', with args beginning with: 'a' \n"),
          cli("-3 get none", "(nil)\n"),
      },
      {cli("set n 1 nx", kConditionRefusedInAp), cli("setnx n 2", kConditionRefusedInAp)});
}

TEST_CASE("redis: keys that end by themselves, by redis-cli") {
  const auto once_gone = [](const std::string& key) {
    return Line{"timeout 20 sh -c 'while redis-cli -p $0 exists " + key +
                    " | grep -q 1; do :; done; redis-cli --no-raw -p $0 ttl " + key + "' $port",
                "(integer) -2\n"};
  };
  walk(
      {
          cli("set k v ex 100", "OK\n"),
          cli("ttl k", "(integer) 100\n"),
          cli("set k w keepttl get", "\"v\"\n"),
          cli("ttl k", "(integer) 100\n"),
          cli("getex k ex 50", "\"w\"\n"),
          cli("ttl k", "(integer) 50\n"),
          cli("getex k persist", "\"w\"\n"),
          cli("ttl k", "(integer) -1\n"),
          cli("persist k", "(integer) 0\n"),
          cli("ttl none", "(integer) -2\n"),
          cli("expire none 5", "(integer) 0\n"),
          cli("setex n 60 5", "OK\n"),
          cli("incr n", "(integer) 6\n"),
          cli("ttl n", "(integer) 60\n"),
          cli("persist n", "(integer) 1\n"),
          cli("psetex n 60000 5", "OK\n"),
          cli("set n 7", "OK\n"),
          cli("ttl n", "(integer) -1\n"),
          cli("expireat n 33177117420", "(integer) 1\n"),
          cli("expiretime n", "(integer) 33177117420\n"),
          cli("sadd s a", "(integer) 1\n"),
          cli("expire s 30", "(integer) 1\n"),
          cli("sadd s b", "(integer) 1\n"),
          cli("ttl s", "(integer) 30\n"),
          cli("expire s 20 gt", "(integer) 0\n"),
          cli("expire s 20 lt", "(integer) 1\n"),
          cli("del s", "(integer) 1\n"),
          cli("sadd s a", "(integer) 1\n"),
          cli("ttl s", "(integer) -1\n"),
          cli("pexpire s 100", "(integer) 1\n"),
          once_gone("s"),
          cli("smembers s", "(empty array)\n"),
          cli("set short v px 100", "OK\n"),
          once_gone("short"),
          cli("set k x ex 100 nx", "(nil)\n"),
          cli("expire k 0", "(integer) 1\n"),
          cli("exists k", "(integer) 0\n"),
          cli("keys '*'", "1) \"n\"\n"),
          cli("set k v ex 0", "(error) ERR invalid expire time in 'set' command\n"),
          cli("set k v ex x", "(error) ERR value is not an integer or out of range\n"),
          cli("set k v ex", "(error) ERR syntax error\n"),
          cli("set k v ex 5 px 5", "(error) ERR syntax error\n"),
          cli("expire k 5 foo", "(error) ERR Unsupported option foo\n"),
          cli("expire k 5 nx gt",
              "(error) ERR NX and XX, GT or LT options at the same time are not compatible\n"),
      },
      {cli("expire s 20 gt", kConditionRefusedInAp), cli("expire s 20 lt", kConditionRefusedInAp),
       cli("set k x ex 100 nx", kConditionRefusedInAp)});
}

TEST_CASE("redis: numbers by redis-cli") {
  walk({
      cli("incr n", "(integer) 1\n"),
      cli("incrby n 10", "(integer) 11\n"),
      cli("decrby n 20", "(integer) -9\n"),
      cli("decr n", "(integer) -10\n"),
      cli("get n", "\"-10\"\n"),
      cli("set n 5", "OK\n"),
      cli("incr n", "(integer) 6\n"),
      cli("append n 0", "(integer) 2\n"),
      cli("incr n", "(integer) 61\n"),
      cli("incrby n x", "(error) ERR value is not an integer or out of range\n"),
      cli("incrby n 9223372036854775807", "(error) ERR increment or decrement would overflow\n"),
      cli("decrby n -9223372036854775808", "(error) ERR decrement would overflow\n"),
      cli("set t 007", "OK\n"),
      cli("incr t", "(error) ERR value is not an integer or out of range\n"),
      cli("del n", "(integer) 1\n"),
      cli("incr n", "(integer) 1\n"),
      cli("incrbyfloat n 0.1", "\"1.1\"\n"),
      cli("incrbyfloat n 2", "\"3.1\"\n"),
      cli("incrbyfloat whole 3", "\"3\"\n"),
      cli("incrbyfloat whole 1e3", "\"1003\"\n"),
      cli("incr whole", "(integer) 1004\n"),
      cli("incrbyfloat n x", "(error) ERR value is not a valid float\n"),
      cli("incr n", "(error) ERR value is not an integer or out of range\n"),
  });
}

TEST_CASE("redis: sets and hashes by redis-cli") {
  const std::string wrong =
      "(error) WRONGTYPE Operation against a key holding the wrong kind of value\n";
  walk({
      cli("sadd s b a b", "(integer) 2\n"),
      cli("sadd s b c", "(integer) 1\n"),
      cli("scard s", "(integer) 3\n"),
      cli("smismember s a x", "1) (integer) 1\n2) (integer) 0\n"),
      cli("srem s a x", "(integer) 1\n"),
      cli("sadd s2 c d", "(integer) 2\n"),
      cli("sinter s s2", "1) \"c\"\n"),
      cli("sdiff s s2", "1) \"b\"\n"),
      {"redis-cli -p $port sunion s s2 | sort | tr '\n' ' '", "b c d "},
      cli("type s", "set\n"),
      cli("incr s", wrong),
      cli("hset s f 1", wrong),
      cli("hset h f 1 g two", "(integer) 2\n"),
      cli("hset h f 2", "(integer) 0\n"),
      cli("hget h f", "\"2\"\n"),
      cli("hmget h none g", "1) (nil)\n2) \"two\"\n"),
      cli("-3 hgetall h", "1# \"f\" => \"2\"\n2# \"g\" => \"two\"\n"),
      cli("hincrby h f 5", "(integer) 7\n"),
      cli("hincrby h g 1", "(error) ERR hash value is not an integer\n"),
      cli("hset h a", "(error) ERR wrong number of arguments for 'hset' command\n"),
      cli("hincrbyfloat h f 0.5", "\"7.5\"\n"),
      cli("hincrbyfloat h g 1", "(error) ERR hash value is not a float\n"),
      cli("hscan h 0 match f", "1) \"0\"\n2) 1) \"f\"\n   2) \"7.5\"\n"),
      cli("sscan h 0", wrong),
      cli("hdel h f none", "(integer) 1\n"),
      cli("hlen h", "(integer) 1\n"),
      cli("dbsize", "(integer) 3\n"),
      {"redis-cli -p $port keys '*' | sort | tr '\n' ' '", "h s s2 "},
      {"redis-cli -p $port --scan --pattern 's*' | sort | tr '\n' ' '", "s s2 "},
      cli("del s h none", "(integer) 2\n"),
      cli("exists s h s2", "(integer) 1\n"),
      cli("smembers s", "(empty array)\n"),
  });
}

TEST_CASE("redis: sorted sets by redis-cli") {
  Line nx = cli("zadd z nx 5 a 5 new", "(integer) 1\n");
  Line gt = cli("zadd z gt ch 1 b 9 c", "(integer) 1\n");
  walk(
      {
          cli("zadd z 0.1 a 1.5 b 3 c 1e3 d inf e -inf f 3 ca 1e20 g", "(integer) 8\n"),
          cli("zscore z a", "\"0.10000000000000001\"\n"),
          cli("-3 zscore z e", "(double) inf\n"),
          {"redis-cli -p $port zrange z 0 -1 withscores | tr '\n' ' '",
           "f -inf a 0.10000000000000001 b 1.5 c 3 ca 3 d 1000 g 1e+20 e inf "},
          {"redis-cli -p $port zrange z 1 2 rev | tr '\n' ' '", "g d "},
          {"redis-cli -p $port zrangebyscore z '(1.5' +inf withscores limit 1 2 | tr '\n' ' '",
           "ca 3 d 1000 "},
          {"redis-cli -p $port zrange z 5 1 byscore rev | tr '\n' ' '", "ca c b "},
          cli("-3 zrange z 1 2 withscores",
              "1) 1) \"a\"\n   2) (double) 0.10000000000000001\n2) 1) \"b\"\n   2) (double) 1.5\n"),
          cli("zrank z c", "(integer) 3\n"),
          cli("zrevrank z c", "(integer) 4\n"),
          cli("zrank z none", "(nil)\n"),
          cli("zcount z -inf '(3'", "(integer) 3\n"),
          cli("zincrby z 2 a", "\"2.1000000000000001\"\n"),
          cli("zincrby z 0.5 c", "\"3.5\"\n"),
          cli("zincrby z 1 c", "\"4.5\"\n"),
          cli("zincrby z 1 fresh", "\"1\"\n"),
          cli("zincrby z inf f", "(error) ERR resulting score is not a number (NaN)\n"),
          cli("zadd z 7 a", "(integer) 0\n"),
          cli("zadd z incr 1 a", "\"8\"\n"),
          cli("zadd z nan x", "(error) ERR value is not a valid float\n"),
          cli("zadd z nx xx 1 a",
              "(error) ERR XX and NX options at the same time are not compatible\n"),
          nx,
          gt,
          cli("zmscore z c none", "1) \"9\"\n2) (nil)\n"),
          cli("zrem z new none", "(integer) 1\n"),
          cli("zpopmin z", "1) \"f\"\n2) \"-inf\"\n"),
          cli("zpopmax z 2", "1) \"e\"\n2) \"inf\"\n3) \"g\"\n4) \"1e+20\"\n"),
          cli("zremrangebyscore z 1 3", "(integer) 3\n"),
          cli("zremrangebyrank z 0 0", "(integer) 1\n"),
          cli("zcard z", "(integer) 2\n"),
          cli("type z", "zset\n"),
          cli("zrange z a b", "(error) ERR value is not an integer or out of range\n"),
          cli("get n", "(nil)\n"),
      },
      {{nx.what, kConditionRefusedInAp},
       {gt.what, kConditionRefusedInAp},
       cli("zmscore z c none", "1) \"4.5\"\n2) (nil)\n"),
       cli("zrem z new none", "(integer) 0\n")});
}

TEST_CASE("redis: distinct elements by redis-cli") {
  const auto within = [](const std::string& key, int wanted, int percent) {
    const std::string low = std::to_string(wanted * (100 - percent) / 100);
    const std::string high = std::to_string(wanted * (100 + percent) / 100);
    return Line{"n=$(redis-cli -p $port pfcount " + key + "); [ $n -ge " + low + " ] && [ $n -le " +
                    high + " ] && echo near",
                "near\n"};
  };
  const auto add = [](const std::string& key, int from, int to) {
    return Line{"seq " + std::to_string(from) + " " + std::to_string(to) +
                    " | xargs -n 1000 redis-cli -p $port pfadd " + key + " | sort -u",
                "1\n"};
  };
  walk({
      cli("pfadd few a b c b", "(integer) 1\n"),
      cli("pfadd few a b", "(integer) 0\n"),
      cli("pfcount few", "(integer) 3\n"),
      cli("pfadd empty", "(integer) 1\n"),
      cli("pfcount empty none", "(integer) 0\n"),
      add("many", 1, 10'000),
      within("many", 10'000, 5),
      add("other", 5'001, 15'000),
      within("many other", 15'000, 5),
      cli("pfmerge all many other few", "OK\n"),
      within("all", 15'003, 5),
  });
}

// Both sides of a cut count and collect; nothing of it is lost, and what was taken away is exactly
// what had been seen.
TEST_CASE("redis: registers of our own") {
  if (!installed("/usr/bin/redis-cli")) return;
  for (const Mode mode : {Mode::kCp, Mode::kAp}) {
    CAPTURE(static_cast<int>(mode));
    const TestCluster cluster(mode, 3);
    REQUIRE(cluster.run_until(3, {"get", "nothing", "--node=n2"}).exit == 3);
    const auto says = [&](const std::string& command) {
      return cluster.redis_cli(1, command + " 2>&1 | tr '\n' ' '");
    };
    CHECK(says("mv.get cart") == " ");
    CHECK(says("mv.set cart milk") == "OK ");
    CHECK(says("mv.set cart bread") == "OK ");
    const std::string both = says("mv.get cart");
    const std::string context = both.substr(0, both.find(' '));
    CHECK(both == context + " milk bread ");
    CHECK(says("mv.set cart eggs") == "OK ");
    CHECK(says("mv.set cart milk,bread " + context) == "OK ");
    CHECK(says("mv.get cart | tail -n +2") == "eggs milk,bread ");
    CHECK(says("mv.set cart x nonsense") == "ERR invalid context: use one returned by MV.GET  ");
    CHECK(says("type cart") == "register ");
    CHECK(says("flag.get f") == "0 ");
    CHECK(says("flag.enable f") == "OK ");
    CHECK(says("flag.get f disablewins") == "1 ");
    CHECK(says("flag.disable f") == "OK ");
    CHECK(says("flag.get f") == "0 ");
    CHECK(says("max.set top 5") == "5 ");
    CHECK(says("max.set top -7.5") == "5 ");
    CHECK(says("max.set top 10") == "10 ");
    CHECK(says("max.get top") == "10 ");
    CHECK(says("min.set low 5") == "5 ");
    CHECK(says("min.set low -7.5") == "-7.5 ");
    CHECK(says("min.get low") == "-7.5 ");
    CHECK(says("sadd cart x") ==
          "WRONGTYPE Operation against a key holding the wrong kind of value  ");
    CHECK(says("bounded.add stock 10") == "10 ");
    // An AP node takes from it once it has met all others.
    for (int i = 0; i < 3000 && says("bounded.get stock") != "10 10 "; ++i) {
    }
    CHECK(says("bounded.take stock 4") == "6 ");
    CHECK(says("bounded.take stock 7") ==
          "ERR refused: the counter has only 6 left. Not applied  ");
    CHECK(says("bounded.get stock") == "6 6 ");
    CHECK(says("bounded.take stock 0") == "ERR the amount must be an integer from 1 to 2^53  ");
    CHECK(says("del cart f top low stock") == "5 ");
  }
}

TEST_CASE(
    "sessions: what a client has seen it finds at any node, or is told that it is not there") {
  if (!installed("/usr/bin/redis-cli")) return;
  const TestCluster cluster(Mode::kAp, 3, {"--lab"});
  const auto says = [&](std::size_t node, const std::string& command) {
    return cluster.redis_cli(node, command + " 2>&1 | tr '\n' ' '");
  };
  CHECK(says(0, "set k v") == "OK ");
  CHECK(says(0, "wait 2 10000") == "2 ");
  std::string token = says(0, "capstan token");
  CHECK(says(1, "capstan after " + token) == "OK ");
  CHECK(says(1, "get k") == "v ");
  CHECK(says(1, "capstan maxage 60000") == "OK ");
  REQUIRE(cluster.run({"lab", "cut", "n1", "/", "n2,n3"}).exit == 0);
  CHECK(says(0, "set k w") == "OK ");
  CHECK(says(0, "wait 1 50") == "0 ");
  token = says(0, "capstan token");
  CHECK(contains(says(1, "capstan after " + token + " 50"), "STALE this node has not caught up"));
  const std::string get = "curl -s -H 'Capstan-After: " + token.substr(0, token.size() - 1) +
                          "' http://" + cluster.address(1) + "/v3/kv/range -d '{\"key\":\"aw==\"}'";
  CHECK(contains(said_by(get), "did not catch up with the session token"));
  REQUIRE(cluster.run({"lab", "heal"}).exit == 0);
  CHECK(says(1, "capstan after " + token + " 20000") == "OK ");
  CHECK(contains(said_by(get), "\"value\":\"dw==\""));
}

TEST_CASE("redis: what both sides of a cut wrote comes together") {
  if (!installed("/usr/bin/redis-cli")) return;
  const TestCluster cluster(Mode::kAp, 3, {"--lab"});
  const auto ask = [&](std::size_t node, const std::string& command) {
    return cluster.redis_cli(node, command + " 2>&1 | sort | tr '\n' ' '");
  };
  const auto becomes = [&](std::size_t node, const std::string& command, const std::string& says) {
    std::string said;
    for (int i = 0; i < 3000 && (said = ask(node, command)) != says; ++i) {
    }
    return said;
  };
  ask(0, "incrby n 5");
  ask(0, "sadd s a b c");
  ask(0, "zadd z 1 a 2.5 b");
  REQUIRE(becomes(2, "get n", "5 ") == "5 ");
  REQUIRE(becomes(2, "smembers s", "a b c ") == "a b c ");
  REQUIRE(becomes(2, "zcard z", "2 ") == "2 ");
  CHECK(ask(0, R"(json.set d $ '{"in":{"a":1},"n":5}')") == "OK ");
  REQUIRE(becomes(2, "json.get d n", "5 ") == "5 ");
  CHECK(ask(0, "bounded.add stock 10") == "10 ");
  REQUIRE(becomes(2, "bounded.take stock 1", "9 ") == "9 ");  // has asked for some
  // Neither side could spend rights that are still in transit.
  cluster.wait_converged();
  REQUIRE(cluster.run({"lab", "cut", "n1", "/", "n2,n3"}).exit == 0);
  int taken = 0;
  for (const std::size_t node : {0u, 2u}) {
    while (!contains(ask(node, "bounded.take stock 1"), "refused")) ++taken;
  }
  CHECK(taken == 9);
  CHECK(ask(0, "incr n") == "6 ");
  CHECK(ask(2, "decrby n 2") == "3 ");
  CHECK(ask(2, "incrby n 10") == "13 ");
  CHECK(ask(0, "set k one") == "OK ");
  CHECK(ask(2, "set k two") == "OK ");
  CHECK(ask(0, "srem s a b") == "2 ");
  CHECK(ask(2, "sadd s b d") == "1 ");
  CHECK(ask(0, "zincrby z 3 b") == "5.5 ");
  CHECK(ask(2, "zincrby z 10 b") == "12.5 ");
  CHECK(ask(2, "zadd z 7 c") == "1 ");
  CHECK(ask(0, "mv.set cart milk") == "OK ");
  CHECK(ask(2, "mv.set cart bread") == "OK ");
  CHECK(ask(0, "flag.enable f") == "OK ");
  CHECK(ask(2, "flag.disable f") == "OK ");
  CHECK(ask(0, "json.del d in") == "1 ");
  CHECK(ask(0, "json.numincrby d n 2") == "7 ");
  CHECK(ask(2, "json.set d in.b 2") == "OK ");
  CHECK(ask(2, "json.numincrby d n 10") == "15 ");
  CHECK(ask(0, "max.set top 5") == "5 ");
  CHECK(ask(2, "max.set top 7") == "7 ");
  REQUIRE(cluster.run({"lab", "heal"}).exit == 0);
  for (const std::size_t node : {0u, 1u, 2u}) {
    CAPTURE(node);
    CHECK(becomes(node, "get n", "14 ") == "14 ");
    // The other side had added b again, and that was not seen by who removed it.
    CHECK(becomes(node, "smembers s", "b c d ") == "b c d ");
    CHECK(becomes(node, "zrangebyscore z 15 16", "b ") == "b ");
    CHECK(becomes(node, "zscore z b", "15.5 ") == "15.5 ");
    CHECK(becomes(node, "zcard z", "3 ") == "3 ");
    CHECK(becomes(node, "get k", "two ") == "two ");
    CHECK(becomes(node, "json.get d", R"({"in":{"b":2},"n":17} )") == R"({"in":{"b":2},"n":17} )");
    CHECK(ask(node, "mv.get cart | tail -n +2") == "bread milk ");
    CHECK(ask(node, "flag.get f") == "1 ");
    CHECK(ask(node, "flag.get f disablewins") == "0 ");
    CHECK(becomes(node, "max.get top", "7 ") == "7 ");
    CHECK(ask(node, "bounded.get stock") == "0 0 ");
  }
  const std::string why = ask(0, "capstan explain k");
  for (const char* part : {"value", "two", "lost value", "one", "rule", "lww", "n1:", "n3:"}) {
    CAPTURE(why);
    CHECK(contains(why, part));
  }
}

TEST_CASE("redis: strings, pipelines, transactions by python3-redis") {
  if (!installed("/usr/lib/python3/dist-packages/redis/__init__.py")) return;
  Line transaction = python("transaction", R"(once True None None
many False True
watched [True] b'400'
)");
  walk({python("strings", R"(ping True b'hello'
set True b'1' None
bytes True True
many True [b'1', None, b'3']
old b'1' b'4' None b'2'
about 2 1 b'string' b'3'
deleted 1 1 1
big 1000000
text xxxx
wrong ResponseError: wrong number of arguments for 'get' command | ResponseError: unknown command 'NONSENSE', with args beginning with: 'x' 
)"),
        python("pipeline", R"(answers 20000 True
scan 10000 10000 20
keys b'p:0009'
all at once [True, [b'1', None], 1, 0]
again [True, b'2']
)"),
        transaction},
       {{transaction.what, "refused\n"}});
}

TEST_CASE("redis: npm's ioredis") {
  if (!installed((npm_modules() + "/ioredis/package.json").c_str())) return;
  walk({ioredis(R"("set" "OK" "v" null
"bytes" true
"pipeline" [[null,1],[null,10],[null,"10"],[null,"v"]]
"multi" [[null,2],[null,2],[null,2]]
"hash" {"x":"1","y":"2"} 5
"sorted" 2 ["one","1","more","2.5"]
"scan" 2500 2500
"at once" true
"gone" 2 1
"wrong" "ReplyError: ERR unknown command 'NONSENSE', with args beginning with: "
"heard" [["__keyspace@0__:io","set"],["__keyspace@0__:io","incrby"],["__keyspace@0__:io","del"]]
"quit" "OK"
)")});
}

}  // namespace capstan::node::redis
