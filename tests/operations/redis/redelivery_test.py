"""--redis-redelivery: a blocking list pop is delivered at least once."""

import time

from cluster import (AP_IN_CP, CP_IN_AP, DEFAULT_CP, Cluster, assert_equal, cluster_case,
                     eventually_equal, main, node_case, wait_until)

TIMEOUT = 2
FLAG = f"--redis-redelivery={TIMEOUT}s"


def call(connection, *command):
    connection.send_command(*command)
    return connection.read_response()


def await_list(node, key, elements):
    eventually_equal(lambda: node.redis("LRANGE", key, 0, -1), list(elements))


def await_earlier_deadlines(node):
    node.pipeline([("RPUSH", "marker", "m"), ("BLPOP", "marker", 0)])
    wait_until(lambda: node.redis("LPOP", "marker"), "the redelivery of the marker")


@cluster_case(["default", "redelivery"], on="cp", start=False,
              flags=["--redis-failover", "--heartbeat-interval=100", "--election-timeout=1000"])
def a_leader_crashes_between_the_commit_and_the_reply(cluster, setting):
    for node in cluster.nodes:
        node.flags += [FLAG] * (setting == "redelivery")
    cluster.bootstrap()
    leader = cluster.leader()
    followers = cluster.others(leader)
    leader.redis("RPUSH", "l", *"ab")
    worker = leader.connect()
    # The followers get the entry, but the leader misses their acknowledgements.
    leader.lab("drop", drops=[{"peer": x.name, "in": True, "out": False} for x in followers])
    worker.send_command("BRPOP", "l", 0)
    wait_until(lambda: any(x.status()["role"] == "leader" for x in followers), "a new leader")
    leader.kill()
    cluster.start()
    await_list(leader, "l", "ab" if setting == "redelivery" else "a")


@cluster_case([DEFAULT_CP, CP_IN_AP], size=1, flags=[FLAG], auth=True)
def only_a_later_command_acknowledges_a_pop(cluster, placement):
    node, = cluster.nodes
    key, worker = placement.prefix + "l", node.connect()
    worker.send_command("BLPOP", key + "2", key, 0)
    wait_until(lambda: "blocked_clients:1" in node.redis("INFO"), "the worker to wait")
    node.redis("RPUSH", key, *"abcdef")
    assert_equal(worker.read_response(), [key, "a"])
    assert_equal(call(worker, "BLMPOP", 0, 1, key, "LEFT", "COUNT", 3), [key, list("bcd")])
    assert_equal(node.pipeline([("BRPOP", key, 0), ("PING",)]), [[key, "f"], "PONG"])
    await_list(node, key, "ef")
    time.sleep(TIMEOUT / 2)
    assert_equal(node.redis("LLEN", key), 2)  # the open connection keeps its elements
    worker.disconnect()
    await_list(node, key, "bcdef")


@node_case(on="cp", flags=[FLAG])
def pending_elements_are_hidden_and_outlive_their_key(node):
    lists = {"flushed": ["a"], "expired": ["a"], "replaced": ["a"],
             "large": [str(i) for i in range(700)]}
    workers = {key: node.connect() for key in lists}
    for key, elements in lists.items():
        node.redis("RPUSH", key, *elements, *elements)
        call(workers[key], "BLMPOP", 0, 1, key, "RIGHT", "COUNT", len(elements))
    node.pipeline([("PEXPIRE", "expired", 1), ("DEL", "large"), ("FLUSHALL",),
                   ("SET", "replaced", "v")])
    assert_equal(node.pipeline([("KEYS", "*"), ("DBSIZE",)]), [["replaced"], 1])
    wait_until(lambda: "expires=0" in node.redis("INFO", "keyspace"), "no expiring key")
    for worker in workers.values():
        worker.disconnect()
    await_earlier_deadlines(node)
    for key in ("flushed", "expired", "large"):
        await_list(node, key, lists[key])
    assert_equal(node.pipeline([("GET", "replaced"), ("TTL", "expired"), ("DBSIZE",)]),
                 ["v", -1, 4])


@node_case(on="cp", flags=[FLAG])
def other_pops_are_final(node):
    node.pipeline([("RPUSH", "l", *"abc"), ("ZADD", "z", 1, "a"), ("LPOP", "l"), ("MULTI",),
                   ("BLPOP", "l", 0), ("EXEC",), ("BRPOPLPUSH", "l", "m", 0), ("BZPOPMIN", "z", 0)])
    await_earlier_deadlines(node)
    assert_equal(node.pipeline([("KEYS", "*"), ("BLPOP", "l", 0.01)]), [["m"], None])


@cluster_case(on="cp", size=1, flags=[FLAG])
def a_restart_and_a_restore_redeliver_without_the_flags(cluster):
    node, = cluster.nodes
    node.stop()
    node.flags.append("--max-request-bytes=4000000")
    cluster.start()
    element, worker = "x" * 3_000_000, node.connect()
    node.redis("RPUSH", "l", element)
    call(worker, "BRPOP", "l", 0)
    cluster.checkpoint()
    cluster.kill()
    with Cluster("cp", size=1, start=False) as restored:
        restored.run("restore-backup", f"--from-data-dir={node.data}",
                     *restored.nodes[0].serve_flags())
        for each in restored, cluster:
            each.start()
            wait_until(lambda: each.nodes[0].redis("LRANGE", "l", 0, -1) == [element], "the job")


@cluster_case([AP_IN_CP], size=1, flags=[FLAG])
def ap_mode_is_refused(cluster, placement):
    node, = cluster.nodes
    key, worker = placement.prefix + "l", node.connect()
    node.pipeline([("RPUSH", key, "a"), ("RPUSH", "jobs/l", "a")])
    assert "requires CP mode" in str(node.redis("BRPOP", key, 0, check=False))
    assert_equal(node.redis("LLEN", key), 1)
    call(worker, "BRPOP", "jobs/l", 0)
    create = ("keyspace", "create", "jobs/", "--mode=ap")
    assert "unacknowledged pop" in node.cli(*create, check=False).stderr
    listed = node.cli("switch-mode", "--default", "--mode=ap", "--dry-run", check=False)
    assert "it has an unacknowledged pop" in listed.stdout + listed.stderr, listed
    node.cli("keyspace", "create", "other/", "--mode=ap")
    call(worker, "LLEN", "jobs/l")
    node.cli(*create)


@cluster_case(on="cp", size=1, flags=[FLAG])
def invalid_input_is_refused(cluster):
    node, = cluster.nodes
    node.redis("SET", "s", "v")
    for command, error in [(("BRPOP", "s", 0), "WRONGTYPE"),
                           (("BRPOP", "k" * 65_500, 0), "too long"),
                           (("redelivery.ack", "k", "r"), "unknown command")]:
        assert error in str(node.redis(*command, check=False)), error
    cluster.checkpoint()
    for name, *rest in [("ack", "k", "r" * 200_000), ("return", "k", "r" * 200_000),
                        ("return", "k", ""), ("renew", "k", "", "-1"), ("pop", "x", "0", "1", "k")]:
        node.api("txn", in_order=True,
                 success=[{"op": "command", "args": ["redelivery." + name, *rest]}])
    assert "from 1s to 1h" in cluster.run("serve", *node.serve_flags(), "--redis-redelivery=10ms",
                                          check=False).stderr
    assert "\nredis-redelivery" not in cluster.run("config", "show").stdout


@node_case(on="cp", flags=[FLAG, "--max-cluster-version=2"])
def redelivery_needs_cluster_version_3(node):
    assert "cluster version 3" in str(node.redis("BRPOP", "l", 0, check=False))


main()
