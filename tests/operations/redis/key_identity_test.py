"""A key has one type, version and lifetime, whatever the size of its collection."""

import time
from concurrent.futures import ThreadPoolExecutor

from cluster import (AP_IN_CP, CP_IN_AP, DEFAULT_AP, DEFAULT_CP, NEWEST_VERSION, PLACEMENTS,
                     Cluster, assert_equal, case, eventually_equal, main, wait_until)


def fill(node, key, fields):
    node.pipeline(["HSET", key, *(word for i in range(start, start + 1000) for word in (i, "old"))]
                  for start in range(0, fields, 1000))


def wait_for_version_2(cluster):
    for node in cluster.nodes:
        eventually_equal(lambda node=node: node.status()["cluster_version"], NEWEST_VERSION)


def wait_reclaimed(node, placement):
    """Reclaiming advances the revision, so a constant revision means that it has ended."""
    def idle():
        before = node.status(placement)["revision"]
        time.sleep(0.5)
        return node.status(placement)["revision"] == before
    wait_until(idle, "the end of reclaiming")


@case(PLACEMENTS, sample=lambda placement: placement in (CP_IN_AP, DEFAULT_AP))
def large_delete_keeps_later_writes(placement):
    with Cluster.of(placement, auth=True) as cluster:
        wait_for_version_2(cluster)
        first, key = cluster.nodes[0], placement.prefix + "k"
        fill(first, key, 20_000)
        replies = first.pipeline([("DEL", key), ("HSET", key, 7, "new"), ("HLEN", key)])
        assert_equal(replies, [1, 1, 1])
        cluster.kill()
        cluster.start()
        wait_reclaimed(first, placement)
        for node in cluster.nodes:
            eventually_equal(lambda node=node: node.redis("HGETALL", key), ["7", "new"])
            assert_equal(node.redis("KEYS", placement.prefix + "*"), [key])


@case([DEFAULT_CP, DEFAULT_AP])
def large_delete_survives_a_disconnect(placement):
    with Cluster.of(placement, size=1) as cluster:
        wait_for_version_2(cluster)
        node, key = cluster.nodes[0], placement.prefix + "k"
        fill(node, key, 50_000)
        connection = node.connect()
        connection.send_command("DEL", key)
        time.sleep(0.03)
        connection.disconnect()
        wait_until(lambda: node.redis("HLEN", key) < 50_000)
        assert_equal(node.redis("HLEN", key), 0)
        eventually_equal(lambda: node.redis("DBSIZE"), 0)


@case([CP_IN_AP, AP_IN_CP], sample=lambda placement: placement == CP_IN_AP)
def generations_survive_mode_switches(placement):
    with Cluster.of(placement) as cluster:
        wait_for_version_2(cluster)
        first, key = cluster.nodes[0], placement.prefix + "k"
        modes = ["ap", "cp"] if placement.mode == "cp" else ["cp", "ap"]
        for mode in modes * 2:
            fill(first, key, 20_000)
            first.pipeline([("DEL", key), ("HSET", key, "before", mode), ("EXPIRE", key, 1000)])
            wait_until(lambda mode=mode: first.cli("switch-mode", placement.prefix,
                                                   f"--mode={mode}"))
            cluster.wait_ready()
            assert_equal(first.redis("HSET", key, 7, "after"), 1)
            for node in cluster.nodes:
                eventually_equal(lambda node=node: node.redis("HGETALL", key),
                                 ["7", "after", "before", mode])
                assert node.redis("TTL", key) > 0
        assert_equal(first.redis("DEL", key), 1)
        eventually_equal(lambda: first.status(placement)["keys"], 0)


@case([DEFAULT_CP, CP_IN_AP], sample=lambda placement: placement == DEFAULT_CP)
def watch_protects_a_hash_field(placement):
    key = placement.prefix + "k"

    def increment(node):
        connection, done = node.connect(), 0

        def call(*command):
            connection.send_command(*command)
            return connection.read_response()

        while done < 50:
            call("WATCH", key)
            value = int(call("HGET", key, "n") or 0)
            call("MULTI")
            call("HSET", key, "n", value + 1)
            done += isinstance(call("EXEC"), list)

    with Cluster.of(placement) as cluster, ThreadPoolExecutor(3) as pool:
        wait_for_version_2(cluster)
        list(pool.map(increment, cluster.nodes))
        assert_equal(cluster.nodes[0].redis("HGET", key, "n"), "150")


main()
