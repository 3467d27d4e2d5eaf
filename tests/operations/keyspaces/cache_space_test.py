"""A cache frees its space without an operator, and a full store runs what adds nothing."""

import itertools
import time

from cache_support import MIB, set_quota
from cluster import (DEFAULT_AP, DEFAULT_CP, MODES, Cluster, Refused, assert_equal, case,
                     cluster_case, eventually_equal, main, wait_until)

VALUE = "v" * 20_000
REMOVALS = {
    "overwrite": lambda i: [("SET", f"cache:{i % 10}", VALUE)],
    "append": lambda i: [("SET", f"cache:{i % 10}", VALUE[:10_000]),
                         ("APPEND", f"cache:{i % 10}", "x")],
    "delete": lambda i: [("SET", f"cache:{i}", VALUE), ("DEL", f"cache:{i}")],
    "expire": lambda i: [("SET", f"cache:{i}", VALUE, "PX", 20)],
    "script": lambda i: [("EVAL", "redis.call('set', KEYS[1], ARGV[1])", 1, "cache:0", VALUE)],
    "hash": lambda i: [("HSET", f"cache:{i}", "f", VALUE), ("PEXPIRE", f"cache:{i}", 20)],
    "flush": lambda i: [("SET", f"cache:{i}", VALUE)] + [("FLUSHDB",)] * (i % 50 == 49),
}


def stored_bytes(cluster, node):
    cluster.checkpoint()
    return node.status()["base_live_bytes"]


@case(MODES, REMOVALS, sample=lambda mode, name: mode == "cp" or name == "expire")
def removed_values_are_freed(mode, name):
    flags = ["--durability=none", "--conditions=local", "--redis-history-retention=1s",
             "--auto-compaction-retention=1h"]
    with Cluster(mode, size=3 if name == "expire" else 1, flags=flags) as cluster:
        cluster.nodes[0].pipeline(command for i in range(1500) for command in REMOVALS[name](i))
        for node in cluster.nodes:
            wait_until(lambda node=node: stored_bytes(cluster, node) < 3 * MIB,
                       f"{node} to free 30 MB")


@cluster_case(on=DEFAULT_CP, flags=["--durability=none", "--quota-backend-bytes=8388608",
                                    "--auto-compaction-retention=1h"])
def a_cache_with_ttls_never_fills_the_store(cluster):
    for turn in range(80):  # five times the quota, of which an eighth is live
        cluster.nodes[turn % 3].pipeline(("SET", f"{turn}/{i}", VALUE, "PX", 100)
                                         for i in range(25))
        time.sleep(0.05)
    assert_equal(cluster.nodes[0].api("alarm", action="list").get("alarms", []), [])


@cluster_case(on=DEFAULT_CP, flags=["--durability=none", "--redis-history-retention=1s"])
def etcd_clients_keep_their_history(cluster):
    node = cluster.nodes[0]

    def put(key, value):
        return int(node.api("put", key=key, value=value)["header"]["revision"])

    def values_at(revision, reader=node, **keys):
        return [kv["value"] for kv in reader.api("get", revision=revision, **keys).get("kvs", [])]

    def is_freed(revision):
        try:
            return not values_at(revision, key="cache:0")
        except Refused as refusal:
            assert "--redis-history-retention" in str(refusal), refusal
            return True

    node.redis("SET", "cache:0", "first")
    first = put("/config/a", "1")
    put("/config/shared", "etcd")
    node.redis("SET", "/config/shared", "redis")
    node.redis("DEL", "/config/shared")
    put("/config/a", "2")
    node.pipeline(("SET", f"cache:{i % 10}", VALUE) for i in range(500))
    wait_until(lambda: is_freed(first), "the release")
    cluster.checkpoint()
    cluster.crash_and_restart()
    for reader in cluster.nodes:
        assert_equal([values_at(first + i, reader, key="/config/", end="/config0")
                      for i in range(5)], [["1"], ["1", "etcd"], ["1", "redis"], ["1"], ["2"]])
    assert_equal(node.redis("GET", "cache:0"), VALUE)


POP = "return redis.call('rpop', KEYS[1])"
UNLOCK = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end"
SETUP = [("SET", "lock", "me"), ("SET", "count", 1), ("SET", "text", "x" * 100),
         ("RPUSH", "jobs", *range(10)), ("HSET", "hash", "f", "x" * 100), ("SADD", "set", "a", "b"),
         ("ZADD", "zset", 1, "m"), ("SET", "old", 1), ("SET", "gone", "x" * 500),
         ("SET", "large", "x" * MIB)]
ADDS_NOTHING = [
    [("EXPIRE", "text", 1000)], [("PERSIST", "text")], [("GETEX", "text", "EX", 1000)],
    [("EVAL", UNLOCK, 1, "lock", "me")], [("EVAL", POP, 1, "jobs")], [("INCR", "count")],
    [("SET", "text", "y" * 100)], [("SET", "text", "y" * 50, "KEEPTTL")],
    [("SET", "text", "z" * 500, "NX")], [("HSET", "hash", "f", "short")], [("SADD", "set", "a")],
    [("ZINCRBY", "zset", 1, "m")], [("LMOVE", "jobs", "active", "LEFT", "LEFT")],
    [("SMOVE", "set", "other", "b")], [("RENAME", "old", "new")], [("SETBIT", "text", 1, 0)],
    [("SET", "large", "y" * MIB)],
    [("MULTI",), ("DEL", "gone"), ("SET", "came", "x" * 100), ("EXEC",)]]
ADDS_DATA = [
    [("SET", "extra", 1)], [("SET", "text", "x" * 500)], [("APPEND", "text", "x" * 100)],
    [("HSET", "hash", "g", 1)], [("RPUSH", "jobs", 1)], [("SETBIT", "text", 9000, 1)],
    [("EVAL", "redis.call('del', KEYS[1]) redis.call('set', 'extra', ARGV[1])", 1, "count", VALUE)],
    [("MULTI",), ("DEL", "count"), ("SET", "extra", VALUE), ("EXEC",)]]
STATE = [("KEYS", "[^f]*"), ("MGET", "text", "count"), ("HGETALL", "hash"), ("LLEN", "jobs")]


@case([DEFAULT_CP, DEFAULT_AP], ["store", "keyspace"])
def a_full_store_judges_a_request_by_its_effect(placement, limit):
    flag = {"cp": "--quota-backend-bytes", "ap": "--quota-ap-bytes"}[placement.mode]
    flags = ["--durability=none", "--conditions=local", *[f"{flag}={4 * MIB}"] * (limit == "store")]
    with Cluster.of(placement, flags=flags) as cluster:
        node = cluster.nodes[1]
        node.pipeline(SETUP)
        node.pipeline([("SET", f"filler{i}", VALUE) for i in range(400)], check=False)
        if limit == "keyspace":
            set_quota(cluster, placement, 4 * MIB)
        numbers = itertools.count()
        wait_until(lambda: str(node.redis("SET", f"f{next(numbers)}", VALUE, check=False))
                   .startswith("OOM"), "a full store")
        for commands in ADDS_NOTHING:
            replies = node.pipeline(commands, check=False)
            assert not any(isinstance(reply, Refused) for reply in replies), (commands, replies)
        before = node.pipeline(STATE)
        assert_equal((before[1][1], before[3]), ("2", 8))
        for commands in ADDS_DATA:
            reply = node.pipeline(commands, check=False)[-1]
            assert isinstance(reply, Refused) and "OOM" in str(reply), (commands, reply)
            assert_equal(node.pipeline(STATE), before)
        node.redis("DEL", *node.redis("KEYS", "f*"))
        eventually_equal(lambda: node.redis("SET", "extra", VALUE), "OK")


main()
