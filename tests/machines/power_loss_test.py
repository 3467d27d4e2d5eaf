"""Nodes keep every acknowledged write when their disk loses unflushed blocks.

Each case boots one guest and records its disk. Nodes on the host then start from crash images of
that recording. CAPSTAN_CRASH_IMAGES sets the number of images for each kind of crash point.
"""

import contextlib
import os
import re
from collections import Counter
from random import Random

from host import SLOW_DEADLINE, run, scratch_directory
from cluster import (AP_IN_AP, CP_IN_AP, DEFAULT_AP, DEFAULT_CP, MODES, Cluster, assert_equal,
                     case, eventually_equal, main, options, placements_of, wait_until)
from fixture_cluster import unpack, wait_for_newest_version
from guest import ExternalCluster, boot
from history import History
from logged_disk import LoggedDisk
from old_release import V0_3, hold

IMAGES = int(os.environ.get("CAPSTAN_CRASH_IMAGES", 20))
SMALL_SEGMENTS = "--wal-segment-bytes=1MiB"
# An emulated node can miss the default election timeout.
GUEST_FLAGS = [SMALL_SEGMENTS, "--heartbeat-interval=500", "--election-timeout=5000"]
CONVERSION_ROW = b"cp/conversion"  # see cp/state/element_conversion.h
PHASES = {1: "copy", 2: "purge"}
OLD_FIELDS = [f"{number:05}" for number in range(40_000)]


class Experiment:
    """A cluster in a guest. Its disk starts with the files of the cluster's directory."""

    def __init__(self, cluster, directory):
        self.cluster = cluster
        self.disk = LoggedDisk(directory, cluster.directory)
        self.history = History(self.disk.position, Random(1))
        self.points = []
        self._random = Random(2)

    @contextlib.contextmanager
    def recording(self):
        with boot({"capstan": options.program}, [node.port for node in self.cluster.nodes],
                  devices=self.disk.qemu_arguments()) as guest:
            guest.run("mount /dev/vda /srv")
            # A backend outside the page cache converts in much smaller steps.
            guest.run("find /srv -name base.lmdb -exec cat {} + >/dev/null")
            self.cluster.serve_in(guest)
            yield guest
        self.points = self.disk.crash_points()

    def wait_for_batches(self, count):
        wanted = self.history.batches() + count
        wait_until(lambda: self.history.batches() >= wanted, "acknowledged writes")

    def checkpoint(self, node):
        """Returns the positions between the request for a checkpoint and its completion."""
        metric = "capstan_checkpoint_duration_seconds_count"
        before, start = node.metrics()[metric], self.disk.position()
        node.api("defragment")
        wait_until(lambda: node.metrics()[metric] > before, "a checkpoint")
        return range(start, self.disk.position())

    def sample(self, count, condition):
        """Returns the positions of random crash points that meet the condition."""
        positions = [x.position for x in self.points if x.unflushed and condition(x)]
        return set(self._random.sample(positions, min(count, len(positions))))

    def crash_images(self, positions):
        """The last image is that of the moment at which qemu was killed."""
        return self.disk.crash_images(self.points, {*positions, self.points[-1].position},
                                      self._random)

    @contextlib.contextmanager
    def cluster_from(self, image):
        """Yields a stopped cluster on the host, with the files of the image."""
        old = self.cluster
        with Cluster(old.mode, old.placements, len(old.nodes), [SMALL_SEGMENTS],
                     start=False) as cluster:
            image.extract(cluster.directory)
            for node, original in zip(cluster.nodes, old.nodes):
                node.port = original.port
            cluster.use_current_member_list()
            yield cluster

    def verify(self, cluster, point):
        for node in cluster.nodes:
            assert_equal(self.history.differences(node, point.position), [])
            for placement in cluster.placements:
                assert_equal(node.redis("INCR", f"{placement.prefix}load/new/{node}"), 1)
            assert_equal(re.findall(r".*(?:impaired|damaged|diverge).*", node.log()), [])

    def report(self, counts):
        print(f"{self.history.acknowledged(self.disk.position())} acknowledged writes, "
              f"{len(self.points) - 1} flushes; crash images: {dict(counts)}")


@contextlib.contextmanager
def single_node(placement, *flags):
    """The node has no peer that could return a lost write."""
    with (ExternalCluster.of(placement, size=1, flags=[*GUEST_FLAGS, *flags]) as cluster,
          scratch_directory() as directory):
        yield Experiment(cluster, directory), cluster.nodes[0]


@case([DEFAULT_CP, DEFAULT_AP])
def writes_and_checkpoints(placement):
    with single_node(placement) as (experiment, node):
        checkpoints = []
        with experiment.recording():
            node.cluster.wait_ready()
            wait_for_newest_version(node.cluster)
            ready = experiment.disk.position()
            with experiment.history.writing(node):
                for _ in range(10):
                    experiment.wait_for_batches(40)
                    checkpoints.append(experiment.checkpoint(node))
                experiment.wait_for_batches(40)

        def in_checkpoint(point):
            return any(point.position in positions for positions in checkpoints)

        backend = experiment.disk.current_image().blocks_of(["n1/base.lmdb"])
        counts = Counter()
        for point, image in experiment.crash_images(
                experiment.sample(IMAGES, lambda x: x.position < ready)
                | experiment.sample(IMAGES, lambda x: x.position >= ready)
                | experiment.sample(IMAGES, in_checkpoint)
                | experiment.sample(IMAGES, lambda x: in_checkpoint(x) and x.touches(backend))):
            with experiment.cluster_from(image) as cluster:
                cluster.start()
                experiment.verify(cluster, point)
                wal = [x.relative_to(cluster.directory)
                       for x in cluster.nodes[0].wal_segments(placement)]
            counts["all"] += 1
            counts["first start"] += point.position < ready
            counts["torn WAL"] += point.position >= ready and bool(
                image.dropped & image.blocks_of(wal))
            counts["torn checkpoint"] += in_checkpoint(point) and bool(
                image.dropped & image.blocks_of(["n1/base.lmdb"]))
        experiment.report(counts)
        assert all(counts.values()), f"a kind of crash did not occur: {counts}"


@case(MODES)
def keyspaces_scripts_and_switches(mode):
    placements, flags = placements_of(mode), [*GUEST_FLAGS, "--conditions=local"]
    with (ExternalCluster.of(*placements, size=1, flags=flags) as old,
          scratch_directory() as directory):
        experiment, (node,), switches = Experiment(old, directory), old.nodes, []
        with experiment.recording():
            node.wait_ready()
            wait_for_newest_version(old)
            old.create_keyspaces()
            ready = experiment.disk.position()
            with experiment.history.writing(node, with_scripts=True):
                for target in (["--mode=cp", "--siblings=keep"], ["--mode=ap"]) * 2:
                    experiment.wait_for_batches(40)
                    start = experiment.disk.position()
                    node.cli("switch-mode", AP_IN_AP.prefix, *target)
                    switches.append(range(start, experiment.disk.position()))
                experiment.wait_for_batches(40)

        def in_switch(point):
            return any(point.position in positions for positions in switches)

        counts = Counter()
        for point, image in experiment.crash_images(
                experiment.sample(IMAGES, lambda x: x.position >= ready)
                | experiment.sample(2 * IMAGES, in_switch)):
            with experiment.cluster_from(image) as cluster:
                cluster.start()
                experiment.verify(cluster, point)
            counts["all"] += 1
            counts["torn in a switch"] += in_switch(point) and bool(image.dropped)
        experiment.report(counts)
        assert all(counts.values()), f"a kind of crash did not occur: {counts}"


def start_or_recover(node):
    """Without fsync, a CP node can report that its log is lost. Its message gives this remedy."""
    node.start()
    wait_until(lambda: node.ready() or "majority_lost" in node.log(), f"{node} to start")
    if "majority_lost" in node.log():
        print("the image needs restore-backup --from-data-dir")
        node.kill()
        crashed, node.data = node.data, node.cluster.directory / "restored"
        node.cluster.run("restore-backup", f"--from-data-dir={crashed}", *node.serve_flags())
    node.cluster.start()


@case([DEFAULT_CP, DEFAULT_AP])
def control_without_fsync_loses_writes(placement):
    with single_node(placement, "--durability=none") as (experiment, node):
        with experiment.recording() as guest:
            node.cluster.wait_ready()
            wait_for_newest_version(node.cluster)
            guest.run("sync")
            ready = experiment.disk.position()
            with experiment.history.writing(node):
                experiment.wait_for_batches(100)
            assert_equal(experiment.history.differences(node, experiment.disk.position()), [])
            guest.run("sync")

        lossy = []
        for point, image in experiment.crash_images(
                experiment.sample(IMAGES, lambda x: x.position > ready)):
            with experiment.cluster_from(image) as cluster:
                start_or_recover(*cluster.nodes)
                lossy.append(bool(experiment.history.differences(*cluster.nodes, point.position)))
        experiment.report({"all": len(lossy), "with lost writes": sum(lossy)})
        assert any(lossy), "no image has lost a write"
        assert not lossy[-1], "the image after `sync` has lost a write"


def conversion_phase(backend):
    """Returns the committed phase, or None before and after the conversion."""
    for database in {"a.0", "b.0"} & set(run("mdb_dump", "-n", "-l", backend).split()):
        rows = run("mdb_dump", "-n", "-s", database, backend).split()
        if CONVERSION_ROW.hex() in rows:
            record = bytes.fromhex(rows[rows.index(CONVERSION_ROW.hex()) + 1])
            return PHASES[record[4]]  # it follows the checksum
    return None


def current_phase(disk, backend):
    with scratch_directory() as directory:
        disk.current_image().extract(directory)
        return conversion_phase(directory / backend)


def prepare_old_store(target, large_key):
    """Gives a node the rows of a fixture, and returns their model.

    A fixture alone converts between two checkpoints, so a large hash is added in the old format.
    """
    with Cluster.of(*target.cluster.placements, size=1, start=False,
                    flags=[SMALL_SEGMENTS, *hold(V0_3.cluster_version)]) as cluster:
        model = unpack(V0_3, cluster.mode, cluster)
        node, = cluster.nodes
        node.data, node.port = target.data, target.port
        cluster.use_current_member_list()
        cluster.run("restore-backup", "--from-data-dir=n1", *node.serve_flags())
        cluster.start()
        node.api("auth_disable")  # password hashing is slow under emulation
        cluster.login = None
        node.api("user_delete", user="root")
        del model.users["root"]
        for start in range(0, len(OLD_FIELDS), 1000):
            node.redis("HSET", large_key, *sorted(2 * OLD_FIELDS[start:start + 1000]))
        model.verify(cluster)
        assert_equal(node.status()["cluster_version"], V0_3.cluster_version)
        cluster.checkpoint()
        cluster.stop()
    return model


def allow_purge(node, placement):
    """The purge waits for the compaction of a revision after the upgrade."""
    node.redis("INCR", placement.prefix + "load/revision")
    epoch = node.cluster.epoch(placement)
    node.api("compact", revision=node.status(placement)["revision"], epoch=epoch)
    return node.api("defragment", epoch=epoch)


def record_conversion(experiment, placement, backend):
    """Converts under writes and checkpoints. Returns the positions of the two phases."""
    node, = experiment.cluster.nodes
    with experiment.recording() as guest:
        def has_copied():
            node.api("defragment", epoch=node.cluster.epoch(placement))
            return "elements_converted" in guest.console()

        node.cluster.wait_ready()
        wait_for_newest_version(node.cluster)
        begun = experiment.disk.position()
        with experiment.history.writing(node):
            wait_until(has_copied, "the end of the copy phase", SLOW_DEADLINE)
            copied = experiment.disk.position()
            experiment.wait_for_batches(5)
            wait_until(lambda: allow_purge(node, placement), "a compaction")

            def has_purged():
                experiment.wait_for_batches(10)
                return not current_phase(experiment.disk, backend)

            wait_until(has_purged, "the end of the purge phase", SLOW_DEADLINE)
    return range(begun, copied), range(copied, experiment.disk.position())


@case([DEFAULT_CP, CP_IN_AP])
def conversion(placement):
    """Only a Raft store converts. In an AP cluster, it holds the CP keyspaces."""
    placements, large_key = placements_of(placement.cluster_mode), placement.prefix + "load/old"
    with (ExternalCluster.of(*placements, size=1, flags=GUEST_FLAGS) as old,
          scratch_directory() as directory):
        model = prepare_old_store(*old.nodes, large_key)
        backend = old.nodes[0].store(placement).relative_to(old.directory) / "base.lmdb"
        experiment = Experiment(old, directory)
        copy, purge = record_conversion(experiment, placement, backend)

        blocks = experiment.disk.current_image().blocks_of([backend])
        counts = Counter(all=0, copy=0, purge=0)
        for point, image in experiment.crash_images(
                experiment.sample(IMAGES, lambda _: True)
                | experiment.sample(IMAGES, lambda x: x.position in copy and x.touches(blocks))
                | experiment.sample(IMAGES, lambda x: x.position in purge and x.touches(blocks))):
            with experiment.cluster_from(image) as cluster:
                counts["all"] += 1
                if phase := conversion_phase(cluster.directory / backend):
                    counts[phase] += bool(image.dropped & image.blocks_of([backend]))
                node, = cluster.nodes
                cluster.start()
                wait_for_newest_version(cluster)
                experiment.verify(cluster, point)
                cluster.checkpoint()  # the backend now records an unfinished conversion
                allow_purge(node, placement)
                eventually_equal(lambda: conversion_phase(cluster.directory / backend), None)
                assert_equal(sorted(node.redis("HVALS", large_key)), OLD_FIELDS)
                model.verify(cluster)
        experiment.report(counts)
        assert all(counts.values()), f"no image has a torn commit in one of the phases: {counts}"


if __name__ == "__main__":
    main()
