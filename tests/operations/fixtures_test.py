"""Opens data directories and backups that earlier releases wrote. See make_fixtures.py."""

import json
import re
import tarfile

from cluster import (MODES, NEWEST_VERSION, ROOT_LOGIN, assert_equal, cluster_case,
                     eventually_equal, main)
from make_fixtures import RUN_GENERATIONS, archive_path, backup_name, run_entries
from model import Model
from old_release import RELEASES, V0_1, V0_2


def unpack(release, name, cluster):
    """Gives the nodes their original addresses, and returns the expected state."""
    with tarfile.open(archive_path(release, name)) as archive:
        archive.extractall(cluster.directory)
    manifest = json.loads((cluster.directory / "manifest.json").read_text())
    for node, port in zip(cluster.nodes, manifest["ports"]):
        node.port = port
    cluster.use_current_member_list()
    model = Model()
    vars(model).update(manifest["model"])
    cluster.login = ROOT_LOGIN if "root" in model.users else None
    return model


def check_whole_and_writable(cluster, model):
    cluster.start()
    model.verify(cluster)
    for node in cluster.nodes:
        repairs = re.findall(r".*(?:impaired|damaged|diverge).*", node.log())
        assert not repairs, f"{node} did not accept its files: {repairs}"
        eventually_equal(lambda: node.status().get("cluster_version"), NEWEST_VERSION)
    model.cluster_version = NEWEST_VERSION
    model.write(cluster.nodes[0])
    cluster.checkpoint()
    cluster.crash_and_restart()
    model.verify(cluster)


@cluster_case(MODES, RELEASES, all_placements=True, start=False)
def cluster_opens(cluster, mode, release):
    check_whole_and_writable(cluster, unpack(release, mode, cluster))


@cluster_case(MODES, RELEASES, all_placements=True, start=False)
def each_node_has_its_ap_data_without_peers(cluster, mode, release):
    model = unpack(release, mode, cluster)
    for node in cluster.nodes:
        node.start()
        for placement in cluster.placements:
            if placement.mode == "ap":
                model.verify_placement(node, placement)
        node.kill()


@cluster_case(MODES, RELEASES, ["n1", "n3"], all_placements=True, size=1, start=False,
              sample=lambda _, release, name: (release is V0_1) == (name == "n1"))
def one_directory_restores(cluster, mode, release, name):
    model = unpack(release, mode, cluster)
    node = cluster.nodes[0]
    node.data = cluster.directory / "restored"
    cluster.run("restore-backup", f"--from-data-dir={name}", *node.serve_flags())
    check_whole_and_writable(cluster, model)


@cluster_case(MODES, size=1, start=False)
def name_with_two_types_opens(cluster, mode):
    unpack(V0_1, f"two-types-{mode}", cluster)
    cluster.start()
    node = cluster.nodes[0]
    eventually_equal(lambda: node.status().get("cluster_version"), NEWEST_VERSION)
    for key in ("checkpointed", "logged"):
        replies = node.pipeline([("GET", key), ("ZCARD", key), ("ZRANK", key, "m4321")])
        assert_equal(replies, ["text", 5000, 4321])
        assert_equal(node.pipeline([("DEL", key), ("SADD", key, "new")]), [1, 1])
    cluster.crash_and_restart()
    for key in ("checkpointed", "logged"):
        assert_equal(node.pipeline([("TYPE", key), ("SMEMBERS", key)]), ["set", ["new"]])
    eventually_equal(lambda: node.redis("DBSIZE"), 2)


@cluster_case([V0_2], on="ap", size=1, start=False)
def sorted_run_opens(cluster, release):
    unpack(release, "sorted-run", cluster)
    node = cluster.nodes[0]
    expected = dict(x for generation in RUN_GENERATIONS for x in run_entries(generation).items())
    for _ in ("as stored", "after a checkpoint and a crash"):
        cluster.start()
        reply = node.redis("HGETALL", "hash")
        assert_equal(dict(zip(reply[::2], reply[1::2])), expected)
        assert_equal([x[0] for x in node.redis("HMGET", "hash", "00400", "00401", "00001")],
                     ["1", "2", "3"])
        assert_equal(node.redis("HDEL", "hash", deleted := max(expected)), 1)
        del expected[deleted]
        cluster.checkpoint()
        cluster.kill()


def backup_restores(cluster, mode, release):
    model = unpack(release, backup_name(release, mode), cluster)
    for node in cluster.nodes:
        cluster.run("restore-backup", "backup", *node.serve_flags())
    check_whole_and_writable(cluster, model)


cluster_case(["cp"], RELEASES, all_placements=True, start=False)(backup_restores)
cluster_case(["ap"], [V0_2], all_placements=True, start=False)(backup_restores)

if __name__ == "__main__":
    main()
