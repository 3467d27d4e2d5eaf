"""Opens data directories and backups that earlier releases wrote. See make_fixtures.py."""

import itertools
import re
import subprocess

from cluster import (DEFAULT_AP, DEFAULT_CP, MODES, NEWEST_VERSION, assert_equal, cluster_case,
                     eventually_equal, main, wait_until)
from data_types import DATA_TYPES, command
from fixture_cluster import manifest_of, unpack, wait_for_newest_version
from make_fixtures import OTHER_MODE, RUN_DELETES, RUN_GENERATIONS, backup_name, run_entries
from old_release import RELEASES, V0_1, V0_2, V0_3, V0_4, since
from version_4_rows import Version4Rows


def restore_backup(cluster):
    for node in cluster.nodes:
        node.data = cluster.directory / f"restored-{node}"
        cluster.run("restore-backup", "backup", *node.serve_flags())


def check_whole_and_writable(cluster, model):
    cluster.start()
    model.verify(cluster)
    for node in cluster.nodes:
        repairs = re.findall(r".*(?:impaired|damaged|diverge).*", node.log())
        assert not repairs, f"{node} did not accept its files: {repairs}"
    wait_for_newest_version(cluster)
    model.cluster_version = NEWEST_VERSION
    model.write(cluster.nodes[0])
    cluster.checkpoint()
    cluster.crash_and_restart()
    model.verify(cluster)


@cluster_case(MODES, RELEASES, all_placements=True, start=False)
def cluster_opens(cluster, mode, release):
    check_whole_and_writable(cluster, unpack(release, mode, cluster))
    for node in cluster.nodes:
        assert_equal(node.status()["lifecycle"]["founding_id"], cluster.founding_id)


def rows_of_old_layouts(node):
    """Counts them on a stopped node: a deadline with a history (cp/state/now_row.h), and any other
    element outside a head (cp/state/pages/paged_key.cc)."""
    count = 0
    for database in "a.1", "b.1":
        dump = subprocess.run(["mdb_dump", "-n", "-s", database, node.data / "base.lmdb"],
                              capture_output=True, text=True).stdout
        fields = [bytes.fromhex(line) for line in dump.splitlines() if line.startswith(" ")]
        for key, record in zip(fields[::2], fields[1::2]):
            row = record[4 if len(key) <= 480 else 8 + int.from_bytes(record[4:8], "little"):]
            if key.startswith(b"\xff\xff\0\1"):
                count += row[0] != 0 or row[1] % 2 == 0
            else:
                count += key.startswith(b"\xff\xff") and b"\0\1" in key[:-1]
    return count


@cluster_case(RELEASES, on="cp", all_placements=True, start=False)
def conversion_outlasts_kills_and_leaves_one_layout(cluster, release):
    model = unpack(release, "cp", cluster)
    assert rows_of_old_layouts(cluster.nodes[0]) > 0
    cluster.start()
    wait_for_newest_version(cluster)
    cluster.crash_and_restart()  # the conversion has begun
    model.verify(cluster)
    wait_until(lambda: any("s_converted " in x.log() for x in cluster.nodes), "a conversion")
    cluster.crash_and_restart()  # the old rows are being removed

    def is_converted():
        cluster.start()
        model.verify(cluster)
        cluster.checkpoint()
        cluster.kill()
        return not any(map(rows_of_old_layouts, cluster.nodes))

    wait_until(is_converted, "one layout")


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


@cluster_case(since(V0_2), on="ap", size=1, start=False)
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


@cluster_case(since(V0_4), on="ap", size=1, start=False)
def run_with_deletes_opens(cluster, release):
    unpack(release, "run-with-deletes", cluster)
    node = cluster.nodes[0]
    expected = {name: x for name, x in run_entries(1).items() if int(name) not in RUN_DELETES}
    for _ in ("as stored", "after a checkpoint and a crash"):
        cluster.start()
        reply = node.redis("HGETALL", "hash")
        assert_equal(dict(zip(reply[::2], reply[1::2])), expected)
        assert_equal(sorted(node.redis("KEYS", "padding/*")), [f"padding/{x}" for x in expected])
        cluster.checkpoint()
        cluster.kill()


@cluster_case(MODES, since(V0_4), ["directories", "backup"], all_placements=True, start=False,
              sample=lambda mode, _, source: (mode == "cp") == (source == "backup"))
def version_4_rows_open(cluster, mode, release, source):
    unpack(release, f"version-4-{mode}", cluster)
    rows = Version4Rows(cluster, manifest_of(cluster)["rounds"])
    if source == "backup":
        restore_backup(cluster)
    cluster.start()
    rows.verify()
    wait_for_newest_version(cluster)
    rows.write()
    cluster.crash_and_restart()
    rows.verify()


def backup_restores(cluster, mode, release):
    model = unpack(release, backup_name(release, mode), cluster)
    restore_backup(cluster)
    check_whole_and_writable(cluster, model)


cluster_case(["cp"], RELEASES, all_placements=True, start=False)(backup_restores)
cluster_case(["ap"], since(V0_2), all_placements=True, start=False)(backup_restores)


@cluster_case([DEFAULT_CP, DEFAULT_AP], since(V0_3), ["directories", "backup"], start=False,
              sample=lambda placement, _, source: (placement is DEFAULT_CP) == (source == "backup"))
def switched_default_keyspace_opens(cluster, placement, release, source):
    model = unpack(release, f"switched-{placement.mode}", cluster)
    if source == "backup":
        restore_backup(cluster)
    cluster.start()
    model.verify(cluster)
    for node in cluster.nodes:
        rule, = node.api("keyspaces")["keyspaces"]
        assert_equal((rule["mode"], rule["consistency"]), (OTHER_MODE[cluster.mode], "quorum"))
    wait_for_newest_version(cluster)
    model.update(cluster.nodes[0], cluster.placements)
    cluster.crash_and_restart()
    model.verify(cluster)


@cluster_case(since(V0_3), ["together", "n3_last", "n3_first", "backup"], on=DEFAULT_AP,
              start=False, sample=lambda _, how: how in ("n3_last", "backup"))
def expiry_rows_keep_their_meaning(cluster, release, how):
    """ExpiryRows in make_fixtures.py describes the keys. n3 has missed deadlines and renewals."""
    n1, n2, n3 = cluster.nodes
    model = unpack(release, "expiry-backup" if how == "backup" else "expiry", cluster)
    if how == "backup":
        restore_backup(cluster)
    elif how != "together":
        cluster.start(*([n1, n2] if how == "n3_last" else [n3, n2]))
        cluster.wait_converged()
    cluster.start()
    model.verify(cluster)
    wait_for_newest_version(cluster)
    model.verify(cluster)
    for node in cluster.nodes:  # it counts the hidden keys that still have rows
        eventually_equal(lambda: node.redis("DBSIZE"), len(node.redis("KEYS", "*")))

    expired = {key: DATA_TYPES[kind] for key in model.deleted
               if (kind := key.split("/")[-1]) in DATA_TYPES}
    assert len(expired) > 4 * len(DATA_TYPES)
    for node, (key, kind) in zip(itertools.cycle(cluster.nodes), expired.items()):
        node.redis(*command(kind.update, key, 7))
        model.expect({key: key.split("/")[-1]}, [7])  # it starts empty and without a TTL
    check_whole_and_writable(cluster, model)


@cluster_case(since(V0_3), on="cp", size=1, start=False)
def logged_scripts_replay_with_their_old_results(cluster, release):
    node, = cluster.nodes
    unpack(release, "scripts", cluster)
    results = manifest_of(cluster)["results"]
    assert b"results" not in (node.data / "base.lmdb").read_bytes()
    for _ in range(2):  # the second start is at the newest cluster version
        cluster.crash_and_restart()
        wait_for_newest_version(cluster)
        assert_equal(node.redis("LRANGE", "results", 0, -1), results)


if __name__ == "__main__":
    main()
