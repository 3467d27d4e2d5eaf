"""Float counters and sums beyond 64 bits on real AP clusters."""

import json
from concurrent.futures import ThreadPoolExecutor

from cluster import (AP_IN_CP, DEFAULT_AP, Cluster, assert_equal, cluster_case, eventually_equal,
                     main, wait_until)

LARGE = 9 * 10**18


def increment(node, prefix, by, times=1):
    node.pipeline([("INCRBYFLOAT", prefix + "string", by),
                   ("HINCRBYFLOAT", prefix + "hash", "f", by),
                   ("ZINCRBY", prefix + "zset", by, "m")] * times)


def expect_sums(cluster, prefix, expected):
    reads = [("GET", prefix + "string"), ("HGET", prefix + "hash", "f"),
             ("ZSCORE", prefix + "zset", "m")]
    for node in cluster.nodes:
        eventually_equal(lambda: node.pipeline(reads), [expected] * 3)


@cluster_case(on=DEFAULT_AP)
def concurrent_fractions_add_up_and_survive_a_crash_and_a_restore(cluster):
    with ThreadPoolExecutor() as pool:
        list(pool.map(lambda node: increment(node, "", 0.5, times=500), cluster.nodes))
    expect_sums(cluster, "", "750")
    first, second = cluster.nodes[:2]
    cluster.partition(first)
    increment(first, "", 0.125)
    increment(second, "", 0.25)
    cluster.heal()
    cluster.crash_and_restart()
    expect_sums(cluster, "", "750.375")

    file = cluster.directory / "backup"
    first.cli("backup", file)
    cluster.kill()
    with Cluster("ap", size=1, start=False) as restored:
        restored.use_current_member_list()
        restored.run("restore-backup", file, *restored.nodes[0].serve_flags())
        restored.start()
        increment(restored.nodes[0], "", 0.5)
        expect_sums(restored, "", "750.875")


@cluster_case(on=AP_IN_CP)
def sums_stay_exact_through_mode_switches_and_orphans(cluster):
    prefix, (first, second, third) = AP_IN_CP.prefix, cluster.nodes
    increment(third, prefix, 0.5)
    cluster.wait_converged()
    cluster.partition(third)
    for node in cluster.nodes:
        increment(node, prefix, 0.25)
    for node in first, third:
        node.redis("INCRBY", prefix + "large", LARGE)
    wait_until(lambda: first.cli("switch-mode", prefix, "--mode=cp", f"--without={third}"))
    increment(second, prefix, 1)
    cluster.heal()

    def orphans():
        listed = json.loads(first.cli("keyspace", "orphans", prefix, "--json").stdout)
        return sorted(str(x.get("added_decimal") or x["added"]) for x in listed.get("orphans", []))

    eventually_equal(orphans, ["0.25"] * 3 + [str(LARGE)])
    first.cli("keyspace", "merge-orphans", prefix)
    expect_sums(cluster, prefix, "2.25")
    assert_equal(first.redis("GET", prefix + "large"), str(2 * LARGE))

    wait_until(lambda: first.cli("switch-mode", prefix, "--mode=ap"))
    cluster.wait_ready()
    for node in cluster.nodes:
        increment(node, prefix, 0.125)
    expect_sums(cluster, prefix, "2.625")


@cluster_case(on=DEFAULT_AP)
def conflicts_lists_a_lost_addition_and_no_concurrent_deletes(cluster):
    first, second = cluster.nodes[:2]
    first.pipeline([("RPUSH", "queue", "job"), ("SET", "string", "x")])
    cluster.wait_converged()
    cluster.partition(first)
    for node, command in (first, "RW.ADD"), (second, "RW.REM"):
        node.pipeline([("LPOP", "queue"), ("DEL", "string"), (command, "guests", "bob")])
    cluster.heal()
    wait_until(lambda: first.cli("conflicts", "guests").stdout, "the lost addition")
    report = first.cli("conflicts")
    assert report.stdout.startswith("guests set element  bob  lost to  (deleted)  "), report
    assert report.stdout.count("lost to") == 1 and "restore" not in report.stderr, report
    refusal = first.cli("restore", report.stdout.split()[-1], check=False)
    assert refusal.returncode == 2 and "RW.ADD" in refusal.stderr, refusal


main()
