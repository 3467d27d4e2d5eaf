"""Key deadlines are absolute, as in Redis."""

import time

from cluster import (CP_IN_AP, DEFAULT_CP, assert_equal, cluster_case, eventually_equal, main,
                     wait_until)

FAR = 4_000_000_000_123  # Unix time in milliseconds


def write_deadlines(node, prefix):
    """Returns the deadline of each key."""
    node.redis("SET", prefix + "relative", "v", "EX", 1000)
    node.redis("SET", prefix + "absolute", "v", "PXAT", FAR)
    node.redis("SADD", prefix + "set", "m")
    node.redis("PEXPIREAT", prefix + "set", FAR + 1)
    return {prefix + "absolute": FAR, prefix + "set": FAR + 1,
            prefix + "relative": node.redis("PEXPIRETIME", prefix + "relative")}


def check_deadlines(cluster, deadlines):
    for node in cluster.nodes:
        found = wait_until(lambda: {key: node.redis("PEXPIRETIME", key) for key in deadlines})
        assert_equal(found, deadlines)


@cluster_case([DEFAULT_CP, CP_IN_AP])
def downtime_moves_no_deadline(cluster, placement):
    first, short = cluster.nodes[0], placement.prefix + "short"
    deadlines = write_deadlines(first, placement.prefix)
    first.redis("SET", short, "v", "PX", 1500)
    cluster.stop()
    time.sleep(1.5)
    cluster.start()
    check_deadlines(cluster, deadlines)
    eventually_equal(lambda: first.redis("GET", short), None)
    cluster.checkpoint()
    cluster.crash_and_restart()
    check_deadlines(cluster, deadlines)


@cluster_case([CP_IN_AP])
def mode_switch_moves_no_deadline(cluster, placement):
    first = cluster.nodes[0]
    deadlines = write_deadlines(first, placement.prefix)
    for mode in ("ap", "cp"):
        wait_until(lambda: first.cli("switch-mode", placement.prefix, f"--mode={mode}"))
        cluster.wait_ready()
        check_deadlines(cluster, deadlines)


main()
