// What Redis's clients are told of keys (docs/redis.md).
#include <doctest/doctest.h>

#include <string>

#include "tests/app/redis_walk.h"

namespace capstan::node::redis {

TEST_CASE("redis: what becomes of keys, by redis-cli") {
  walk({
      cli("config set notify-keyspace-events KEA", "OK\n"),
      cli("config get notify-keyspace-events", "1) \"notify-keyspace-events\"\n2) \"AKE\"\n"),
      {"timeout 20 sh -c 'redis-cli -p $0 psubscribe \"__key*__:k\" \"__keyevent@0__:*\" | "
       "{ for i in 1 2 3 4 5 6; do read line; done; redis-cli -p $0 set k v >&2; head -n 8; exec "
       "<&-; "
       "redis-cli -p $0 set k v </dev/null >&2; }' $port "
       "2>/dev/null | tr '\n' ' '",
       "pmessage __key*__:k __keyspace@0__:k set pmessage __keyevent@0__:* __keyevent@0__:set k "},
      cli("get k", "\"v\"\n"),
  });
}

TEST_CASE("redis: what becomes of keys, by python3-redis") {
  if (!installed("/usr/lib/python3/dist-packages/redis/__init__.py")) return;
  walk({python("events", R"(subscribed [1, 2]
set k v ['k set', 'set k']
set k v ex 100 ['k set', 'set k', 'k expire', 'expire k']
persist k ['k persist', 'persist k']
getdel k ['k del', 'del k']
mset a 1 b 2 ['set a', 'set b']
del a b none ['del a', 'del b']
incrby n 5 ['incrby n']
expire n 100 ['expire n']
hset h a 1 b 2 ['hset h']
hincrby h a 5 ['hincrby h']
hdel h a x ['hdel h']
hdel h b ['hdel h', 'del h']
sadd s a b ['sadd s']
sadd s a []
srem s x []
srem s a b ['srem s', 'del s']
zadd z 1 a 2 b ['zadd z']
zincrby z 1 a ['zincr z']
zrem z a b ['zrem z', 'del z']
pfadd p x y ['pfadd p']
pfadd p x []
expire n -1 ['del n']
then ['set short', 'expire short', 'expired short']
left 1
)")});
}

TEST_CASE("redis: what a cut kept back is told when it comes") {
  if (!installed("/usr/bin/redis-cli")) return;
  const TestCluster cluster(Mode::kAp, 3, {"--lab"});
  const auto cli_at = [&](std::size_t node) { return "redis-cli -p " + cluster.port(node) + ' '; };
  const auto told = [](const std::string& key, const std::string& what) {
    return "pmessage\n__keyspace@0__:*\n__keyspace@0__:" + key + "\n" + what + "\n";
  };
  const Beside listener(cli_at(2) + "psubscribe '__keyspace@0__:*'");
  std::string says = "psubscribe\n__keyspace@0__:*\n1\n";
  REQUIRE(listener.wait_for(says) == says);
  REQUIRE(cluster.run({"lab", "cut", "n1", "/", "n2,n3"}).exit == 0);
  CHECK(said_by(cli_at(0) + "sadd s a b") == "2\n");
  CHECK(said_by(cli_at(0) + "incr n") == "1\n");
  CHECK(said_by(cli_at(2) + "set own v") == "OK\n");
  says += told("own", "set");
  CHECK(listener.wait_for(says) == says);
  REQUIRE(cluster.run({"lab", "heal"}).exit == 0);
  says += told("n", "incrby") + told("s", "sadd");  // in the order of their buckets
  CHECK(listener.wait_for(says) == says);
}

}  // namespace capstan::node::redis
