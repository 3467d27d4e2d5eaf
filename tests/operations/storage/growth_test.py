"""Stores that have grown enough to hold sorted runs: crashes, backups, joins and old formats."""

import hashlib
import http.client
import json
import mmap
import os
import re
import socket
from pathlib import Path

from cluster import (AP_IN_CP, DEFAULT_AP, DEFAULT_CP, HOST, MODES, NEWEST_VERSION, Cluster, Skip,
                     assert_equal, cluster_case, eventually_equal, main, node_case, wait_until)

FLAGS = ["--memory-target-bytes=64MiB"]
KEYS = 60_000  # their tree exceeds the 8 MiB that a checkpoint may rewrite


def key_of(placement, number):
    return placement.prefix + hashlib.sha512(b"%d" % number).hexdigest() * 2


def fill(node, placement):
    """Sets the keys in random order. redis-py would take several times as long."""
    with socket.create_connection((HOST, node.port)) as connection:
        replies = connection.makefile("rb")
        for first in range(0, KEYS, 1000):
            connection.sendall("".join(f"SET {key_of(placement, number)} {number}\r\n"
                                       for number in range(first, first + 1000)).encode())
            assert_equal(replies.read(5000), b"+OK\r\n" * 1000)
    node.cluster.checkpoint()
    eventually_equal(lambda: node.status(placement)["table_bytes"], 0)


def change_scattered_keys(node, placement):
    """Writes a small checkpoint that touches most pages of the tree, so it must form a run.

    Whether the large checkpoints of fill() form runs depends on their timing.
    """
    changes = {number: None if number % 4 == 1 else "new" for number in range(0, KEYS, 7)}
    node.pipeline(("SET", key_of(placement, number), value) if value
                  else ("DEL", key_of(placement, number)) for number, value in changes.items())
    node.cluster.checkpoint()
    return changes


def has_written_runs(node, placement):
    with open(node.store(placement) / "base.lmdb", "rb") as file:
        return mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ).find(b"manifest") >= 0


def delete_scattered_keys(node, placement):
    """Deletes a row from many pages, in one command and therefore in one checkpoint."""
    eventually_equal(lambda: node.status(placement).get("tombstones", 0), 0)
    node.cluster.checkpoint()
    # An AP delete takes more memory, and all must fit in the memtable of a keyspace.
    changes = dict.fromkeys(range(3, KEYS, 11 if placement == DEFAULT_CP else 23))
    node.redis("DEL", *(key_of(placement, number) for number in changes))
    eventually_equal(lambda: node.status(placement).get("tombstones", 0), 0)
    # A full memtable starts the checkpoint, because a defragmentation would purge the tombstones.
    fillers = [f"{placement.prefix}filler{number}" for number in range(11)]
    for key in fillers:
        node.redis("SET", key, "v" * 1_000_000)
    node.redis("DEL", *fillers)
    return changes


def has_written_tombstones(node, placement):
    with open(node.store(placement) / "base.lmdb", "rb") as file:
        return mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ).find(b"format\3\0\0\0") >= 0


def check(node, placement, changes):
    numbers = [*range(0, KEYS, 97), *changes]
    commands = [("GET", key_of(placement, number)) for number in numbers]
    eventually_equal(lambda: node.pipeline(commands), [changes.get(n, str(n)) for n in numbers])
    kept = [key_of(placement, number) for number in range(KEYS) if changes.get(number, True)]
    prefix = placement.prefix + "ab"
    assert_equal(sorted(node.redis("KEYS", prefix + "*")),
                 sorted(key for key in kept if key.startswith(prefix)))
    eventually_equal(lambda: node.status(placement)["keys"], len(kept))


@cluster_case([DEFAULT_CP, DEFAULT_AP, AP_IN_CP], size=1, flags=FLAGS,
              sample=lambda placement: placement != DEFAULT_AP)
def runs_survive_a_crash_a_backup_and_a_join(cluster, placement):
    [node] = cluster.nodes
    fill(node, placement)
    changes = change_scattered_keys(node, placement)
    assert has_written_runs(node, placement)
    changes |= delete_scattered_keys(node, placement)
    wait_until(lambda: has_written_tombstones(node, placement), "tombstones in a run")
    with open(node.store(placement) / "base.lmdb", "rb") as backend:
        cluster.kill()
        os.posix_fadvise(backend.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)  # as after a reboot
    cluster.start()
    check(node, placement, changes)

    backup = cluster.directory / "backup"
    node.cli("backup", backup)
    with Cluster(cluster.mode, cluster.placements, size=1, start=False) as restored:
        restored.run("restore-backup", backup, *restored.nodes[0].serve_flags())
        restored.start()
        check(restored.nodes[0], placement, changes)
    check(cluster.add(), placement, changes)


def evict_unmapped_pages(path):
    with open(path, "rb") as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def http_pipeline(node, operations):
    """Sends all operations on one HTTP/1.1 connection before it reads a reply."""
    with socket.create_connection((HOST, node.port)) as connection:
        connection.sendall("".join(
            f"POST /api/v1/kv HTTP/1.1\r\nHost: x\r\nContent-Length: {len(body)}\r\n\r\n{body}"
            for body in map(json.dumps, operations)).encode())
        replies = connection.makefile("rb")
        for _ in operations:
            assert_equal(replies.readline(), b"HTTP/1.1 200 OK\r\n")
            length = int(http.client.parse_headers(replies)["Content-Length"])
            yield json.loads(replies.read(length))


@node_case(["cp"], flags=FLAGS)  # an AP node maps all its values after a start
def pipelined_http_writes_do_not_overtake_one_that_waits_for_a_page(node, _mode):
    placement, count = DEFAULT_CP, 600
    for number in range(count):  # large values share no page
        node.redis("SET", key_of(placement, number), "v" * 100_000)
    node.cluster.checkpoint()
    backend = node.store(placement) / "base.lmdb"
    node.cluster.stop()
    evict_unmapped_pages(backend)
    node.cluster.start()
    put = {"op": "put", "key": "hot"}
    for number in range(count):
        evict_unmapped_pages(backend)  # undoes the kernel's read-ahead
        cold_get = {"op": "get", "key": key_of(placement, number)}
        first, second = http_pipeline(node, [
            {"op": "txn", "success": [cold_get, put | {"value": "first"}]},
            put | {"value": "second"}])
        assert_equal((first["type"], second["type"]), ("txn", "put"))
        assert_equal(node.redis("GET", "hot"), "second")
    threads = Path(f"/proc/{node.process.pid}/task").glob("*/comm")
    if "capstan-loader\n" not in map(Path.read_text, threads):  # the first load starts it
        raise Skip("no request waited for a page, because the file stayed in memory")


@node_case(MODES, flags=[*FLAGS, "--max-cluster-version=1"])
def cluster_version_1_keeps_the_old_format(node, mode):
    placement = DEFAULT_CP if mode == "cp" else DEFAULT_AP
    fill(node, placement)
    change_scattered_keys(node, placement)
    assert not has_written_runs(node, placement)
    node.flags = FLAGS
    node.cluster.restart()
    eventually_equal(lambda: node.status()["cluster_version"], NEWEST_VERSION)
    if mode == "ap":
        wait_until(lambda: "conversion_complete" in node.log(), "the conversion")
        node.cluster.checkpoint()
    changes = change_scattered_keys(node, placement)
    assert has_written_runs(node, placement)
    check(node, placement, changes)


@node_case(MODES, flags=[*FLAGS, "--max-cluster-version=3"], sample=lambda mode: mode == "ap")
def cluster_version_3_writes_no_tombstones(node, mode):
    placement = DEFAULT_CP if mode == "cp" else DEFAULT_AP
    fill(node, placement)
    changes = change_scattered_keys(node, placement) | delete_scattered_keys(node, placement)
    node.cluster.checkpoint()
    check(node, placement, changes)
    node.cluster.stop()
    assert has_written_runs(node, placement)
    assert not has_written_tombstones(node, placement)


@node_case(MODES, flags=FLAGS)
def memory_is_exported(node, _mode):
    def anonymous_bytes():
        status = Path(f"/proc/{node.process.pid}/status").read_text()
        return int(re.search(r"RssAnon:\s+(\d+) kB", status)[1]) * 1024

    assert_equal(node.metrics()["capstan_memory_target_bytes"], 64 << 20)
    wait_until(lambda: abs(node.metrics()["capstan_anonymous_memory_bytes"] - anonymous_bytes())
               < 1 << 20, "the metric to match RssAnon")


main()
