"""Gives a cluster the files of a fixture. See make_fixtures.py."""

import json
import tarfile

from cluster import NEWEST_VERSION, ROOT_LOGIN, eventually_equal
from make_fixtures import archive_path
from model import Model


def manifest_of(cluster):
    return json.loads((cluster.directory / "manifest.json").read_text())


def unpack(release, name, cluster):
    """Gives the nodes their original addresses, and returns the expected state."""
    with tarfile.open(archive_path(release, name)) as archive:
        archive.extractall(cluster.directory)
    manifest = manifest_of(cluster)
    for node, port in zip(cluster.nodes, manifest["ports"]):
        node.port = port
    cluster.use_current_member_list()
    model = Model()
    vars(model).update(manifest["model"])
    cluster.login = ROOT_LOGIN if "root" in model.users else None
    cluster.founding_id = manifest.get("founding_id", "")
    return model


def wait_for_newest_version(cluster):
    for node in cluster.nodes:
        eventually_equal(lambda: node.status().get("cluster_version"), NEWEST_VERSION)
