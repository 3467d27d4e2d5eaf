"""AP replicas with a wrong clock, an old directory copy or many restarts."""

import time

import old_release
from cluster import (AP_IN_AP, AP_IN_CP, DEFAULT_AP, Cluster, assert_equal, case, cluster_case,
                     eventually_equal, main, options, wait_until)
from wall_clock import WallClock

AP_PLACEMENTS = [DEFAULT_AP, AP_IN_CP, AP_IN_AP]
THREE_HOURS = 3 * 3600


def start_alone(node, placement):
    node.start()
    wait_until(lambda: node.redis("GET", placement.prefix + "probe") is None, f"{node} to serve")


def write_expiring_keys(cluster, p):
    cluster.nodes[0].pipeline([("HSET", p + "h", "a", 1), ("EXPIRE", p + "h", 3600),
                               ("INCRBY", p + "n", 50), ("EXPIRE", p + "n", 3600),
                               ("SET", p + "s", "v")])
    cluster.wait_converged()


def update_expiring_keys(node, p):
    node.pipeline([("HSET", p + "h", "b", 2), ("INCR", p + "n"), ("EXPIRE", p + "s", 3600)])


def check_expiring_keys(cluster, p):
    cluster.wait_converged()
    for node in cluster.nodes:
        assert_equal(node.pipeline([("HGETALL", p + "h"), ("GET", p + "n"), ("GET", p + "s")]),
                     [["a", "1", "b", "2"], "51", "v"])
        assert 3000 < node.redis("TTL", p + "h") <= 3600


def check_later_write_wins(cluster, first, second, key):
    cluster.partition(first)
    first.pipeline([("SET", key, "earlier")] * 5)
    time.sleep(0.1)  # separates the timestamps
    second.redis("SET", key, "later")
    cluster.heal()
    eventually_equal(lambda: first.redis("GET", key), "later")


@cluster_case(AP_PLACEMENTS, sample=lambda placement: placement is not AP_IN_AP)
def wrong_clock_is_outvoted(cluster, placement):
    n1, _, n3 = cluster.nodes
    ahead, behind = placement.prefix + "ahead/", placement.prefix + "behind/"
    write_expiring_keys(cluster, ahead)
    write_expiring_keys(cluster, behind)
    clock = WallClock(n3)
    clock.set_error(THREE_HOURS)
    n3.stop()
    cluster.start(n3)
    update_expiring_keys(n3, ahead)
    check_expiring_keys(cluster, ahead)
    eventually_equal(lambda: n3.metrics()["capstan_clock_alarm"], 1)
    clock.set_error(-THREE_HOURS)
    update_expiring_keys(n3, behind)
    check_expiring_keys(cluster, behind)
    clock.set_error(0)
    eventually_equal(lambda: n3.metrics()["capstan_clock_alarm"], 0)
    check_later_write_wins(cluster, n3, n1, placement.prefix + "k")


@cluster_case(AP_PLACEMENTS, sample=lambda placement: placement is not AP_IN_CP)
def isolated_start_with_a_fast_clock(cluster, placement):
    n1, n2, n3 = cluster.nodes
    key = placement.prefix + "k"
    write_expiring_keys(cluster, placement.prefix)
    cluster.stop()
    WallClock(n3).set_error(THREE_HOURS)
    start_alone(n3, placement)
    update_expiring_keys(n3, placement.prefix)
    n3.redis("SET", key, "earlier")
    cluster.partition(n3)
    for node in n1, n2:
        start_alone(node, placement)
    n1.redis("SET", key, "later")
    cluster.heal()
    check_expiring_keys(cluster, placement.prefix)
    assert_equal(n3.redis("GET", key), "later")
    check_later_write_wins(cluster, n1, n2, key)


@case([DEFAULT_AP, AP_IN_CP], sample=lambda placement: False)
def copy_rejoins_running_old_peers(placement):
    with Cluster.of(placement, program=old_release.program()) as cluster:
        (n1, n2, n3), key = cluster.nodes, placement.prefix + "n"
        n3.redis("INCR", key)
        cluster.wait_converged()
        n3.stop()
        copy = n3.copy_data()
        n3.program = str(options.program)
        for total in range(2, 7):
            n3.restore_data(copy)
            cluster.partition(n1, n2)
            start_alone(n3, placement)
            n3.redis("INCR", key)
            cluster.heal()
            for node in cluster.nodes:
                eventually_equal(lambda: node.redis("GET", key), str(total))


@cluster_case(AP_PLACEMENTS, sample=lambda placement: placement is not AP_IN_AP)
def same_copy_is_restored_twice(cluster, placement):
    n3, p = cluster.nodes[2], placement.prefix
    n3.redis("INCRBY", p + "n", 5)
    cluster.wait_converged()
    n3.stop()
    copy = n3.copy_data()
    ids = set()
    for number in range(3):
        cluster.stop()
        n3.restore_data(copy)
        start_alone(n3, placement)
        n3.redis("INCRBY", p + "n", 10 ** (number + 1))
        ids.add(n3.api("put", key=f"{p}{number}", value="v")["write_id"])
        cluster.start()
        cluster.wait_converged()
    assert_equal(len(ids), 3)
    for node in cluster.nodes:
        assert_equal(node.redis("MGET", *(p + name for name in "n012")), ["1115", *"vvv"])


@cluster_case(on="ap", size=2)
def session_token_does_not_grow(cluster):
    n1, n2 = cluster.nodes
    for _ in range(8):
        n1.kill()
        cluster.start(n1)
        n1.redis("INCR", "n")
    wait_until(lambda: len(n1.redis("CAPSTAN", "TOKEN")) < 80, "a short token")
    n2.redis("CAPSTAN", "AFTER", n1.redis("CAPSTAN", "TOKEN"), 10_000)
    assert_equal(n2.redis("GET", "n"), "8")


main()
