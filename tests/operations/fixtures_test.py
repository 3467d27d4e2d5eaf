"""Opens data directories and a backup that release 0.1.0 wrote. See make_fixtures.py."""

import json
import re
import tarfile

from cluster import MODES, ROOT_LOGIN, assert_equal, cluster_case, eventually_equal, main
from make_fixtures import FIXTURES
from model import Model


def unpack(name, cluster):
    """Gives the nodes their original addresses, and returns the expected state."""
    with tarfile.open(FIXTURES / f"{name}.tar.xz") as archive:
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
        eventually_equal(lambda: node.status().get("cluster_version"), 2, "cluster version 2")
    model.cluster_version = 2
    model.write(cluster.nodes[0])
    cluster.checkpoint()
    cluster.crash_and_restart()
    model.verify(cluster)


@cluster_case(MODES, all_placements=True, start=False)
def cluster_opens(cluster, mode):
    check_whole_and_writable(cluster, unpack(mode, cluster))


@cluster_case(MODES, all_placements=True, start=False)
def each_node_has_its_ap_data_without_peers(cluster, mode):
    model = unpack(mode, cluster)
    for node in cluster.nodes:
        node.start()
        for placement in cluster.placements:
            if placement.mode == "ap":
                model.verify_placement(node, placement)
        node.kill()


@cluster_case(MODES, ["n1", "n3"], all_placements=True, size=1, start=False)
def one_directory_restores(cluster, mode, name):
    model = unpack(mode, cluster)
    node = cluster.nodes[0]
    node.data = cluster.directory / "restored"
    cluster.run("restore-backup", f"--from-data-dir={name}", *node.serve_flags())
    check_whole_and_writable(cluster, model)


@cluster_case(MODES, size=1, start=False)
def name_with_two_types_opens(cluster, mode):
    unpack(f"two-types-{mode}", cluster)
    cluster.start()
    node = cluster.nodes[0]
    eventually_equal(lambda: node.status().get("cluster_version"), 2, "cluster version 2")
    for key in ("checkpointed", "logged"):
        replies = node.pipeline([("GET", key), ("ZCARD", key), ("ZRANK", key, "m4321")])
        assert_equal(replies, ["text", 5000, 4321])
        assert_equal(node.pipeline([("DEL", key), ("SADD", key, "new")]), [1, 1])
    cluster.crash_and_restart()
    for key in ("checkpointed", "logged"):
        assert_equal(node.pipeline([("TYPE", key), ("SMEMBERS", key)]), ["set", ["new"]])
    eventually_equal(lambda: node.redis("DBSIZE"), 2)


@cluster_case(on="cp", all_placements=True, start=False)
def backup_restores(cluster):
    model = unpack("backup", cluster)
    for node in cluster.nodes:
        cluster.run("restore-backup", "backup", *node.serve_flags())
    check_whole_and_writable(cluster, model)


if __name__ == "__main__":
    main()
