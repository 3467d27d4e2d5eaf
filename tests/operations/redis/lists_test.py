"""Lists and blocking pops on real clusters."""

import time
from concurrent.futures import ThreadPoolExecutor

from cluster import (CP_IN_AP, DEFAULT_AP, DEFAULT_CP, Cluster, Refused, assert_equal, case,
                     eventually_equal, main, wait_until)


def blocked_clients(node):
    return int(node.redis("INFO").split("blocked_clients:")[1].split()[0])


def block(node, *command, **login):
    """Returns a connection that waits for the reply to `command`."""
    before = blocked_clients(node)
    connection = node.connect(**login)
    connection.send_command(*command)
    eventually_equal(lambda: blocked_clients(node), before + 1)
    return connection


@case([DEFAULT_CP, DEFAULT_AP])
def pushes_at_another_node_serve_waiters_in_order(placement):
    with Cluster.of(placement) as cluster:
        here, there, key = cluster.nodes[0], cluster.nodes[1], placement.prefix + "queue"
        gone, *waiters = (block(here, "BLPOP", key, 0) for _ in range(4))
        gone.disconnect()
        eventually_equal(lambda: blocked_clients(here), 3)
        there.redis("RPUSH", key, "a", "b", "c", "d")
        assert_equal([x.read_response() for x in waiters], [[key, value] for value in "abc"])
        eventually_equal(lambda: there.redis("LRANGE", key, 0, -1), ["d"])
        assert_equal(here.redis("BLPOP", key + "/empty", 0.05), None)

        waiter = block(here, "BLMOVE", key + "/empty", key, "LEFT", "LEFT", 0)
        assert_equal(here.stop(), 0)
        assert str(waiter.read_response()).startswith("UNBLOCKED")


@case
def cp_workers_on_all_nodes_receive_each_job_once():
    with Cluster.of(DEFAULT_CP) as cluster:
        def work(node):
            connection, jobs = node.connect(), []
            while True:
                connection.send_command("BRPOP", "jobs", 0)
                if (job := connection.read_response()[1]) == "stop":
                    return jobs
                jobs.append(int(job))

        with ThreadPoolExecutor(9) as pool:
            results = pool.map(work, cluster.nodes * 3)
            for batch in range(30):
                cluster.nodes[batch % 3].redis("LPUSH", "jobs", *range(10 * batch, 10 * batch + 10))
            cluster.nodes[0].redis("LPUSH", "jobs", *["stop"] * 9)
            received = list(results)
        assert all(jobs == sorted(jobs) for jobs in received), received
        assert_equal(sorted(job for jobs in received for job in jobs), list(range(300)))


@case
def the_write_ledger_accounts_for_list_writes_during_a_partition():
    with Cluster.of(DEFAULT_AP) as cluster:
        def write(node, line):
            outcome = node.pipeline([line.split(), ("CAPSTAN", "OUTCOME")])[1]
            return outcome[outcome.index("write_id") + 1]

        def ledger(fate):
            return {x for node in cluster.nodes for x in node.json("/api/v1/books").get(fate, [])}

        first, second = cluster.nodes[:2]
        first.redis("RPUSH", "k", "a", "b")
        cluster.wait_converged()
        cluster.partition(first)
        assert_equal([first.redis("LPOP", "k"), second.redis("LPOP", "k")], ["a", "a"])
        loser = write(first, "LSET k 0 early")
        time.sleep(0.002)  # either write can win within one millisecond
        kept = {write(first, "RPUSH k x"), write(second, "LSET k 0 late"),
                write(second, "LPUSH k y")}
        cluster.heal()
        for node in cluster.nodes:
            eventually_equal(lambda: node.redis("LRANGE", "k", 0, -1), ["y", "late", "x"])
        wait_until(lambda: loser in ledger("lost") and kept <= ledger("survived"), "the ledger")
        report = first.cli("conflicts", "k").stdout
        assert "k list element" in report and "early" in report, report


@case([CP_IN_AP])
def order_and_waiters_survive_mode_switches(placement):
    with Cluster.of(placement) as cluster:
        first, key = cluster.nodes[0], placement.prefix + "list"
        expected = ["pivot"]
        first.redis("RPUSH", key, "pivot")
        for node, mode in zip(cluster.nodes, ("ap", "cp", "ap")):
            waiter = block(first, "BLPOP", key + "/empty", 0)
            wait_until(lambda: first.cli("switch-mode", placement.prefix, f"--mode={mode}"))
            cluster.wait_ready()
            head, middle, tail = (f"{node}-{part}" for part in ("head", "middle", "tail"))
            node.pipeline([("LPUSH", key, head), ("LINSERT", key, "BEFORE", "pivot", middle),
                           ("RPUSH", key, tail), ("RPUSH", key + "/empty", mode)])
            expected = [head, *expected, tail]
            expected.insert(expected.index("pivot"), middle)
            assert_equal(waiter.read_response(), [key + "/empty", mode])
            for each in cluster.nodes:
                eventually_equal(lambda: each.redis("LRANGE", key, 0, -1), expected)
        cluster.kill()
        cluster.start()
        eventually_equal(lambda: first.redis("LRANGE", key, 0, -1), expected)


@case([DEFAULT_CP, DEFAULT_AP])
def events_are_those_of_redis(placement):
    with Cluster.of(placement, size=1) as cluster:
        node = cluster.nodes[0]
        listener = node.connect()
        listener.send_command("SUBSCRIBE", "__keyspace@0__:k")
        listener.read_response()
        script = {"RPUSH k a b c d e": "rpush", "LPUSH k z": "lpush", "LSET k 0 y": "lset",
                  "LINSERT k AFTER e f": "linsert", "LPOP k 2": "lpop", "RPOP k": "rpop",
                  "LREM k 0 c": "lrem", "LTRIM k 1 1": "ltrim", "RPOPLPUSH k k": "lpush rpop",
                  "BLPOP k 0": "lpop del", "LPUSH k a": "lpush"}
        node.pipeline(line.split() for line in script)
        expected = " ".join(script.values()).split()
        assert_equal([listener.read_response()[2] for _ in expected], expected)


@case
def a_keyspace_can_allow_only_lists():
    with Cluster.of(DEFAULT_CP, size=1) as cluster:
        node = cluster.nodes[0]
        node.cli("keyspace", "create", "lists/", "--mode=cp", "--types=list")
        node.cli("keyspace", "create", "sets/", "--mode=cp", "--types=set")
        node.restart()
        cluster.wait_ready()
        replies = node.pipeline([("RPUSH", "lists/a", 1), ("SADD", "lists/b", 1),
                                 ("RPUSH", "sets/a", 1), ("RPOPLPUSH", "lists/a", "sets/a")],
                                check=False)
        assert_equal([isinstance(x, Refused) for x in replies], [False, True, True, True])
        assert_equal(node.redis("SCAN", 0, "TYPE", "list"), ["0", ["lists/a"]])


@case([DEFAULT_CP, DEFAULT_AP])
def a_waiter_that_loses_its_permission_gets_no_element(placement):
    with Cluster.of(placement, size=1, auth=True) as cluster:
        node = cluster.nodes[0]
        node.api("user_add", user="worker", password="worker")
        node.api("role_add", role="worker")
        node.api("user_grant", user="worker", role="worker")
        node.api("role_grant", role="worker", access="readwrite", key="queue")
        revoked = block(node, "BLPOP", "queue", 0, login=("worker", "worker"))
        other = block(node, "BLPOP", "queue", 0)
        node.api("user_revoke", user="worker", role="worker")
        assert str(revoked.read_response()).startswith("NOPERM")
        late = node.redis("BLPOP", "queue", 0, login=("worker", "worker"), check=False)
        assert str(late).startswith("NOPERM"), late
        node.redis("RPUSH", "queue", "a")
        assert_equal(other.read_response(), ["queue", "a"])


main()
