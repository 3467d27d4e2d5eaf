"""Truncated, missing and foreign files in a data directory."""

import os
import shutil

from cluster import (AP_IN_AP, AP_IN_CP, CP_IN_AP, DEFAULT_AP, DEFAULT_CP, PLACEMENTS, Refused,
                     assert_equal, case, cluster_case, eventually_equal, main, node_case,
                     wait_until)

FLAGS = ["--wal-segment-bytes=1MiB"]


def segments(store):
    return sorted((store / "wal").glob("*.wal"))


def truncated_segment(store):
    os.truncate(segments(store)[-1], 20_000)


def no_newest_segment(store):
    segments(store)[-1].unlink()


def no_middle_segment(store):
    segments(store)[-2].unlink()


def no_oldest_segment(store):
    segments(store)[0].unlink()


def no_wal(store):
    shutil.rmtree(store / "wal")


def truncated_backend(store):
    os.truncate(store / "base.lmdb", (store / "base.lmdb").stat().st_size // 2)


def empty_backend(store):
    os.truncate(store / "base.lmdb", 0)


def no_backend(store):
    (store / "base.lmdb").unlink()


def no_store(store):
    shutil.rmtree(store)


BACKEND_LOSSES = [truncated_backend, empty_backend, no_backend]
LOSSES = [truncated_segment, no_newest_segment, no_middle_segment, no_oldest_segment, no_wal,
          *BACKEND_LOSSES]


def write_three_segments(cluster, placement, loss):
    values = {f"{placement.prefix}{number}": f"{number:05}" * 10_000 for number in range(50)}
    for key, value in values.items():
        wait_until(lambda: cluster.nodes[0].redis("SET", key, value), "a write")
        if len(cluster.nodes) > 1:
            cluster.wait_converged()  # keeps batches small, so that every node fills segments
    if loss in BACKEND_LOSSES:
        cluster.checkpoint()
    return values


def wrong_keys(node, values):
    replies = node.pipeline(("GET", key) for key in values)
    return [key for key, reply in zip(values, replies) if reply != values[key]]


@cluster_case(PLACEMENTS, LOSSES, flags=FLAGS, sample=lambda *pair: pair in [
    (DEFAULT_CP, truncated_segment), (CP_IN_AP, no_newest_segment), (DEFAULT_CP, no_backend),
    (DEFAULT_AP, no_wal), (AP_IN_CP, truncated_backend)])
def peers_repair(cluster, placement, loss):
    """Only n1 keeps the writes, so n2 and n3 must not elect a leader without it."""
    n1, n2, n3 = cluster.nodes
    n2.kill()
    values = write_three_segments(cluster, placement, loss)
    cluster.kill()
    loss(n3.store(placement))
    n2.start()
    n3.start()
    wait_until(lambda: any(event in n3.log(since_start=True)
                           for event in ("log_impaired", "base_damaged")), "a damage report")
    if placement.mode == "cp":
        n3.kill()
        n3.start()
        cluster.wait_connected()
        assert isinstance(n2.redis("SET", placement.prefix + "x", "1", check=False), Refused)
    cluster.start()
    for node in cluster.nodes:
        eventually_equal(lambda: wrong_keys(node, values), [])


@cluster_case(PLACEMENTS, LOSSES, size=1, flags=FLAGS, sample=lambda placement, loss:
              PLACEMENTS.index(placement) == LOSSES.index(loss) % len(PLACEMENTS))
def single_node_refuses(cluster, placement, loss):
    node, = cluster.nodes
    write_three_segments(cluster, placement, loss)
    node.kill()
    loss(node.store(placement))
    for _ in range(2):
        node.start(wait=False)
        reason = "but no WAL" if loss is no_wal else f"{node.store(placement)} is damaged"
        wait_until(lambda: reason in node.log(since_start=True), "the reason")
        if placement.is_keyspace:
            wait_until(lambda: not node.ready(), "the node to be unready")
            node.kill()
        else:
            assert node.wait_exit() > 0


@cluster_case([DEFAULT_AP, DEFAULT_CP], size=1, flags=FLAGS)
def single_node_refuses_an_old_backend(cluster, placement):
    node, = cluster.nodes
    backend = node.store(placement) / "base.lmdb"
    node.stop()
    old = backend.read_bytes()
    cluster.start()

    def oldest_segment_is_released():
        write_three_segments(cluster, placement, no_backend)
        return first not in segments(node.store(placement))
    first = segments(node.store(placement))[0]
    wait_until(oldest_segment_is_released, "the release of a WAL segment")
    node.kill()
    backend.write_bytes(old)
    node.start(wait=False)
    assert node.wait_exit() > 0
    assert "base.lmdb is older than the WAL" in node.log(since_start=True)


@case([AP_IN_CP, AP_IN_AP, CP_IN_AP])
def single_node_misses_keyspace(placement):
    single_node_refuses(placement, no_store)


@node_case(["wal/00000001", "member/snap/db"], on="cp", start=False)
def foreign_directory_is_refused(node, name):
    (node.data / name).parent.mkdir(parents=True)
    (node.data / name).write_text("x")
    before = sorted(node.data.rglob("*"))
    node.start(wait=False)
    assert node.wait_exit() > 0
    assert name.split("/")[0] in node.log()
    assert_equal(sorted(node.data.rglob("*")), before)


main(jobs=2)
