"""Writes tests/fixtures/RELEASE/ for fixtures_test.py. PROGRAM must be listed in old_release.py.

Each archive holds a data directory per node, or a backup, and the expected state in manifest.json.
Every store has a checkpoint and later WAL records. n1 shut down gracefully; n2 and n3 were killed.
"""

import json
import subprocess

from cluster import (AP_IN_CP, MODES, Cluster, Skip, case, cluster_case, eventually_equal, main,
                     placements_of)
from model import Model
from old_release import ROOT, V0_1, release_of

# The hash fields that each generation writes. A page holds two fields, so generation 2 touches more
# than the 8 MiB of the tree that a checkpoint may rewrite.
RUN_GENERATIONS = {1: range(5000), 2: range(1, 5000, 2), 3: range(30)}


def archive_path(release, name):
    return ROOT / "tests" / "fixtures" / release.name / f"{name}.tar.xz"


def backup_name(release, mode):
    return "backup" if release == V0_1 else f"backup-{mode}"


def run_entries(generation):
    return {f"{number:05}": str(generation).ljust(1380, ".")
            for number in RUN_GENERATIONS[generation]}


def running_release(cluster):
    release = release_of(cluster.nodes[0])
    assert release, "PROGRAM is not a release that old_release.py lists"
    for node in cluster.nodes:
        eventually_equal(lambda: node.status().get("cluster_version", 1), release.cluster_version)
    return release


def populated(cluster, release):
    model = Model(release.cluster_version)
    model.populate(cluster)
    return model


def pack(release, name, cluster, model, files):
    manifest = {"ports": [node.port for node in cluster.nodes], "model": vars(model)}
    (cluster.directory / "manifest.json").write_text(json.dumps(manifest))
    path = archive_path(release, name)
    path.parent.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "--create", "--sparse", "--hole-detection=raw", "--sort=name",
                    "--numeric-owner", "--owner=0", "--group=0", "--use-compress-program=xz -9e",
                    f"--file={path}", "manifest.json", *files], cwd=cluster.directory, check=True)


def directories(cluster, mode):
    release = running_release(cluster)
    # A CP node of 0.1.0 accepts no login without peers, so its backup covers CP authentication.
    if mode == "ap" or release != V0_1:
        cluster.enable_auth()
    model = populated(cluster, release)
    cluster.checkpoint()
    model.write(cluster.nodes[1])
    model.verify(cluster)
    # A leadership transfer would make 0.1.0 delete the TTLs of CP keyspaces.
    cluster.nodes[1].kill()
    cluster.nodes[2].kill()
    cluster.stop()
    pack(release, mode, cluster, model, [node.name for node in cluster.nodes])


def backup(mode):
    with Cluster(mode, placements_of(mode), auth=True) as cluster:
        release = running_release(cluster)
        if release == V0_1 and mode == "ap":
            raise Skip("0.1.0 cannot back up an AP cluster")
        model = populated(cluster, release)
        cluster.nodes[0].cli("backup", "backup")
        if release == V0_1:  # it omits the keys of AP keyspaces from a backup
            model.keys = {key: entry for key, entry in model.keys.items()
                          if not key.startswith(AP_IN_CP.prefix)}
        pack(release, backup_name(release, mode), cluster, model, ["backup"])


def two_types(cluster, mode):
    """Release 0.1.0 lets an etcd put add a string to the name of a collection."""
    if running_release(cluster) != V0_1:
        raise Skip("only 0.1.0 allows two types under one name")
    node, model = cluster.nodes[0], Model(cluster_version=1)
    for key in ("checkpointed", "logged"):
        node.redis("ZADD", key, *(word for i in range(5000) for word in (i, f"m{i}")))
        node.cli("put", key, "text")
        assert node.redis("GET", key) == "text" and node.redis("ZCARD", key) == 5000
        if key == "checkpointed":
            cluster.checkpoint()
    cluster.kill()
    pack(V0_1, f"two-types-{mode}", cluster, model, [node.name])


def sorted_run(cluster):
    """A hash has generation 1 in the tree, 2 in a sorted run and 3 in the WAL.

    Both modes use one format for runs. A CP store needs several times as much data to write one.
    """
    if (release := running_release(cluster)) == V0_1:
        raise Skip("0.1.0 writes no sorted runs")
    node = cluster.nodes[0]
    for generation in RUN_GENERATIONS:
        node.pipeline(("HSET", "hash", *entry) for entry in run_entries(generation).items())
        if generation < 3:
            cluster.checkpoint()
            eventually_equal(lambda: node.status()["table_bytes"], 0)
    cluster.kill()
    assert b"manifest" in (node.data / "base.lmdb").read_bytes(), "no run was written"
    pack(release, "sorted-run", cluster, Model(), [node.name])


if __name__ == "__main__":
    cluster_case(MODES, all_placements=True)(directories)
    case(MODES)(backup)
    cluster_case(MODES, size=1)(two_types)
    cluster_case(on="ap", size=1)(sorted_run)
    main(jobs=3)
