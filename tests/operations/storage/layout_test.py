"""Compares with Redis and etcd at the sizes where the stored layout changes."""

import random
from contextlib import closing
from types import SimpleNamespace

import grpc_calls
from cluster import (CP_IN_AP, HOST, MODES, NEWEST_VERSION, Cluster, assert_equal, case,
                     cluster_case, eventually_equal, main, wait_until)
from real_etcd import Etcd
from resp_wire import Connection, redis_server

# A CP element of up to 1,024 bytes is stored in its page. A stream entry adds 4 bytes here.
VALUE_SIZES = [0, 1, 63, 64, 1_020, 1_021, 1_024, 1_025, 9_000]
# Below version 5, an end of a list holds up to 24 positions, keeps 4 and is refilled with 20.
BATCH_SIZES = [1, 1, 1, 1, 4, 5, 20, 21, 24, 25, 49, 150]
CONTENTS = [[b"lrange", b"list", b"0", b"-1"], [b"hmget", b"hash", b"0", b"1", b"2"]]


def collection_commands(rng, mode, numbers):
    for number in numbers:
        value = (b"%08d" % number * 2_000)[:rng.choice(VALUE_SIZES)]
        count, field = rng.choice(BATCH_SIZES), b"%d" % rng.randrange(3)
        side, index = rng.choice([b"l", b"r"]), b"%d" % rng.randint(-30, 30)
        forms = [
            [side + b"push", b"list", value, *(b"%d" % i for i in range(1, count))],
            [side + b"pop", b"list", b"%d" % count], [b"rpoplpush", b"list", b"list"],
            [b"lindex", b"list", index], [b"lset", b"list", index, value],
            [b"linsert", b"list", b"before", b"%d" % count, value],
            [b"lrem", b"list", index, field], [b"hset", b"hash", field, value],
            [b"hdel", b"hash", field], [b"exists", b"hash", b"list"], [b"scard", b"hash"],
            *CONTENTS]
        if mode == "cp":
            forms += [[b"xadd", b"stream", b"maxlen", b"5", b"%d" % (number + 1), b"f", value],
                      [b"xrange", b"stream", b"-", b"+"]]
        yield rng.choice(forms)


def compare(node, redis, commands):
    with closing(Connection(node.port)) as connection:
        for words in commands:
            ours, theirs = connection.call(*words), redis.call(*words)
            assert ours == theirs, f"{words!r:.200}: {ours!r:.300} != {theirs!r:.300}"


@case(MODES, [3, 4])
def collections_agree_with_redis_through_the_upgrade(mode, version):
    rng = random.Random(1)
    fields = [b"%d" % i for i in range(40_000)]
    fill = [[b"hset", b"large", *(x for field in fields for x in (field, field))],
            [b"zadd", b"board", *(x for field in fields for x in (b"1" + field[::-1], field))]]
    check = [[b"zrank", b"board", b"777"], [b"zrevrange", b"board", b"20000", b"20100"],
             [b"hmget", b"large", *fields], *CONTENTS]
    with (redis_server() as port, closing(Connection(port)) as redis,
          Cluster(mode, size=1, start=False) as cluster):
        node = cluster.nodes[0]
        node.flags = [f"--max-cluster-version={version}"]
        cluster.start()
        compare(node, redis, [*fill, *collection_commands(rng, mode, range(500))])
        status = node.status()
        assert_equal([status["cluster_version"], status["unconverted_stores"]], [version, 1])
        node.flags = []
        cluster.restart()
        eventually_equal(lambda: node.status()["cluster_version"], NEWEST_VERSION)
        cluster.crash_and_restart()  # the conversion of `large` takes about a second
        compare(node, redis, [*check, *collection_commands(rng, mode, range(500, 2_500))])
        while node.status()["unconverted_stores"] > 0:
            compare(node, redis, [[b"zincrby", b"board", b"7", rng.choice(fields)], *check[:2]])
        if mode == "cp":
            assert "collections_converted" in node.log()
            assert ("elements_converted" in node.log()) == (version == 3)
            node.api("compact", revision=node.status()["revision"], physical=True)
        cluster.checkpoint()
        cluster.crash_and_restart()
        compare(node, redis, check)


@cluster_case([CP_IN_AP])
def a_packed_hyperloglog_survives_mode_switches(cluster, placement):
    """The key `model` stays in AP mode, so it has one element for each register."""
    node, key = cluster.nodes[0], placement.prefix + "visitors"
    for number, mode in enumerate(["ap", "cp", "ap"]):
        for item in range(3_000 * number - 200, 3_000 * number + 3_000, 100):
            items = range(item, item + (100 if item % 200 else 1))
            packed, model = node.pipeline([("PFADD", key, *items), ("PFADD", "model", *items)])
            assert_equal(packed, model)
        wait_until(lambda: node.cli("switch-mode", placement.prefix, f"--mode={mode}"))
        cluster.wait_ready()
        count = node.redis("PFCOUNT", "model")
        eventually_equal(lambda: [x.redis("PFCOUNT", key) for x in cluster.nodes], [count] * 3)


@case([3, NEWEST_VERSION])
def pages_agree_with_etcd_while_writes_continue(version):
    rng = random.Random(1)

    def both(method, **fields):
        """Returns the reply, which must be equal apart from its header."""
        path, replies = f"/etcdserverpb.KV/{method}", []
        for channel in ours, theirs:
            status, text, messages = grpc_calls.call(channel, path,
                                                     [grpc_calls.encode(path, fields)])
            assert status == "OK", text
            reply = grpc_calls.decode(f"etcdserverpb.{method}Response", messages[0])
            replies.append((reply.header.revision, reply))
            reply.ClearField("header")
        assert method != "Range" or replies[0] == replies[1], fields
        return replies[0]

    def write(deletes):
        keys = [b"k%04d" % i for i in rng.sample(range(5_000), 100)]
        both("Txn", success=[
            {"request_delete_range": {"key": key}} if rng.random() < deletes else
            {"request_put": {"key": key, "value": b"v" * rng.choice([0, 1, 127, 128, 2_000])}}
            for key in keys])

    with (Cluster("cp", size=1, flags=[f"--max-cluster-version={version}"]) as cluster,
          Etcd(cluster.directory) as etcd, grpc_calls.channel(cluster.nodes[0]) as ours,
          grpc_calls.channel(SimpleNamespace(address=f"{HOST}:{etcd.port}")) as theirs):
        for _ in range(50):
            write(deletes=0)
        for limit in 100, 256, 257, 1_023, 1_024, 1_025, 0:
            revision, page = both("Range", key=b"k", range_end=b"l", limit=limit)
            while page.more:
                write(deletes=0.4)
                rest = {"key": page.kvs[-1].key + b"\0", "range_end": b"l"}
                both("Range", **rest, count_only=True)
                _, page = both("Range", **rest, limit=limit, revision=revision)


main()
