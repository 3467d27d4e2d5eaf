"""The start of a node: it never founds a cluster beside one that it can reach."""

import signal

from authority import Authority
from cluster import (MODES, Refused, assert_equal, cluster_case, eventually_equal, happens_within,
                     main, wait_until)


def lifecycle(node):
    return node.status()["lifecycle"]


def restore_alone(cluster, node):
    """Recovers from the node's directory, as docs/backup.md describes. All other disks are lost."""
    node.redis("SET", "old", "v")
    cluster.stop()
    survivor = node.copy_data()
    for member in cluster.nodes:
        member.wipe()
    node.member_flags = []
    cluster.run("restore-backup", f"--from-data-dir={survivor}", *node.serve_flags())


def assert_wait_for(holder, nodes):
    for node in nodes:
        wait_until(lambda: f"{holder} belongs to a" in " ".join(lifecycle(node)["unready"]),
                   f"{node} to name {holder}")
        assert "--join" in " ".join(lifecycle(node)["unready"])
    assert not happens_within(1, lambda: any(node.ready() for node in nodes))
    for node in nodes:
        assert isinstance(node.redis("SET", "split", "v", check=False), Refused)


@cluster_case(MODES, ["list", "token", "mode"],
              sample=lambda mode, differs: mode == "ap" or differs == "list")
def empty_nodes_do_not_found_beside_a_recovered_member(cluster, mode, differs):
    n1, n2, n3 = cluster.nodes
    restore_alone(cluster, n1)
    cluster.start(n1)
    for node in (n2, n3):
        node.flags = {"list": [], "token": ["--initial-cluster-token=other"],
                      "mode": ["--mode=" + ("cp" if mode == "ap" else "ap")]}[differs]
        node.start()
    assert_wait_for(n1, [n2, n3])
    n1.stop()
    assert_wait_for(n1, [n2, n3])
    if (mode == "ap") != (differs == "mode"):  # the empty nodes could found by majority
        cluster.stop()
        for node in (n2, n3):
            node.start()
        wait_until(lambda: "waits for n1" in " ".join(lifecycle(n2)["unready"]))
        assert not happens_within(1, n2.ready)
    for node in (n2, n3):
        assert_equal(lifecycle(node)["founding_id"], "")
        node.wipe()
        node.flags, node.member_flags = [], [f"--join={n1}={n1.address}"]
    for node in cluster.nodes:
        cluster.start(node)
        assert_equal(node.redis("GET", "old"), "v")


@cluster_case(on="ap")
def nodes_that_founded_before_the_recovery_stop_writing(cluster):
    n1, n2, n3 = cluster.nodes
    restore_alone(cluster, n1)
    cluster.start(n2, n3)
    n1.start()
    assert_wait_for(n1, [n2, n3])
    n1.wait_ready()


@cluster_case(on="ap", start=False)
def member_that_starts_alone_by_mistake_does_not_stop_the_cluster(cluster):
    n1, n2, n3 = cluster.nodes
    n3.member_flags = []
    cluster.start(n3)
    n3.stop()
    cluster.start(n1, n2)
    n3.start()
    wait_until(lambda: "peer_mismatch" in n1.log(), "n3 to refuse n1")
    assert not happens_within(1, lambda: lifecycle(n1)["state"] == "rejected")
    assert_equal(n1.redis("SET", "k", "v"), "OK")


@cluster_case(MODES, ["peer", "short_list", "existing"],
              sample=lambda mode, flags: (mode, flags) == ("cp", "peer"))
def empty_initial_member_rejoins_with_other_flags(cluster, mode, flags):
    n1, n2, n3 = cluster.nodes
    n1.redis("SET", "old", "v")
    peers = ",".join(f"{node}=http://{node.peer_address}" for node in cluster.nodes)
    n3.wipe()
    n3.member_flags = {
        "peer": [f"--join={n2.address}"],
        "short_list": [f"--join=n2={n2.address},n3={n3.address}"],
        "existing": [f"--initial-cluster={peers}", "--initial-cluster-state=existing"]}[flags]
    cluster.start(n3)
    for node in (n1, n3):
        node.stop()
    cluster.start(n3)
    wait_until(lambda: n3.redis("SET", "new", "v"), "a write that needs the vote of n3")
    assert_equal(n3.redis("GET", "old"), "v")


@cluster_case(MODES, size=1)
def wiped_first_member_of_a_restored_cluster_stops(cluster, mode):
    [n1] = cluster.nodes
    first = lifecycle(n1)["founding_id"]
    restore_alone(cluster, n1)
    cluster.start()
    others = [cluster.add(), cluster.add()]
    wait_until(lambda: "(learner)" not in n1.cli("members").stdout, "the promotions")
    [restored] = {lifecycle(node)["founding_id"] for node in cluster.nodes}
    assert restored not in ("", first), restored
    cluster.wait_converged()
    n1.wipe()
    for node in others:
        node.signal(signal.SIGSTOP)
    n1.start()
    n1.wait_ready()
    for node in others:
        node.signal(signal.SIGCONT)
    assert_equal(n1.wait_exit(), 2)
    assert "runs a cluster of its own" in n1.log(since_start=True)
    n1.wipe()
    n1.member_flags = [f"--join={others[0]}={others[0].address}"]
    cluster.start()
    eventually_equal(lambda: n1.redis("GET", "old"), "v")


@cluster_case(MODES, size=1, start=False)
def join_trusts_the_peer_authority(cluster, mode):
    authority = Authority(cluster.directory)
    pair = authority.issue("node", "/CN=node")
    flags = [f"--{port}{part}-file={pair}" for port in ("", "peer-") for part in ("cert", "key")]
    n1, n2 = cluster.nodes[0], cluster.new_node()
    n2.member_flags = [f"--join={n1.address}"]
    for node in (n1, n2):
        node.flags += [*flags, f"--peer-trusted-ca-file={authority.file}"]
        node.start(wait=False)
        wait_until(lambda: node.check_running() and authority.curl(node, "/readyz").endswith("200"),
                   f"{node} to be ready")
    assert n2.peer_address in authority.curl(n1, "/api/v1/members")


main(jobs=2)
