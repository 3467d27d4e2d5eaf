"""Writes tests/fixtures/RELEASE/ for fixtures_test.py. PROGRAM must be listed in old_release.py.

Each archive holds a data directory per node, or a backup, and the expected state in manifest.json.
Every store has a checkpoint and later WAL records. n1 shut down gracefully; n2 and n3 were killed.
"""

import json
import re
import signal
import subprocess
import time

from cluster import (AP_IN_AP, AP_IN_CP, DEFAULT_AP, DEFAULT_CP, MODES, Cluster, Skip, assert_equal,
                     case, cluster_case, eventually_equal, main, placements_of, wait_until)
from data_types import DATA_TYPES, command
from lua_samples import COMMON, CORRECTED, VARIABLE
from model import FAR_DEADLINE_MS, Model, now_ms
from old_release import ROOT, V0_1, V0_3, V0_4, release_of
from version_4_rows import Version4Rows

# The hash fields that each generation writes. A page holds two fields, so generation 2 touches more
# than the 8 MiB of the tree that a checkpoint may rewrite.
RUN_GENERATIONS = {1: range(5000), 2: range(1, 5000, 2), 3: range(30)}
RUN_DELETES = range(2, 5000, 4)  # the fields of the tombstones in a run
OTHER_MODE = {"cp": "ap", "ap": "cp"}
LARGE_SET = 20_000  # elements; their removal takes longer than a kill
SEALED_SET = 1500  # elements; their conversion takes two steps
# The bytes that identify the state of an expiry row (ap/replica/moment.cc of release 0.3.0).
# Release 0.4.0 keeps them.
EXPIRY_STATES = {"open": bytes(16) + b"\x10", "sealed": bytes(16) + b"\x11",
                 "deleted": bytes(16) + b"\x12", "suspended": (2**52 + 1).to_bytes(8, "little")}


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
    if release.cluster_version >= 3:
        for node in cluster.nodes:
            node.flags.append("--redis-redelivery=2s")
        cluster.restart()
    model = Model(release.cluster_version)
    model.populate(cluster)
    return model


def pop_without_acknowledging(cluster, release):
    """A restart or a restore must push the element back."""
    if release.cluster_version < 3:
        return
    prefix, = (x.prefix for x in cluster.placements if x.mode == "cp")
    worker = cluster.worker = cluster.nodes[2].connect()  # it must stay open
    worker.send_command("BRPOP", prefix + "list/no_ttl/shared", 0)
    assert isinstance(worker.read_response(), list)
    cluster.wait_converged()


def pack(release, name, cluster, model, files, **facts):
    manifest = {"ports": [node.port for node in cluster.nodes], "model": vars(model), **facts}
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
    founding_id = cluster.nodes[0].status().get("lifecycle", {}).get("founding_id", "")
    pop_without_acknowledging(cluster, release)
    # A leadership transfer would make 0.1.0 delete the TTLs of CP keyspaces.
    cluster.nodes[1].kill()
    cluster.nodes[2].kill()
    cluster.stop()
    pack(release, mode, cluster, model, [x.name for x in cluster.nodes], founding_id=founding_id)


def backup(mode):
    with Cluster(mode, placements_of(mode), auth=True) as cluster:
        release = running_release(cluster)
        if release == V0_1 and mode == "ap":
            raise Skip("0.1.0 cannot back up an AP cluster")
        model = populated(cluster, release)
        pop_without_acknowledging(cluster, release)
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


def run_with_deletes(cluster):
    """A hash has generation 1 in the tree, and tombstones in a sorted run."""
    if (release := running_release(cluster)).cluster_version < 4:
        raise Skip(f"{release} writes no tombstones to sorted runs")
    node = cluster.nodes[0]
    node.pipeline(("HSET", "hash", *entry) for entry in run_entries(1).items())
    node.pipeline(("SET", f"padding/{name}", value) for name, value in run_entries(1).items())
    cluster.checkpoint()
    node.pipeline([("HDEL", "hash", *(f"{number:05}" for number in RUN_DELETES)),
                   ("DEL", *(f"padding/{number:05}" for number in RUN_DELETES))])
    eventually_equal(lambda: node.status()["tombstones"], 0)
    # A full memtable starts the checkpoint, because a defragmentation would purge the tombstones.
    node.pipeline(("SET", f"filler/{number}", "v" * 1_000_000) for number in range(11))
    wait_until(lambda: b"format\3\0\0\0" in (node.data / "base.lmdb").read_bytes(), "a tombstone")
    cluster.kill()
    pack(release, "run-with-deletes", cluster, Model(), [node.name])


def version_4_rows(cluster, mode):
    if (release := running_release(cluster)).cluster_version < 4:
        raise Skip(f"{release} lacks cluster version 4")
    rows = Version4Rows(cluster)
    rows.write()
    cluster.checkpoint()
    rows.write()
    rows.verify()
    wait_until(lambda: "incomplete" not in cluster.nodes[0].cli("backup", "backup").stderr)
    cluster.nodes[1].kill()
    cluster.nodes[2].kill()
    cluster.stop()
    pack(release, f"version-4-{mode}", cluster, Model(),
         ["backup", *(node.name for node in cluster.nodes)], rounds=rows.rounds)


def switched(cluster, _placement):
    """The default keyspace has a default level, and has left the mode of the cluster."""
    if (release := running_release(cluster)).cluster_version < 3:
        raise Skip(f"{release} cannot switch the default keyspace")
    node, model, mode = cluster.nodes[0], Model(release.cluster_version), cluster.mode
    model.expect_keyspace("", OTHER_MODE[mode])
    model.update(node, cluster.placements)
    wait_until(lambda: node.cli("switch-mode", "--default", f"--mode={OTHER_MODE[mode]}",
                                "--consistency=quorum"))
    cluster.wait_ready()
    model.update(node, cluster.placements)
    model.verify(cluster)
    node.cli("backup", "backup")
    cluster.nodes[1].kill()
    cluster.nodes[2].kill()
    cluster.stop()
    pack(release, f"switched-{mode}", cluster, model, ["backup", *(x.name for x in cluster.nodes)])


class ExpiryRows:
    """Brings an AP cluster into every state of its expiry rows.

    n3 is stopped before the deadlines, so the others cannot remove what expires. From cluster
    version 4 they mark it. Each group has one key per data type, which is named d/GROUP/TYPE.
    """

    def __init__(self, cluster, release):
        self.cluster, self.model = cluster, Model(release.cluster_version)
        self.renewed_alone = {}  # the keys whose renewal only n3 has
        self.model.populate(cluster)  # TTLs that do not end, PERSIST and leases

    def write(self, node, group, number, kinds=DATA_TYPES):
        keys = {f"d/{group}/{kind}": kind for kind in kinds}
        node.pipeline(command(DATA_TYPES[kind].update, key, number) for key, kind in keys.items())
        return keys

    def expire(self, node, keys, deadline):
        assert_equal(node.pipeline(("PEXPIREAT", key, deadline) for key in keys), [1] * len(keys))
        self.model.deleted += keys

    def miss_deadlines_and_renewals(self):
        n1, _, n3 = self.cluster.nodes
        known, unknown, renewed, persisted, suspended = (
            self.write(n1, group, 1)
            for group in ("expired", "ttl_missed", "renewed", "persisted", "suspended"))
        if self.model.cluster_version >= 4:
            self.renewed_alone = self.write(n1, "renewed_alone", 1)
        deadline = now_ms() + 6000
        self.expire(n1, known | renewed | persisted | suspended | self.renewed_alone, deadline)
        lease = n1.api("lease_grant", ttl=6)["lease"]
        n1.api("put", key="leased/expired", value="leased", lease=lease)
        self.model.deleted.append("leased/expired")
        self.cluster.checkpoint()
        self.cluster.partition(n3)
        n3.pipeline(("PEXPIREAT", key, FAR_DEADLINE_MS) for key in self.renewed_alone)
        n3.kill()
        self.expire(n1, unknown | self.write(n1, "key_missed", 1), deadline)
        n1.pipeline([*(("PEXPIREAT", key, FAR_DEADLINE_MS) for key in renewed),
                     *(("PERSIST", key) for key in persisted)])
        self.model.expect(renewed, [1], FAR_DEADLINE_MS)
        self.model.expect(persisted, [1])
        assert now_ms() < deadline, "the machine is too slow"
        self.model.verify(self.cluster)

    def expire_in_a_partition(self, sealed, write_on_n2):
        """n2 learns of the deadline too late, so that the nodes seal it after the heal."""
        n1 = self.cluster.nodes[0]
        self.cluster.wait_converged()
        self.cluster.partition(n1)
        self.expire(n1, sealed, now_ms() + 1000)
        n1.redis("SET", "marker", marker := str(now_ms()))
        time.sleep(3)
        self.model.expect(write_on_n2(), [2])
        self.model.strings["marker"] = marker
        self.cluster.heal()
        while self.cluster.nodes[1].redis("GET", "marker") != marker:
            pass

    def seal(self):
        n1, n2, _ = self.cluster.nodes
        kinds = [kind for kind in DATA_TYPES if kind != "min"]  # MIN.SET 2 would not write
        self.expire_in_a_partition(self.write(n1, "sealed", 1) | self.write(n1, "survived", 1),
                                   lambda: self.write(n2, "survived", 2, kinds))
        self.model.verify(self.cluster)

    def crash_during_removals(self):
        n1, n2, _ = self.cluster.nodes
        for key in ("d/large_sealed/set", "d/large_deleted/set"):
            n1.redis("SADD", key, *range(LARGE_SET))
        self.model.deleted.append("d/large_deleted/set")
        self.expire_in_a_partition(["d/large_sealed/set"],
                                   lambda: self.write(n2, "large_sealed", 2, ["set"]))
        n1.redis("DEL", "d/large_deleted/set")
        self.cluster.kill()

    def suspend(self):
        """n3 cannot verify its clock, so a write suspends the TTL of an expired key."""
        n3 = self.cluster.nodes[2]
        n3.start()
        wait_until(lambda: n3.redis("GET", "probe") is None, "n3 to serve")
        kinds = ["counter", "hash", "set", "zset", "list"]
        self.model.expect(self.write(n3, "suspended", 2, kinds), [2])
        n3.kill()

    def check_stored(self, node, **states):
        """Checks the expiry row of each group's set in a copy of the node's directory."""
        rows = stored_rows(node)
        for group, state in states.items():
            name = b"\xff\xff\0\1ed/%s/set" % group.encode()
            assert re.search(b"(?s)%s.{8,32}%s" % (name, EXPIRY_STATES[state]), rows), (node, group)

    def check_marked(self, node, *groups):
        """Checks that each group's counter has a mark. ap/replica/cell.cc defines the flags."""
        rows = stored_rows(node)
        for group in groups:
            flags = re.findall(b"(?s)d/%s/counter.{4}(.)" % group.encode(), rows)
            assert bytes([1 | 2 | 4 | 16 | 64]) in flags, (node, group, flags)


def stored_rows(node):
    """The backend of a stopped AP node, with its WAL applied."""
    with Cluster("ap", size=1, start=False) as copy:
        copy.run("restore-backup", f"--from-data-dir={node.copy_data()}",
                 *copy.nodes[0].serve_flags())
        return (copy.nodes[0].data / "base.lmdb").read_bytes()


def expiry_rows(cluster):
    if (release := running_release(cluster)).cluster_version < 3:
        raise Skip("the expiry fixtures begin with 0.3.0")
    rows = ExpiryRows(cluster, release)
    rows.miss_deadlines_and_renewals()
    rows.seal()
    cluster.nodes[0].cli("backup", "backup")
    pack(release, "expiry-backup", cluster, rows.model, ["backup"])
    rows.model.expect(rows.renewed_alone, [1], FAR_DEADLINE_MS)
    rows.crash_during_removals()
    rows.suspend()
    n1, _, n3 = cluster.nodes
    if release == V0_3:
        rows.check_stored(n1, expired="open", ttl_missed="open", key_missed="open", sealed="sealed",
                          large_sealed="sealed")
    else:
        rows.check_marked(n1, "expired", "ttl_missed", "key_missed", "sealed", "renewed_alone")
    rows.check_stored(n1, large_deleted="deleted")
    rows.check_stored(n3, expired="open", renewed="open", persisted="open", suspended="suspended")
    pack(release, "expiry", cluster, rows.model, [node.name for node in cluster.nodes])


class PendingExpiry(ExpiryRows):
    """The same groups in the default keyspace and in an AP keyspace, with unapplied seals."""

    PLACEMENTS = [DEFAULT_AP, AP_IN_AP]

    def __init__(self, cluster, model):
        self.cluster, self.model, self.renewed_alone = cluster, model, {}

    def write(self, node, group, number, kinds=DATA_TYPES):
        keys = {f"{x.prefix}{group}/{kind}": kind for x in self.PLACEMENTS for kind in kinds}
        node.pipeline(command(DATA_TYPES[kind].update, key, number) for key, kind in keys.items())
        return keys

    def crash_with_seals(self, group):
        """n2 is paused at the deadline, and seals it when the next writes of n1 arrive.

        n2 then runs in short slices, and is killed before it has applied the seal of the large set.
        """
        n1, n2, _ = self.cluster.nodes
        n2.redis("SADD", f"d/{group}/set", *range(SEALED_SET))
        keys = self.write(n2, group, 1)
        self.expire(n2, keys, deadline := now_ms() + 3000)
        self.cluster.wait_converged()
        n2.signal(signal.SIGSTOP)
        assert now_ms() < deadline, "the machine is too slow"
        wait_until(lambda: not any(n1.pipeline(("EXISTS", key) for key in keys)), "the expiry")
        self.model.expect(self.write(n1, group, 2), [2])
        time.sleep(2)
        seal = re.compile(b"(?s)d/%s/set.{0,40}%s" % (group.encode(), EXPIRY_STATES["sealed"]))

        def has_sealed():
            n2.signal(signal.SIGCONT)
            time.sleep(0.0005)
            n2.signal(signal.SIGSTOP)
            return any(seal.search(x.read_bytes()) for x in n2.wal_segments(DEFAULT_AP))

        wait_until(has_sealed, "a seal in the WAL", pause_max=0.001)
        self.cluster.kill()


def pending_expiry():
    """The input of key_conversion_test.py. Later releases do not store these states."""
    with Cluster.of(*PendingExpiry.PLACEMENTS, auth=True) as cluster:
        if (release := running_release(cluster)) != V0_4:
            raise Skip("only 0.4.0 writes this fixture")
        (n1, n2, n3), rows = cluster.nodes, PendingExpiry(cluster, Model(release.cluster_version))
        rows.model.populate(cluster)
        rows.miss_deadlines_and_renewals()
        rows.seal()
        rows.model.expect(rows.renewed_alone, [1], FAR_DEADLINE_MS)
        rows.crash_with_seals("sealing")
        rows.suspend()
        rows.check_marked(n1, "expired", "ttl_missed", "key_missed", "sealed", "renewed_alone")
        rows.check_stored(n2, sealing="sealed")
        rows.check_stored(n3, expired="open", renewed="open", suspended="suspended")
        pack(release, "pending-expiry", cluster, rows.model, [x.name for x in cluster.nodes])


def scripts(cluster):
    """The WAL alone holds scripts whose results depend on the cluster version."""
    if (release := running_release(cluster)).cluster_version < 3:
        raise Skip(f"{release} has no scripts")
    node, = cluster.nodes
    checkpoints = "capstan_checkpoint_duration_seconds_count"
    before = node.metrics()[checkpoints]

    def recording(script):
        return ("EVAL", f"local result = {{pcall(function() {script}\nend)}} redis.call('rpush', "
                "'results', cmsgpack.pack(result, tostring({})))", 2, "k", "h", 7, "text")

    spend = "local s = ('x'):rep(1e5) for i = 1, {} do tonumber(s) end ".format
    limits = [
        "return redis.call('zadd', 'z', 1, ('x'):rep(70000))",
        "return redis.call('setrange', 'k', 2e6, 'x')",
        "return ('a'):find(('.'):rep(5000))",
        "redis.call('setrange', 'large', 1.04e6, 'x') for i = 1, 16 do "
        "redis.pcall('incr', 'large') end for i = 1, 150 do redis.call('del', i) end",
        spend(798) + "local t = {} for i = 1000, 1400 do t[i] = i .. s:sub(1, 1020) end"]
    short = [each for each in COMMON if "1e5" not in each and "1e6" not in each]
    for script in [*short, *CORRECTED, VARIABLE, *limits]:  # a long one would cause a checkpoint
        node.redis(*recording(script), check=False)
    node.pipeline([("MULTI",), *[recording(spend(500))] * 2, ("APPEND", "k", "x"),
                   ("SETRANGE", "k", 2_000_000, "x"), ("EXEC",)], check=release == V0_3)
    results = node.redis("LRANGE", "results", 0, -1)
    assert_equal(node.metrics()[checkpoints], before)
    cluster.kill()
    pack(release, "scripts", cluster, Model(), [node.name], results=results)


if __name__ == "__main__":
    cluster_case(MODES, all_placements=True)(directories)
    case(MODES)(backup)
    cluster_case(MODES, size=1)(two_types)
    cluster_case(on="ap", size=1)(sorted_run)
    cluster_case(on="ap", size=1, flags=["--memory-target-bytes=64MiB"])(run_with_deletes)
    cluster_case(MODES, all_placements=True)(version_4_rows)
    cluster_case([DEFAULT_CP, DEFAULT_AP])(switched)
    cluster_case(on=DEFAULT_AP)(expiry_rows)
    case(pending_expiry)
    cluster_case(on="cp", size=1, flags=["--max-read-bytes=16MiB"])(scripts)
    main(jobs=3)
