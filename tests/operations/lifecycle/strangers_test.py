"""Two clusters with the same names and the same cluster ID share an address, and never mix."""

import contextlib
import re

import old_release
from authority import Authority
from cluster import (MODES, Cluster, assert_equal, case, eventually_equal, free_port,
                     happens_within, main, placements_of, wait_until)

KINDS = ["cp", "ap", "cp_keyspaces", "ap_keyspaces"]
# Both clusters have the same past. `old_stranger` keeps the second one at release 0.4.0.
DIRECTORIES = ["empty", "data", "restored", "no_founding_id", "upgraded", "old_stranger"]
DIALLERS = ["stranger_dials", "member_dials"]
REAL_MEMBERS = ["running", "stopped", "restarting"]
TRANSPORTS = ["plaintext", "tls"]
SAMPLE = [("ap", "empty", "stranger_dials", "restarting", "tls"),
          ("ap", "data", "member_dials", "stopped", "plaintext"),
          ("cp_keyspaces", "restored", "member_dials", "stopped", "plaintext")]
WATCH_SECONDS = 1  # for which the clusters keep dialling each other


def keys_of(cluster, owner):
    return [prefix + owner for prefix in {"", *(x.prefix for x in cluster.placements)}]


def write(node, owner):
    for key in keys_of(node.cluster, owner):
        wait_until(lambda: node.redis("SET", key, "v"), f"a write on {node}")


def count(node, owner):
    return sum(node.redis("EXISTS", key) for key in keys_of(node.cluster, owner))


def list_member(node, name, address):
    node.member_flags = [re.sub(rf"\b{name}=[^,]*", f"{name}={address}", node.member_flags[0])]


def restart_at(node, port):
    node.stop()
    node.port = port
    list_member(node, node.name, node.address)


@contextlib.contextmanager
def two_clusters(kind, directory="data", transport="plaintext"):
    """Yields them running, and each has its own keys. An empty second cluster has not started."""
    mode = kind[:2]
    placements = placements_of(mode) if kind.endswith("keyspaces") else []
    old = old_release.program(old_release.V0_4) if directory in DIRECTORIES[-2:] else None
    with (Cluster(mode, placements, start=False) as first,
          Cluster(mode, placements, start=False) as second):
        founded = [first] if directory == "empty" else [first, second]
        if transport == "tls":
            authority = Authority(first.directory)
            pair = authority.issue("peer", "/CN=peer")
        for node in first.nodes + second.nodes:
            node.program = old or node.program
            if transport == "tls":
                node.flags += [f"--peer-cert-file={pair}", f"--peer-key-file={pair}",
                               f"--peer-trusted-ca-file={authority.file}"]
        if directory == "restored":
            first.bootstrap()
            first.nodes[0].cli("backup", first.directory / "backup")
            for node in first.nodes + second.nodes:
                node.wipe()
                first.run("restore-backup", first.directory / "backup", *node.serve_flags())
        for cluster in founded:
            cluster.start() if directory == "restored" else cluster.bootstrap()
            write(cluster.nodes[0], "first" if cluster is first else "second")
            cluster.wait_converged()
            if directory == "no_founding_id" or old:
                cluster.stop()
                upgrade(cluster, directory, cluster is second)
                cluster.start()
        yield first, second


def upgrade(cluster, directory, is_second):
    for node in cluster.nodes:
        if directory == "no_founding_id":  # as releases 0.1.0 and 0.2.0 left it
            (node.data / "lifecycle").unlink()
        if directory == "old_stranger" and not is_second:
            node.flags += old_release.hold(old_release.V0_4.cluster_version)
        if directory != "old_stranger" or not is_second:
            node.program = cluster.program


def assert_logged(member, stranger, nodes):
    """Each of `nodes` logs one line with the identities and the addresses of both."""
    def has_line(node):
        identity = r"\((empty|[^)]*, directory [0-9a-f]{16})\)"
        return any(all(re.search(f"{x} at {x.peer_address} {identity}", line)
                       for x in (member, stranger)) for line in node.log().splitlines())
    wait_until(lambda: all(map(has_line, nodes)), "both sides to log the refusal")


def assert_intact(cluster, owner, other):
    for node in cluster.running():
        write(node, owner)
        assert_equal(count(node, other), 0)
        assert node.status()["lifecycle"]["state"] not in ("duplicate", "rejected")


@case(KINDS, DIRECTORIES, DIALLERS, REAL_MEMBERS, TRANSPORTS, sample=lambda *x: x in SAMPLE)
def a_shared_address_mixes_nothing(kind, directory, dialler, real, transport):
    with two_clusters(kind, directory, transport) as (first, second):
        (n1, _, n3), (stranger, partner, left_out) = first.nodes, second.nodes
        second.kill()
        if dialler == "stranger_dials":
            for node in (stranger, partner):
                list_member(node, "n3", n3.address)
            if real == "stopped":
                n1.stop()
        else:
            stranger.port = n1.port
            for node in second.nodes if directory == "empty" else [stranger]:
                list_member(node, "n1", stranger.address)
            restart_at(n1, free_port())
            left_out.start(wait=False)
        for node in (partner, stranger):
            node.start()
        if directory != "old_stranger":
            assert_logged(n3, stranger, [n3, stranger])
        if real == "restarting":
            n1.kill()
            happens_within(WATCH_SECONDS, lambda: False)
        if real != "stopped" and not n1.running:
            first.start(n1)

        for key in keys_of(first, "first"):
            with contextlib.suppress(OSError):
                stranger.redis("DEL", key, check=False, timeout=WATCH_SECONDS)
        if directory != "empty" or dialler == "member_dials":
            second.placements = first.placements if directory != "empty" else []
            write(stranger, "second")
        assert not happens_within(WATCH_SECONDS, lambda: count(n3, "second"))
        assert_equal(count(n3, "first"), len(keys_of(first, "first")))
        assert_intact(first, "first", "second")
        if directory != "empty":
            assert_intact(second, "second", "first")
        second.kill()
        first.start()
        first.wait_connected()
        assert_intact(first, "first", "second")


@case(MODES, sample=lambda mode: mode == "cp")
def an_empty_node_with_a_foreign_list_does_not_rejoin(mode):
    """The restored cluster has another ID, so the node would have to ask for it."""
    with two_clusters(mode, "restored") as (first, second):
        (n1, _, n3), stranger = first.nodes, second.nodes[0]
        second.kill()
        n1.stop()
        wait_until(lambda: n3.status()["reachable"] == 2, "n3 to miss n1")
        stranger.wipe()
        stranger.port = n1.port
        for member in (n1, n3):
            list_member(stranger, member.name, member.address)
        stranger.start()
        wait_until(lambda: "are not members of one cluster" in n3.log(), "the refusal")
        assert "rejoining" not in stranger.log()
        assert not happens_within(WATCH_SECONDS, lambda: n3.status()["reachable"] == 3)


@case(MODES, ["data", "restored"], sample=lambda *x: x == ("ap", "data"))
def a_node_that_lists_both_clusters_joins_neither(mode, directory):
    with two_clusters(mode, directory) as (first, second):
        node, listed = second.new_node(), [first.nodes[2].address, second.nodes[0].address]
        node.member_flags = ["--join=" + ",".join(listed)]
        node.start(wait=False)
        assert node.wait_exit() != 0
        assert " and ".join(listed) + " in --join are members of two clusters" in node.log()
        for cluster in (first, second):
            assert node.peer_address not in cluster.nodes[0].cli("members", "--plain").stdout


@case([1, 2], sample=lambda _: False)
def a_rebuilt_node_copies_no_snapshot_of_a_stranger(index):
    """The member ID selects the first source, so one of the two nodes asks the stranger."""
    with two_clusters("ap") as (first, second):
        n1, stranger, rebuilt = first.nodes[0], second.nodes[0], first.nodes[index]
        n1.stop()
        restart_at(stranger, n1.port)
        second.start()
        rebuilt.wipe()
        rebuilt.member_flags = [f"--join={first.running()[0].address}"]
        rebuilt.start()
        wait_until(lambda: "initial snapshot from" in rebuilt.log(since_start=True), "the copy")
        assert f"snapshot from {n1.peer_address}  rows" not in rebuilt.log()
        stranger.kill()
        first.start()
        assert_intact(first, "first", "second")


@case(MODES, sample=lambda _: False)
def a_wrong_address_update_stops_no_single_node(mode):
    """Both clusters began as a single n1, and one of them has grown."""
    with Cluster(mode, size=1) as grown, Cluster(mode, size=1) as single:
        (n1, n2, _), [stranger] = (grown.nodes[0], grown.add(), grown.add()), single.nodes
        wait_until(lambda: "(learner)" not in n1.cli("members").stdout, "the promotions")
        write(n1, "first")
        write(stranger, "second")
        n1.stop()
        wait_until(lambda: n2.cli("members", "update", "n1", stranger.peer_address))
        assert_logged(n2, stranger, [n2, stranger])
        assert not happens_within(WATCH_SECONDS, lambda: not stranger.running)
        assert_intact(grown, "first", "second")
        assert_intact(single, "second", "first")


@case(MODES, sample=lambda _: False)
def correcting_a_copied_address_founds_the_second_cluster(mode):
    with two_clusters(mode, "empty") as (first, second):
        n3, strangers = first.nodes[2], second.nodes[:2]
        for node in strangers:
            list_member(node, "n3", n3.address)
            node.start()
        assert_logged(n3, strangers[0], [n3, strangers[0]])
        second.kill()
        second.use_current_member_list()
        second.start()
        assert_intact(second, "second", "first")
        assert_intact(first, "first", "second")


@case(MODES, ["restored", "no_founding_id", "upgraded"], sample=lambda *_: False)
def members_still_move_and_rebuild(mode, directory):
    with two_clusters(mode, directory) as (cluster, _):
        for moved in (cluster.nodes, cluster.nodes[2:]):
            outdated_list = cluster.nodes[0].member_flags
            cluster.kill()
            for node in moved:
                node.port = free_port()
            cluster.use_current_member_list()
            cluster.start()
            cluster.wait_connected()
        for node in reversed(cluster.nodes):
            cluster.wait_connected()
            wait_until(lambda: all(x.peer_address in y.cli("members", "--plain").stdout
                                   for x in cluster.nodes for y in cluster.nodes), "the moves")
            node.wipe()
            if node is cluster.nodes[0]:
                node.member_flags = outdated_list
            cluster.start()
            eventually_equal(lambda: count(node, "first"), 1)


main(jobs=2)
