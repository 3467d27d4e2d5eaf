"""Writes tests/fixtures/0.1.0/ for fixtures_test.py. PROGRAM must be release 0.1.0 (d47d631).

Each archive holds a data directory per node, or a backup, and the expected state in manifest.json.
Every store has a checkpoint and later WAL records. n1 shut down gracefully; n2 and n3 were killed.
"""

import json
import subprocess
from pathlib import Path

from cluster import AP_IN_CP, MODES, Cluster, case, main, placements_of
from model import Model

FIXTURES = Path(__file__).resolve().parent.parent / "fixtures" / "0.1.0"


def populated(cluster):
    assert "cluster_version" not in cluster.nodes[0].status(), "PROGRAM is newer than 0.1.0"
    model = Model(cluster_version=1)
    model.populate(cluster)
    return model


def pack(name, cluster, model, files):
    manifest = {"ports": [node.port for node in cluster.nodes], "model": vars(model)}
    (cluster.directory / "manifest.json").write_text(json.dumps(manifest))
    FIXTURES.mkdir(parents=True, exist_ok=True)
    subprocess.run(["tar", "--create", "--sparse", "--hole-detection=raw", "--sort=name",
                    "--numeric-owner", "--owner=0", "--group=0", "--use-compress-program=xz -9e",
                    f"--file={FIXTURES / name}.tar.xz", "manifest.json", *files],
                   cwd=cluster.directory, check=True)


def directories(mode):
    # A CP node without peers accepts no login, so the backup covers CP authentication.
    with Cluster(mode, placements_of(mode), auth=mode == "ap") as cluster:
        model = populated(cluster)
        cluster.checkpoint()
        model.write(cluster.nodes[1])
        model.verify(cluster)
        # A leadership transfer would make this release delete the TTLs of CP keyspaces.
        cluster.nodes[1].kill()
        cluster.nodes[2].kill()
        cluster.stop()
        pack(mode, cluster, model, [node.name for node in cluster.nodes])


def backup():
    with Cluster("cp", placements_of("cp"), auth=True) as cluster:
        model = populated(cluster)
        cluster.nodes[0].cli("backup", "backup")
        # This release omits the keys of AP keyspaces from a backup.
        model.keys = {key: entry for key, entry in model.keys.items()
                      if not key.startswith(AP_IN_CP.prefix)}
        pack("backup", cluster, model, ["backup"])


def two_types(mode):
    """This release lets an etcd put add a string to the name of a collection."""
    with Cluster(mode, size=1) as cluster:
        node, model = cluster.nodes[0], Model(cluster_version=1)
        for key in ("checkpointed", "logged"):
            node.redis("ZADD", key, *(word for i in range(5000) for word in (i, f"m{i}")))
            node.cli("put", key, "text")
            assert node.redis("GET", key) == "text" and node.redis("ZCARD", key) == 5000
            if key == "checkpointed":
                cluster.checkpoint()
        cluster.kill()
        pack(f"two-types-{mode}", cluster, model, [node.name])


if __name__ == "__main__":
    case(MODES)(directories)
    case(backup)
    case(MODES)(two_types)
    main(jobs=3)
