"""Full disks, hung disks and a limited address space."""

import contextlib
import ctypes
import os
from pathlib import Path

from cluster import (AP_IN_AP, AP_IN_CP, CP_IN_AP, DEFAULT_AP, DEFAULT_CP, PLACEMENTS, Cluster,
                     Skip, assert_equal, case, cluster_case, eventually_equal, main, node_case,
                     wait_until)
from small_volume import MIB, fill, small_volume

VALUE = "v" * 100_000
FLAGS = ["--wal-segment-bytes=1MiB", "--free-bytes-min=24MiB"]


@contextlib.contextmanager
def on_small_volumes(placement, size=3, count=3, flags=FLAGS):
    """Yields a running cluster and the volumes of its last `count` nodes."""
    with contextlib.ExitStack() as stack:
        cluster = stack.enter_context(Cluster.of(placement, size=size, flags=flags, start=False))
        volumes = [stack.enter_context(small_volume(node)) for node in cluster.nodes[-count:]]
        cluster.bootstrap()
        yield cluster, volumes


def has_surplus(wal):
    """A WAL needs its manifest, up to two live segments and two spares."""
    return len(list(wal.iterdir())) > 5


def put(node, placement, numbers):
    keys = [f"{placement.prefix}{number}" for number in numbers]
    for key in keys:
        wait_until(lambda: node.check_running() and node.redis("SET", key, VALUE), "a write")
    return keys


def wait_paused(node):
    wait_until(lambda: node.check_running() and node.metrics()["capstan_writes_allowed"] == 0,
               f"{node} to pause writes")


def backend_changed_at(node, placement):
    return os.stat(f"/proc/{node.process.pid}/root{node.store(placement)}/base.lmdb").st_mtime_ns


def wait_checkpoint_attempt(node, placement, changed_at):
    wait_until(lambda: node.check_running() and backend_changed_at(node, placement) != changed_at,
               f"{node} to try a checkpoint")


def wait_readable(node, keys):
    eventually_equal(lambda: node.check_running() and
                     node.pipeline(("GET", key) for key in keys).count(VALUE), len(keys))


@case(PLACEMENTS, sample=lambda placement: placement in (DEFAULT_CP, DEFAULT_AP, AP_IN_CP))
def another_program_fills_all_disks(placement):
    with on_small_volumes(placement) as (cluster, volumes):
        n1 = cluster.nodes[0]
        changed_at = backend_changed_at(n1, placement)
        keys = put(n1, placement, range(25))
        cluster.wait_converged()
        for volume in volumes:
            fill(volume, leave=300_000)  # the checkpoint ends in a short write
        wait_checkpoint_attempt(n1, placement, changed_at)
        for stop in (cluster.kill, cluster.stop, None):
            for node in cluster.nodes:
                wait_paused(node)
                wait_readable(node, keys)
            wait_until(lambda: "OOM" in str(n1.redis("SET", keys[0], VALUE, check=False)))
            deleted = keys.pop()
            wait_until(lambda: n1.redis("DEL", deleted) is not None, "a delete")
            for node in cluster.nodes:
                eventually_equal(lambda: node.redis("EXISTS", deleted), 0)
            if stop:
                stop()
                for volume in volumes:
                    fill(volume)
                cluster.start(wait=False)
        for volume in volumes:
            (volume / "filler").unlink()
        for node in cluster.nodes:
            keys += put(node, placement, [node.name])
            wait_readable(node, keys)
        cluster.wait_ready()


@case(PLACEMENTS, sample=lambda placement: placement in (DEFAULT_AP, CP_IN_AP))
def replication_fills_one_disk(placement):
    flags = [*FLAGS, "--wal-segment-bytes=4MiB"]
    with on_small_volumes(placement, count=1, flags=flags) as (cluster, (volume,)):
        n1, _, n3 = cluster.nodes
        changed_at = backend_changed_at(n3, placement)
        early = put(n3, placement, ["read", "delete"])
        fill(volume, leave=2 * MIB)
        wait_paused(n3)
        keys = put(n1, placement, range(250))
        wait_checkpoint_attempt(n3, placement, changed_at)
        assert VALUE in n3.cli("get", early[0], *["--stale"] * (placement.mode == "cp")).stdout
        if placement.mode == "ap":
            assert_equal(n3.redis("DEL", early[1]), 1)
        n3.kill()
        n3.start()
        (volume / "filler").unlink()
        wait_readable(n3, keys)


@case(PLACEMENTS, sample=lambda placement: placement in (DEFAULT_CP, AP_IN_AP))
def deleting_data_resumes_writes(placement):
    flags = [*FLAGS, "--free-bytes-min=4MiB"]
    with on_small_volumes(placement, size=1, flags=flags) as (cluster, (volume,)):
        node, = cluster.nodes
        keys = put(node, placement, range(80))
        node.api("defragment", epoch=cluster.epoch(placement))
        wait_until(lambda: node.status(placement)["base_bytes"] > 8_000_000, "a checkpoint")
        wait_until(lambda: fill(volume) or not any(has_surplus(wal) for wal in volume.rglob("wal")),
                   "the node to delete surplus segments")
        fill(volume)
        wait_paused(node)
        wait_until(lambda: node.pipeline(("DEL", key) for key in keys[1:]), "the deletes")
        if placement.mode == "cp":
            node.api("compact", revision=node.status(placement)["revision"],
                     epoch=cluster.epoch(placement))
        wait_readable(node, keys[:1] + put(node, placement, ["new"]))


@case([DEFAULT_CP, DEFAULT_AP])
def blocked_checkpoint_is_explained(placement):
    with on_small_volumes(placement, size=1) as (cluster, (volume,)):
        node, = cluster.nodes
        keys = put(node, placement, range(80))  # more than the spare segments can make room for
        fill(volume)
        wait_until(lambda: "deletes free no space" in node.http("/readyz")[1], "the explanation")
        assert_equal(node.redis("DEL", *keys[1:]), 79)
        (volume / "filler").unlink()
        wait_readable(node, keys[:1] + put(node, placement, ["new"]))
        assert_equal(node.redis("EXISTS", *keys), 1)


@node_case(on="cp", flags=["--free-bytes-min=512MiB"], start=False)
def impossible_reserve_is_explained(node):
    with small_volume(node):
        node.start()
        wait_until(lambda: "can never" in node.log() and "--free-bytes-min" in node.log())


@contextlib.contextmanager
def hung_wal_thread(node, write):
    """Freezes a WAL thread with ptrace while it is inside a delayed write."""
    detach, seize, interrupt, any_thread = 17, 0x4206, 0x4207, 0x40000000
    ptrace = ctypes.CDLL(None).ptrace

    def delayed_threads():
        write()
        return [int(task.name) for task in Path(f"/proc/{node.process.pid}/task").iterdir()
                if (task / "comm").read_text() == "capstan-disk\n"
                and "nanosleep" in (task / "wchan").read_text()]

    node.lab("disk", delay_micros=2_000_000)
    threads = wait_until(delayed_threads, "a delayed write")
    for thread in threads:
        if ptrace(seize, thread, None, None) != 0:
            raise Skip("ptrace is unavailable")
        ptrace(interrupt, thread, None, None)
        os.waitpid(thread, any_thread)
    try:
        node.lab("disk", delay_micros=0)
        yield
    finally:
        for thread in threads:
            ptrace(detach, thread, None, None)


def heap_bytes(node):
    status = Path(f"/proc/{node.process.pid}/status").read_text()
    return int(status.split("RssAnon:")[1].split()[0]) * 1024


@cluster_case([DEFAULT_AP, AP_IN_CP, AP_IN_AP], sample=lambda placement: placement is DEFAULT_AP)
def hung_disk_applies_backpressure(cluster, placement):
    n1, _, n3 = cluster.nodes
    with hung_wal_thread(n3, lambda: put(n1, placement, [0])):
        wait_until(lambda: not n3.ready(), "n3 to be unready")
        before = heap_bytes(n3)
        for _ in range(30):  # 300 MB
            keys = put(n1, placement, range(100))
        assert (growth := heap_bytes(n3) - before) < 150 * MIB, growth
    cluster.wait_ready()
    cluster.wait_converged()
    wait_readable(n3, keys)


@cluster_case([4, 512], on="cp", size=1, flags=FLAGS, start=False,
              sample=lambda gibibytes: gibibytes == 4)
def all_keyspaces_fit_address_space(cluster, gibibytes):
    node, = cluster.nodes
    node.prefix = ["prlimit", f"--as={gibibytes << 30}", f"--stack={8 * MIB}"]
    cluster.bootstrap()
    for prefix in [AP_IN_CP.prefix, *(f"k{number}/" for number in range(63))]:
        node.cli("keyspace", "create", prefix, "--mode=ap")
        wait_until(lambda: node.redis("SET", prefix, "1"), f"keyspace {prefix}")
    keys = put(node, AP_IN_CP, range(200))  # more than the initial map holds
    cluster.placements = [AP_IN_CP]
    cluster.wait_ready()
    cluster.checkpoint()
    cluster.restart()
    wait_readable(node, keys)


main(jobs=2)
