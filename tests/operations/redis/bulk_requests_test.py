"""Redis commands, transactions and scripts with many small arguments."""

import base64

from cluster import (DEFAULT_AP, DEFAULT_CP, MODES, PLACEMENTS, Cluster, assert_equal, case,
                     cluster_case, eventually_equal, main, node_case)
from lua_support import allow_writes, assert_error, comparing

PATIENT = ["--heartbeat-interval=100", "--election-timeout=1000"]
MEGABYTE = "x" * 10**6


def names(prefix, count, size=37):
    return [f"{prefix}{n}:".ljust(size, "s") for n in range(count)]


def pairs(firsts, seconds):
    return [word for pair in zip(firsts, seconds) for word in pair]


@cluster_case([DEFAULT_CP, DEFAULT_AP], [4_000, 100_000], size=1,
              sample=lambda _placement, count: count < 100_000)
def bulk_commands_behave_as_in_redis(cluster, placement, count):
    allow_writes(cluster, placement)
    keys = names("", count, 3_700_000 // count)
    values = pairs(keys, range(count))
    each = "local n = 0 for _, k in ipairs({}) do n = n + redis.call('{}', k) end return n".format
    with comparing(cluster.nodes[0]) as send:
        for command in [
                ("MSET", *values), ("MGET", *keys), ("EXISTS", *keys), ("TOUCH", *keys),
                ("EVAL_RO", each("ARGV", "strlen"), 0, *keys), ("DEL", *keys[1:]),
                ("EVAL", each("KEYS", "incr"), count, *keys), ("UNLINK", *keys),
                ("SADD", "s", *keys), ("SMISMEMBER", "s", *keys), ("SREM", "s", *keys),
                ("HSET", "h", *values), ("HMGET", "h", *keys), ("HDEL", "h", *keys),
                ("ZADD", "z", *pairs(range(count), keys)), ("ZMSCORE", "z", *keys),
                ("ZREM", "z", *keys), ("RPUSH", "l", *keys), ("LRANGE", "l", 0, -1), ("KEYS", "*")]:
            send(*command)


@cluster_case(PLACEMENTS, [4_000, 100_000], flags=PATIENT,
              sample=lambda placement, count: count < 100_000 and placement.is_keyspace)
def bulk_writes_replicate_and_survive_a_crash(cluster, placement, count):
    keys = names(placement.prefix, count, 3_700_000 // count)
    _, n2, n3 = cluster.nodes

    def everywhere(expected):
        for node in cluster.nodes:
            eventually_equal(lambda: node.redis("EXISTS", *keys), expected)

    writes = [("SET", key, 1, "EX", 9999) for key in keys]
    assert n2.pipeline([("MULTI",), *writes, ("EXEC",)])[-1] == ["OK"] * count
    everywhere(count)
    level = "quorum" if placement.mode == "ap" else "default"
    deleted = n3.pipeline([("CAPSTAN", "CONSISTENCY", level), ("DEL", *keys[1:])], check=False)[1]
    if deleted != count - 1:  # on a loaded machine, the AP peers can confirm after the timeout
        assert_error(deleted, "too few confirmations in time")
    everywhere(1)
    cluster.crash_and_restart()
    everywhere(1)


@node_case(on="cp", flags=["--max-write-bytes=16MiB"])
def a_script_deletes_more_small_hashes_than_it_could_write(node):
    keys = names("job:", 400, 1000)
    node.pipeline([("HSET", key, *range(100)) for key in keys])
    empty = """for _, key in ipairs(KEYS) do assert(redis.call('del', key) == 1) end
        return redis.call('hset', KEYS[#KEYS], 'new', 1)"""
    assert_equal(node.redis("EVAL", empty, len(keys), *keys), 1)
    probes, expected = [("KEYS", "*"), ("HKEYS", keys[-1])], [keys[-1:], ["new"]]
    assert_equal(node.pipeline(probes), expected)
    node.cluster.crash_and_restart()
    assert_equal(node.pipeline(probes), expected)


LIMITS = {"--max-request-bytes=1536KiB": "1572864", "--max-cluster-version=3": "1572864",
          "--max-client-memory=16MiB": "2097152", "--max-request-bytes=2560KiB": "2621440"}


@case(MODES, LIMITS)
def flags_and_older_versions_limit_the_total(mode, flag):
    with Cluster(mode, size=1, flags=[flag]) as cluster:
        node = cluster.nodes[0]
        assert_error(node.redis("RPUSH", "l", *[MEGABYTE] * 3, check=False), LIMITS[flag])
        replies = node.pipeline([("MULTI",), *[("RPUSH", "l", MEGABYTE)] * 3, ("EXEC",)],
                                check=False)
        assert_error(replies[-2], LIMITS[flag])
        assert_equal(node.redis("EXISTS", "l"), 0)


@node_case(on="cp", flags=["--max-cluster-version=3"])
def older_members_get_no_command_that_they_cannot_decode(node):
    assert_error(node.redis("MSET", *pairs(range(65_537), range(65_537)), check=False), "65536")
    assert_equal(node.pipeline([("MULTI",), ("SET", "k", 1), ("KEYS", "*k"), ("EXEC",)])[-1],
                 ["OK", ["k"]])
    listing = {"op": "command", "args": ["list", "a", "z", "9", "*"]}
    assert "cluster version 4" in node.http(
        "/api/v1/kv", {"op": "txn", "in_order": True, "success": [listing]})[1]


@node_case(MODES)
def values_and_etcd_transactions_keep_their_limit(node, mode):
    value = base64.b64encode(MEGABYTE.encode()).decode()
    puts = [{"request_put": {"key": key, "value": value}} for key in ("YQ==", "Yg==")]
    assert "request is too large" in node.http("/v3/kv/txn", {"success": puts})[1]
    assert_error(node.redis("RPUSH", "l", 9 * MEGABYTE, check=False), "8388608")
    if mode == "cp":
        assert_error(node.redis("XADD", "x", "*", 1, 5 * MEGABYTE, 2, 4 * MEGABYTE, check=False),
                     "8388608")
    assert_equal(node.redis("KEYS", "*"), [])
    assert_equal(node.redis("RPUSH", "l", *[MEGABYTE] * 10), 10)


main()
