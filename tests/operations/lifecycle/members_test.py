"""Member removal, rejected nodes, address changes and bootstrap flags."""

import itertools
import shutil
import threading
from concurrent.futures import ThreadPoolExecutor

from cluster import (AP_IN_AP, AP_IN_CP, CALL_ERRORS, CP_IN_AP, MODES, Cluster, Refused,
                     assert_equal, case, cluster_case, eventually_equal, free_port, main,
                     wait_until)

AP_KEYSPACES = [AP_IN_CP, AP_IN_AP]


def remove(member, at, *flags, check=True):
    return at.cli("members", "remove", member.name, f"--confirm={member}", *flags, check=check)


def listed(node):
    """Maps member names to peer addresses."""
    lines = node.cli("members", "--plain").stdout.splitlines()
    return dict(line.split("\t")[:2] for line in lines)


def assert_stored(nodes, keys):
    for node in nodes:
        eventually_equal(lambda: sum(node.pipeline(("EXISTS", key) for key in keys)), len(keys))


def assert_replicates(cluster, tag):
    """Every node's writes reach all nodes, and all nodes list the current addresses."""
    keys = []
    for node, placement in itertools.product(cluster.nodes, cluster.placements):
        keys.append(f"{placement.prefix}{tag}/{node}")
        wait_until(lambda: node.redis("SET", keys[-1], "v"), f"a write at {node}")
    assert_stored(cluster.nodes, keys)
    for node in cluster.nodes:
        eventually_equal(lambda: listed(node), {x.name: x.peer_address for x in cluster.nodes})
    return keys


def assert_rejected(node, why):
    wait_until(lambda: why in " ".join(node.status()["errors"]) and not node.ready(),
               f"{node} to be unready because of {why!r}")
    for prefix in ["", *(placement.prefix for placement in node.cluster.placements)]:
        reply = node.redis("SET", prefix + "rejected", "v", check=False)
        assert isinstance(reply, Refused) and why in str(reply), f"{prefix}: {reply}"


def assert_exits_as_removed(node):
    assert_equal(node.wait_exit(), 0)
    assert "was removed from the cluster" in node.log(since_start=True)
    assert any(node.data.glob("wal/*.wal")), "the data directory is kept"


@cluster_case(AP_KEYSPACES, ["at_peer", "at_itself"],
              sample=lambda placement, at: (placement.cluster_mode == "cp") == (at == "at_peer"))
def removal_after_a_partition_keeps_all_writes(cluster, placement, where):
    n1, n2, n3 = cluster.nodes
    cluster.partition(n3)
    keys = [f"{placement.prefix}{i}" for i in range(2000)]
    n3.pipeline(("SET", key, "v" * 10_000) for key in keys)
    wait_until(lambda: n1.status()["reachable"] == 2, "n1 to notice the partition")
    cluster.heal()
    done = wait_until(lambda: remove(n3, n1 if where == "at_peer" else n3), "the removal")
    n3.wipe()
    assert_stored([n1, n2], keys)
    assert "lost" not in done.stdout, done.stdout


@cluster_case(AP_KEYSPACES)
def unfinished_handover_is_no_success_and_resumes_after_a_crash(cluster, placement):
    n1, n2, n3 = cluster.nodes
    n3.lab("loss", to=["n1", "n2"], loss_percent=100, above_bytes=50_000)
    key = placement.prefix + "large"
    n3.redis("SET", key, "v" * 100_000)
    done = remove(n3, n3, "--timeout=2s", check=False)
    assert done.returncode != 0, done.stdout
    wait_until(lambda: "is leaving" in str(n3.redis("SET", key + "2", "v", check=False)))
    n3.kill()
    n3.start()
    wait_until(lambda: "n3" not in listed(n1), "the handover")
    n3.wipe()
    assert_stored([n1, n2], [key])


@case(AP_KEYSPACES)
def removal_during_writes_and_mode_switches_keeps_all_writes(placement):
    with Cluster.of(placement) as cluster, ThreadPoolExecutor() as pool:
        n1, n2, n3 = cluster.nodes
        keys, switches, done = [], [], threading.Event()

        def write(node):
            for i in itertools.takewhile(lambda _: not done.is_set(), itertools.count()):
                batch = [f"{prefix}{node}/{i}" for prefix in ("", placement.prefix)]
                try:
                    replies = node.pipeline([("SET", key, "v") for key in batch], check=False)
                except CALL_ERRORS:
                    return assert_exits_as_removed(node)
                keys.extend(key for key, reply in zip(batch, replies) if reply == "OK")
                done.wait(0.002)

        def switch():
            for mode in itertools.takewhile(lambda _: not done.is_set(), itertools.cycle(MODES)):
                switches.append(
                    n1.cli("switch-mode", placement.prefix, f"--mode={mode}", check=False))

        tasks = [pool.submit(write, n2), pool.submit(write, n3), pool.submit(switch)]
        try:
            wait_until(lambda: len(switches) >= 2 and len(keys) > 100, "the load")
            for node in (n3, n2):
                wait_until(lambda: node.name not in listed(n1) or remove(node, n1), "the removal")
        finally:
            done.set()
        for task in tasks:
            task.result()
        assert_stored([n1], keys)


@cluster_case(MODES, all_placements=True)
def node_removed_while_down_exits(cluster, mode):
    n1, _, n3 = cluster.nodes
    n3.stop()
    cluster.wait_ready()
    done = remove(n3, n1)
    cluster.nodes.remove(n3)
    n3.start(wait=False)
    assert_exits_as_removed(n3)
    assert "unreplicated writes" in done.stdout, done.stdout
    assert "unreplicated writes" in " ".join(n1.status()["warnings"])  # for users of etcdctl
    assert_replicates(cluster, "after")
    cluster.stop()
    n3.start(wait=False)
    assert_exits_as_removed(n3)


@cluster_case(MODES, all_placements=True, sample=lambda mode: mode == "ap")
def current_list_works_after_a_replacement(cluster, mode):
    n1, n2, n3 = cluster.nodes
    keys = assert_replicates(cluster, "before")
    n4 = cluster.add()
    wait_until(lambda: "(learner)" not in n1.cli("members").stdout, "the promotion")
    cluster.remove(n3)
    n3.kill()
    cluster.use_current_member_list()
    n1.kill()
    cluster.start()
    for node in (n2, n4):
        node.wipe()
        cluster.start()
        assert_stored([node], keys)
        assert_replicates(cluster, f"wiped-{node}")


@cluster_case(["old_copy", "deleted_store"], on="ap")
def founder_of_the_keyspace_log_does_not_bootstrap_it_again(cluster, loss):
    n1, n2, _ = cluster.nodes
    n1.stop()
    copy = n1.copy_data()
    cluster.start()
    cluster.wait_connected()
    n1.cli("keyspace", "create", CP_IN_AP.prefix, "--mode=cp")
    cluster.placements.append(CP_IN_AP)
    cluster.wait_ready()
    keys = assert_replicates(cluster, "before")
    n1.stop()
    if loss == "old_copy":
        n1.restore_data(copy)
    else:
        shutil.rmtree(n1.store(CP_IN_AP))
    cluster.start()
    assert "cluster bootstrapped" not in n1.log(since_start=True)
    assert_stored([n1, n2], keys + assert_replicates(cluster, "after"))


@cluster_case(MODES, size=1)
def wiped_first_member_of_a_grown_cluster_rejoins(cluster, mode):
    n1, n2, _ = cluster.nodes[0], cluster.add(), cluster.add()
    wait_until(lambda: "(learner)" not in n1.cli("members").stdout, "the promotions")
    n1.redis("INCRBY", "n", 5)
    cluster.wait_converged()
    n1.wipe()
    n1.start()
    assert "rejoining" in n1.log(since_start=True)
    assert_equal(wait_until(lambda: n1.redis("INCRBY", "n", 1000)), 1005)
    eventually_equal(lambda: n2.redis("GET", "n"), "1005")


@cluster_case(on="ap")
def empty_nodes_beside_a_restored_member_refuse_writes(cluster):
    n1, n2, n3 = cluster.nodes
    backup = cluster.directory / "backup"
    n1.cli("backup", backup)
    for node in cluster.nodes:
        node.wipe()
    cluster.run("restore-backup", backup, *n1.serve_flags())
    cluster.start(n2, n3)
    cluster.wait_connected()
    n1.start()
    for node in (n2, n3):
        assert_rejected(node, "n1 belongs to a restored cluster")
    wait_until(lambda: n1.redis("SET", "k", "v"), "a write at n1")


@cluster_case(["token", "list"], on="ap", size=2)
def misconfigured_node_stops_only_itself(cluster, mistake):
    n1, n2 = cluster.nodes
    assert_replicates(cluster, "before")
    n1.stop()
    n2.wipe()
    n2.flags.append("--initial-cluster-token=other" if mistake == "token" else
                    f"{n2.member_flags[0]},n9={cluster.new_node().address}")
    n2.start()
    assert_equal(n2.redis("SET", "alone", "v"), "OK")
    n1.start()
    assert_rejected(n2, "rejected by its peers")
    wait_until(lambda: "peer_mismatch" in n1.log(since_start=True), "n1 to notice")
    assert_equal(n1.redis("SET", "k", "v"), "OK")
    n1.wait_ready()
    assert_equal(n2.redis("GET", "alone"), "v")


@cluster_case(MODES, all_placements=True, sample=lambda mode: mode == "cp")
def one_address_changes(cluster, mode):
    n1, n2, n3 = cluster.nodes
    cluster.move(n1)
    assert_replicates(cluster, "updated")
    for node in (n2, n3):
        node.stop()
        node.port = free_port()
        cluster.use_current_member_list(n2)  # n3 keeps its first list
        cluster.start()
        assert_replicates(cluster, f"moved-{node}")
    cluster.crash_and_restart()
    assert_replicates(cluster, "restarted")


@cluster_case(MODES, all_placements=True, sample=lambda mode: mode == "ap")
def all_addresses_change(cluster, mode):
    keys = assert_replicates(cluster, "first")
    for step in ("before_checkpoint", "after_checkpoint", "rotated"):
        if step == "after_checkpoint":
            cluster.checkpoint()
        cluster.kill()
        ports = [node.port if step == "rotated" else free_port() for node in cluster.nodes]
        for node, port in zip(cluster.nodes, ports[1:] + ports[:1]):
            node.port = port
        cluster.use_current_member_list()
        cluster.start()
        keys += assert_replicates(cluster, step)
    assert_stored(cluster.nodes, keys)


@cluster_case(MODES, all_placements=True, flags=["--initial-cluster-token=first"])
def bootstrap_flags_are_ignored_once_there_is_data(cluster, mode):
    def use_etcd_flags(node, *flags):
        common = [flag for flag in type(node).serve_flags(node)
                  if not flag.startswith(("--listen", "--join", "--initial"))]
        node.serve_flags = lambda: [*common, f"--listen-client-urls=http://{node.address}",
                                    f"--listen-peer-urls=http://{node.peer_address}", *flags]

    n1, n2, n3 = cluster.nodes
    keys = assert_replicates(cluster, "before")
    cluster.kill()
    use_etcd_flags(n1, f"--initial-cluster=n1=http://{n1.peer_address}")
    use_etcd_flags(n2, "--initial-cluster-state=existing")
    use_etcd_flags(n3, "--initial-cluster-token=second",
                   f"--initial-cluster=other=http://{n1.peer_address}")
    cluster.start()
    assert_stored(cluster.nodes, keys + assert_replicates(cluster, "after"))
    for node in cluster.nodes:
        assert "bootstrap_ignored" in node.log(since_start=True)


@case
def members_that_force_each_other_out_keep_one_side():
    with Cluster("ap", size=2) as cluster, ThreadPoolExecutor() as pool:
        n1, n2 = cluster.nodes
        assert_replicates(cluster, "before")
        cluster.partition(n2)
        wait_until(lambda: n1.status()["reachable"] == n2.status()["reachable"] == 1)
        list(pool.map(lambda pair: remove(*pair, "--force"), [(n1, n2), (n2, n1)]))
        cluster.heal()
        [loser] = wait_until(lambda: [node for node in cluster.nodes if not node.running])
        assert_exits_as_removed(loser)
        assert_equal(cluster.others(loser)[0].redis("SET", "k", "v"), "OK")


main(jobs=2)
