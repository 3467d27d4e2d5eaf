"""A CP member starts from an old copy of its data directory, or from a restored backup."""

import signal

from cluster import (CALL_ERRORS, CP_IN_AP, DEFAULT_CP, Cluster, assert_equal, cluster_case,
                     eventually_equal, main, wait_until)


def take_copy(cluster, node):
    node.stop()
    copy = node.copy_data()
    cluster.start(node)
    return copy


@cluster_case([DEFAULT_CP, CP_IN_AP])
def a_copy_used_twice_reuses_no_write_id(cluster, placement):
    node = cluster.others(cluster.leader(placement))[0]
    copy, ids = take_copy(cluster, node), set()
    for run in range(3):
        if run > 0:
            node.restore_data(copy)
            cluster.start(node)
        key = f"{placement.prefix}{run}"
        ids.add(wait_until(lambda: node.api("put", key=key, value="v"))["write_id"])
        eventually_equal(lambda: cluster.others(node)[0].redis("GET", key), "v")
    assert_equal(len(ids), 3)


@cluster_case([DEFAULT_CP, CP_IN_AP])
def a_copy_elects_no_leader_that_lacks_committed_writes(cluster, placement):
    n1, n2, n3 = cluster.nodes
    key = placement.prefix + "k"
    copy = take_copy(cluster, n3)
    cluster.wait_connected()
    wait_until(lambda: n3.redis("SET", key, "old"))
    cluster.wait_converged()
    n2.stop()
    wait_until(lambda: n1.redis("SET", key, "new"))
    cluster.kill()
    n3.restore_data(copy)
    cluster.start(n2, n3, wait=False)
    wait_until(lambda: "rolled_back" in n3.log() or n2.redis("GET", key))
    cluster.start()
    for node in cluster.nodes:
        assert_equal(wait_until(lambda: node.redis("GET", key)), "new")


@cluster_case([DEFAULT_CP, CP_IN_AP], sample=lambda placement: placement == DEFAULT_CP)
def a_restored_majority_serves_without_the_last_member(cluster, placement):
    n1, n2, n3 = cluster.nodes
    key, backup = placement.prefix + "k", cluster.directory / "backup"
    wait_until(lambda: n1.redis("SET", key, "old"))
    n1.cli("backup", backup)
    cluster.kill()
    for node in cluster.nodes:
        node.wipe()
        cluster.run("restore-backup", backup, *node.serve_flags())
    cluster.start(n1, n2, wait=False)
    assert_equal(wait_until(lambda: n2.redis("GET", key)), "old")
    wait_until(lambda: n1.redis("SET", key, "new"))
    n3.start()
    assert_equal(wait_until(lambda: n3.redis("GET", key)), "new")


@cluster_case([DEFAULT_CP, CP_IN_AP], sample=lambda placement: placement == DEFAULT_CP)
def a_second_restore_elects_no_leader_that_lacks_committed_writes(cluster, placement):
    n1, n2, n3 = cluster.nodes
    key, backup = placement.prefix + "k", cluster.directory / "backup"

    def restore(node):
        node.wipe()
        cluster.run("restore-backup", backup, *node.serve_flags())

    wait_until(lambda: n1.redis("SET", key, "old"))
    n1.cli("backup", backup)
    cluster.kill()
    for node in cluster.nodes:
        restore(node)
    cluster.start()
    cluster.wait_converged()
    n2.stop()
    wait_until(lambda: n1.redis("SET", key, "new"))
    cluster.kill()
    restore(n3)
    cluster.start(n2, n3, wait=False)
    wait_until(lambda: "non-voter" in n3.log(since_start=True) or n2.redis("GET", key))
    n1.start()
    for node in (n2, n3, n1):
        assert_equal(wait_until(lambda: node.redis("GET", key)), "new")


@cluster_case(["stop", "kill"], on=DEFAULT_CP)
def the_holder_of_lost_writes_stops_and_keeps_them(cluster, how):
    holder = cluster.leader()
    copied, behind = cluster.others(holder)
    copied.signal(signal.SIGSTOP)
    copy = copied.copy_data()
    behind.kill()
    copied.signal(signal.SIGCONT)
    for number in range(20):
        wait_until(lambda: holder.redis("SET", f"k{number}", "lost"))
    copied.kill()
    getattr(holder, how)()
    copied.restore_data(copy)
    cluster.start(copied, behind)
    wait_until(lambda: behind.redis("SET", "new", "1"))

    def has_stopped():
        try:
            return ["served", holder.redis("GET", "new")]
        except CALL_ERRORS:
            return "holds committed writes that the cluster lacks" in holder.log(since_start=True)

    holder.start(wait=False)
    assert_equal(wait_until(has_stopped), True)
    wait_until(lambda: not holder.running or not holder.ready())
    holder.stop()
    cluster.kill()
    holder.start(wait=False)
    assert_equal(wait_until(has_stopped), True)
    holder.stop()

    with Cluster("cp", size=1, start=False) as recovered:
        node = recovered.nodes[0]
        recovered.run("restore-backup", f"--from-data-dir={holder.data}", *node.serve_flags())
        recovered.start()
        assert_equal(node.redis("GET", "k19"), "lost")


main()
