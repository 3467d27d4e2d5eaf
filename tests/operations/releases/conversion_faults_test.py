"""Converts the store of every release under power loss, and on a disk with 30% free.

A fixture alone converts between two checkpoints. Each case therefore adds collections to it, at
the cluster version of its release.
"""

import contextlib
import itertools
import os
import re
import time
from concurrent.futures import ThreadPoolExecutor
from random import Random

from cluster import (CALL_ERRORS, MODES, NEWEST_VERSION, assert_equal, cluster_case,
                     copy_directory, eventually_equal, free_port, main, wait_until)
from fixture_cluster import unpack, wait_for_newest_version
from lossy_disk import LossyDisk
from old_release import RELEASES, V0_1, V0_3, V0_4, hold
from small_volume import VOLUME_BYTES, fill, small_volume

FLAGS = ["--wal-segment-bytes=1MiB", "--free-bytes-min=4MiB"]
BATCH = 20  # elements


class Collections:
    """A large key of each type holds half of the elements, and small keys hold the rest."""

    def __init__(self, value_bytes):
        self._width, self._batches = value_bytes, 0

    def _forms(self, batch):
        """By type: the arguments that add the batch, and how to count and to read it."""
        numbers = range(batch * BATCH, (batch + 1) * BATCH)
        names = [f"{number:08}" for number in numbers]
        values = [name.ljust(self._width, "v") for name in names]
        return {
            "hash": (["HSET", *itertools.chain(*zip(names, values))], "HLEN",
                     ["HMGET", *names], values),
            "set": (["SADD", *names], "SCARD", ["SMISMEMBER", *names], [1] * BATCH),
            "zset": (["ZADD", *itertools.chain(*zip(numbers, names))], "ZCARD",
                     ["ZRANGEBYSCORE", numbers[0], numbers[-1]], names),
            "list": (["RPUSH", *values], "LLEN", ["LRANGE", numbers[0], numbers[-1]], values)}

    def add(self, node, batches):
        added = range(self._batches, self._batches + batches)
        node.pipeline((add[0], f"d/load/{kind}/{key}", *add[1:]) for batch in added
                      for kind, (add, *_) in self._forms(batch).items() for key in ("large", batch))
        self._batches = added.stop

    def verify(self, node):
        checks = [((count, f"d/load/{kind}/large"), BATCH * self._batches)
                  for kind, (_, count, *_) in self._forms(0).items()]
        for batch in range(self._batches):
            for kind, (_, count, read, elements) in self._forms(batch).items():
                small_read = ["LRANGE", 0, -1] if kind == "list" else read
                checks += [((read[0], f"d/load/{kind}/large", *read[1:]), elements),
                           ((small_read[0], f"d/load/{kind}/{batch}", *small_read[1:]), elements),
                           ((count, f"d/load/{kind}/{batch}"), BATCH)]
        for (command, expected), reply in zip(checks, node.pipeline(x for x, _ in checks)):
            assert reply == expected, f"{command!r:.100}: {reply!r:.300}"


def oldest_version(release):
    """A restore needs cluster version 2, which stores collections as version 1 does."""
    return max(release.cluster_version, 2)


def restore_fixture(cluster, release):
    """Returns the model. The node does not upgrade yet."""
    model = unpack(release, cluster.mode, cluster)
    node, = cluster.nodes
    node.data, node.port = cluster.directory / "restored", free_port()
    cluster.use_current_member_list()
    node.flags = [*FLAGS, *hold(oldest_version(release))]
    cluster.run("restore-backup", "--from-data-dir=n1", *node.serve_flags())
    return model


def checkpoint(node):
    metric = "capstan_checkpoint_duration_seconds_count"
    before = node.metrics()[metric]
    node.api("defragment")
    wait_until(lambda: node.metrics()[metric] > before, "a checkpoint")


def finish_conversion(cluster, model, collections):
    node, = cluster.nodes
    cluster.start()
    wait_for_newest_version(cluster)
    eventually_equal(lambda: node.check_running() and node.status()["unconverted_stores"], 0)
    node.redis("SET", "d/load/new", "v")
    checkpoint(node)
    cluster.crash_and_restart()
    assert_equal(node.redis("SET", "d/load/new", "w"), "OK")
    collections.verify(node)
    model.verify(cluster)


class Counter:
    """A field that a client increments while its hash converts."""

    KEY = "d/load/counter"

    def __init__(self, node):
        self._node, self._acknowledged = node, 0
        node.pipeline(("HSET", self.KEY, field, 0) for field in range(2000))

    def count_until_killed(self):
        with contextlib.suppress(*CALL_ERRORS):
            connection = self._node.connect()
            while True:
                connection.send_command("HINCRBY", self.KEY, 7, 1)
                if isinstance(reply := connection.read_response(), int):
                    self._acknowledged = reply

    def verify(self):
        assert_equal(self._node.redis("HLEN", self.KEY), 2000)
        assert int(self._node.redis("HGET", self.KEY, 7)) >= self._acknowledged

    def reset(self):
        self._acknowledged = 0


def lose_power(node, disk, counter, random):
    """Returns the files that have lost sectors, or None if the conversion had finished."""
    node.start()
    wait_until(lambda: node.check_running() and node.ready()
               and node.status()["cluster_version"] == NEWEST_VERSION, "the upgrade", pause_max=0)
    with ThreadPoolExecutor(1) as pool:
        try:
            pool.submit(counter.count_until_killed)
            time.sleep(random.uniform(0, 0.2))
            disk.hold_syncs()
            time.sleep(0.2)
            is_converting = node.status()["unconverted_stores"] > 0
        finally:
            changed = disk.lose_power(random)
    return changed if is_converting else None


@cluster_case(MODES, RELEASES, all_placements=True, size=1, start=False,
              sample=lambda mode, release: release is (V0_1 if mode == "cp" else V0_4))
def conversion_outlasts_power_loss(cluster, _mode, release):
    """It repeats until the WAL and the backend have each lost sectors during the conversion."""
    model, collections, random = restore_fixture(cluster, release), Collections(100), Random(1)
    node, = cluster.nodes
    cluster.start()
    collections.add(node, 600)
    counter = Counter(node)
    assert_equal(node.status()["cluster_version"], oldest_version(release))
    checkpoint(node)
    cluster.stop()
    node.flags = FLAGS
    unconverted, disk, torn = node.copy_data(), LossyDisk(node), set()

    def has_torn_both():
        node.restore_data(unconverted)
        counter.reset()
        for _ in range(6):
            if (changed := lose_power(node, disk, counter, random)) is None:
                break
            torn.update(path.suffix for path in changed)
        finish_conversion(cluster, model, collections)
        counter.verify()
        assert_equal(re.findall(r".*(?:impaired|damaged|diverge).*", node.log()), [])
        return torn >= {".wal", ".lmdb"}

    assert any(has_torn_both() for _ in range(20)), f"only these files have lost sectors: {torn}"


def compact_and_delete(cluster, collections):
    """Values that have stayed in the history must outlast a compaction, but not their keys."""
    node, = cluster.nodes

    def live_bytes():
        node.redis("SET", "d/load/new", "v")  # an unchanged store takes no checkpoint
        checkpoint(node)
        return node.metrics()["capstan_base_live_bytes"]

    before = live_bytes()
    node.cli("compact", str(node.status()["revision"]))
    wait_until(lambda: live_bytes() < before, "the purge")
    cluster.crash_and_restart()
    collections.verify(node)
    node.pipeline(("DEL", key) for key in node.redis("KEYS", "d/load/*"))
    wait_until(lambda: live_bytes() < before / 10, "the space of the deleted keys")


@cluster_case(MODES, RELEASES, [8, 100, 900, 3000], all_placements=True, size=1, start=False,
              sample=lambda mode, release, value_bytes: value_bytes == 900
              and (release is V0_4 or (release is V0_1 and mode == "cp")))
def conversion_on_a_disk_with_30_percent_free(cluster, mode, release, value_bytes):
    model, collections = restore_fixture(cluster, release), Collections(value_bytes)
    node, = cluster.nodes
    restored, node.data = node.data, cluster.directory / "volume"
    with small_volume(node) as volume:
        def free_bytes():
            space = os.statvfs(volume)
            return space.f_bavail * space.f_frsize

        copy_directory(restored, volume)
        cluster.start()
        while free_bytes() > VOLUME_BYTES // 3:
            collections.add(node, 20_000 // (value_bytes + 300))
            checkpoint(node)
        assert_equal(node.status()["cluster_version"], oldest_version(release))
        cluster.stop()
        fill(volume, leave=min(free_bytes(), VOLUME_BYTES * 3 // 10))
        if mode == "cp" and release is V0_3 and value_bytes > 100:
            node.flags = [*FLAGS, *hold(4)]
            cluster.start()
            wait_until(lambda: "conversion_paused" in node.log(), "the pause")
            collections.add(node, 10)
            checkpoint(node)
            cluster.stop()
        node.flags = FLAGS
        finish_conversion(cluster, model, collections)
        assert "no_space" not in node.log()
        if mode == "cp":
            compact_and_delete(cluster, collections)


main(jobs=2)
