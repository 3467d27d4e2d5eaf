"""Reads on an AP node while it catches up with a large partition."""

import contextlib
import time

from cluster import (AP_IN_AP, AP_IN_CP, DEADLINE, DEFAULT_AP, assert_equal, cluster_case,
                     eventually_equal, main, wait_until)

ACCOUNTS, JOBS, FILLER_KEYS = 100, 50, 12_000


def set_accounts(node, p, value):
    node.pipeline([("MULTI",), *(("SET", f"{p}account{i}", value) for i in range(ACCOUNTS)),
                   ("EXEC",)])


def accounts(node, p):
    """The value of all accounts."""
    values = set(node.redis("MGET", *(f"{p}account{i}" for i in range(ACCOUNTS))))
    assert len(values) == 1, f"{node} shows a part of a transaction: {values}"
    return values.pop()


def write_during_partition(cluster, p):
    n1 = cluster.nodes[0]
    set_accounts(n1, p, "old")
    cluster.wait_converged()
    cluster.partition(n1)
    set_accounts(n1, p, "new")
    n1.pipeline(("RPUSH", p + "jobs", job) for job in range(JOBS))
    n1.pipeline(("SET", f"{p}filler{i}", "f" * 1000) for i in range(FILLER_KEYS))


def heal_partly(cluster, placement, node):
    before = node.status(placement)["sync_bytes_in"]
    cluster.heal()
    deadline = time.monotonic() + DEADLINE
    while node.status(placement)["sync_bytes_in"] - before < 4_000_000:
        assert time.monotonic() < deadline, f"{node} does not sync"


@cluster_case([DEFAULT_AP, AP_IN_CP, AP_IN_AP], sample=lambda placement: placement is DEFAULT_AP)
def transactions_and_queues_stay_whole(cluster, placement):
    p = placement.prefix
    _, n2, n3 = cluster.nodes
    write_during_partition(cluster, p)
    cluster.heal()
    with contextlib.ExitStack() as stack:
        worker = n3.connect()
        stack.callback(worker.disconnect)
        worker.send_command("BLPOP", p + "jobs", 60)
        while accounts(n2, p) == "old" and not worker.can_read():
            pass
        assert_equal(worker.read_response(), [p + "jobs", "0"])
    assert_equal(accounts(n3, p), "new")
    assert_equal(n3.redis("LLEN", p + "jobs"), JOBS - 1)
    eventually_equal(lambda: accounts(n2, p), "new")
    cluster.wait_converged()


@cluster_case([DEFAULT_AP, AP_IN_CP, AP_IN_AP], sample=lambda placement: placement is AP_IN_CP)
def crash_in_the_middle_shows_one_state(cluster, placement):
    p = placement.prefix
    n1, n2, n3 = cluster.nodes
    write_during_partition(cluster, p)
    n3.stop()
    heal_partly(cluster, placement, n2)
    n2.kill()
    n1.stop()
    n2.start()
    shown = wait_until(lambda: n2.redis("GET", p + "account0"), f"{n2} to serve")
    assert_equal(accounts(n2, p), shown)
    assert_equal(n2.redis("LLEN", p + "jobs"), JOBS if shown == "new" else 0)
    cluster.start(n1, n3)
    eventually_equal(lambda: accounts(n2, p), "new")
    cluster.wait_converged()


@cluster_case([DEFAULT_AP, AP_IN_CP, AP_IN_AP], sample=lambda placement: placement is DEFAULT_AP)
def backup_during_an_interrupted_heal_is_whole(cluster, placement):
    p = placement.prefix
    n1, n2, n3 = cluster.nodes
    write_during_partition(cluster, p)
    n3.stop()
    heal_partly(cluster, placement, n2)
    n1.kill()
    path = n2.data.with_name("midway.backup")
    n2.cli("backup", path)
    cluster.run("backup", "--verify", path)


main()
