"""`capstan conflicts` lists the same writes after every change to the cluster."""

import json
import time

from cluster import (AP_IN_AP, AP_IN_CP, DEFAULT_AP, Cluster, assert_equal, cluster_case,
                     eventually_equal, main, wait_until)


def listed(node, *flags):
    done = node.cli("conflicts", "--json", *flags)
    return sorted((one["key"], one["loser_value"], one["loser_id"])
                  for one in json.loads(done.stdout)["conflicts"])


def lose_writes(cluster, prefix, count, value="lost"):
    """Lets `count` writes of the last node lose."""
    first, last = cluster.nodes[0], cluster.nodes[-1]
    cluster.wait_ready()
    cluster.wait_converged()
    cluster.partition(last)
    cluster.wait_ready(*cluster.others(last))
    for node, text in (last, value), (first, "won"):
        node.pipeline([("SET", f"{prefix}{i}", text, "EX", 9000) for i in range(count)])
        time.sleep(0.002)  # either write can win within one millisecond
    cluster.heal()
    cluster.wait_converged()


def switch(node, placement, mode, *flags):
    name = placement.prefix if placement.is_keyspace else "--default"
    wait_until(lambda: node.cli("switch-mode", name, f"--mode={mode}", *flags))


@cluster_case([DEFAULT_AP, AP_IN_CP, AP_IN_AP], ["removal", "switch"], [1500, 50_000], auth=True,
              sample=lambda *case: case in [(DEFAULT_AP, "removal", 1500),
                                            (AP_IN_CP, "switch", 1500)])
def the_list_survives_and_is_in_a_backup(cluster, placement, change, count):
    n1, n2, n3 = cluster.nodes
    lose_writes(cluster, placement.prefix, count)
    before = listed(n1)
    assert_equal(len(before), count)
    if change == "removal":
        n1.cli("members", "remove", "n3", "--confirm=n3", "--timeout=60s")
        n3.wait_exit()
    else:
        switch(n1, placement, "cp")
    assert listed(n2, "--timeout=60s") == before
    key, value, write = before[-1]
    n1.cli("restore", write)
    assert n1.redis("GET", key) == value and 8000 < n1.redis("TTL", key) <= 9000

    backup = cluster.directory / "backup"
    wait_until(lambda: "incomplete" not in n1.cli("backup", backup).stderr)
    with Cluster(cluster.mode, size=1, start=False) as restored:
        node, = restored.nodes
        restored.run("restore-backup", backup, *node.serve_flags())
        restored.login = cluster.login
        restored.start()
        assert [one[:2] for one in listed(node)] == [one[:2] for one in before]


@cluster_case(on=AP_IN_CP)
def a_command_lists_each_element_that_it_has_lost(cluster):
    n1, n2, n3 = cluster.nodes
    cluster.partition(n3)
    for node, values in (n3, "xyz"), (n1, "123"):
        node.redis("HSET", "a/h", "f", values[0], "g", values[1], "h", values[2])
        time.sleep(0.002)  # either write can win within one millisecond
    cluster.heal()
    cluster.wait_converged()
    before = listed(n2)
    assert_equal([value for _, value, _ in before], ["x", "y", "z"])
    assert_equal(n2.cli("explain", "a/h").stdout.count("overwritten by"), 3)
    switch(n1, AP_IN_CP, "cp")
    assert_equal(listed(n2), before)
    advice = n2.cli("restore", before[0][2], check=False).stderr
    assert_equal(advice.count("use HSET"), 3)


@cluster_case([AP_IN_CP, AP_IN_AP], sample=lambda placement: placement is AP_IN_CP)
def each_period_in_ap_mode_keeps_its_ids(cluster, placement):
    n1 = cluster.nodes[0]
    values = ["first", "second", "x" * 1_400_000]
    for value in values:
        lose_writes(cluster, "a/", 1, value)
        switch(n1, placement, "cp")
        switch(n1, placement, "ap")
    entries = listed(n1, "--keyspace=a/")
    assert [value for _, value, _ in entries] == values
    for key, value, write in entries:
        n1.cli("restore", write)
        assert n1.redis("GET", key) == value


@cluster_case([AP_IN_CP, AP_IN_AP], sample=lambda placement: placement is AP_IN_AP)
def orphans_are_listed_until_they_are_merged(cluster, placement):
    n1, _, n3 = cluster.nodes
    lose_writes(cluster, "a/lost", 1)
    cluster.partition(n3)
    n3.pipeline([("SET", f"a/{i}", "v" * 1000) for i in range(2500)] + [("INCRBY", "a/n", 5)])
    switch(n1, placement, "cp", "--without=n3")
    cluster.heal()
    eventually_equal(lambda: len(listed(n1)), 2502)
    (_, amount, write), = listed(n1, "a/n")
    done = n1.cli("restore", write, check=False)
    assert amount == "5" and done.returncode == 2 and "merge-orphans a/" in done.stderr, done
    n1.cli("keyspace", "merge-orphans", "a/")
    eventually_equal(lambda: [key for key, _, _ in listed(n1)], ["a/lost0"])


main()
