"""Scrub, repair, limits, metrics and readiness cover the store of every placement."""

import json
import os
import shutil
import signal
import time
from pathlib import Path

import old_release
from cluster import (AP_IN_AP, AP_IN_CP, CP_IN_AP, DEFAULT_AP, DEFAULT_CP, MODES, PLACEMENTS,
                     Cluster, Refused, assert_equal, case, cluster_case, eventually_equal, main,
                     node_case, wait_until)

VALUE = "m" * 3000
SCRUB = "--scrub-interval=500ms"


def store_metric(node, name, placement):
    store = node.cluster.epoch(placement) if placement.mode == "ap" else 0
    return node.metrics()[f'capstan_store_{name}{{store="{store}",mode="{placement.mode}"}}']


def write_and_checkpoint(cluster):
    for placement in cluster.placements:
        cluster.nodes[0].redis("SET", placement.prefix + "k", VALUE)
    cluster.checkpoint()


def flip_a_bit(node, placement):
    with open(node.store(placement) / "base.lmdb", "r+b") as file:
        file.seek(file.read().index(VALUE.encode()) + 100)
        file.write(b"M")


def expect_repair(node, placement):
    """Waits for the repair, and checks that no other store was replaced."""
    wait_until(lambda: node.check_running() and "store_rebuilt" in node.log(), "the repair")
    (report,) = [line for line in node.log().splitlines() if "base_damaged" in line]
    assert report.endswith(f"store={node.store(placement)}"), report
    node.cluster.wait_ready()
    for each in node.cluster.placements:
        eventually_equal(lambda: node.redis("GET", each.prefix + "k"), VALUE)
    assert_equal(list(node.data.rglob("base.[dq]*")), [])


def refusal(node, *command):
    reply = node.redis(*command, check=False)
    return str(reply) if isinstance(reply, Refused) else ""


@cluster_case(PLACEMENTS, all_placements=True, flags=[SCRUB])
def a_scrub_repairs_only_the_corrupted_store(cluster, placement):
    write_and_checkpoint(cluster)
    flip_a_bit(cluster.nodes[0], placement)
    process = Path(f"/proc/{cluster.nodes[0].process.pid}")
    expect_repair(cluster.nodes[0], placement)
    # The scrub thread has a low priority, which the restarted process must not inherit.
    assert_equal(os.getpriority(os.PRIO_PROCESS, int(process.name)),
                 os.getpriority(os.PRIO_PROCESS, 0))
    assert_equal((process / "comm").read_text().strip(), Path(cluster.program).name[:15])


@cluster_case(PLACEMENTS, all_placements=True)
def a_read_repairs_only_the_corrupted_store(cluster, placement):
    node = cluster.nodes[2]
    write_and_checkpoint(cluster)
    node.stop()
    flip_a_bit(node, placement)
    node.start()
    assert_equal(wait_until(lambda: node.check_running()
                            and node.redis("GET", placement.prefix + "k")), VALUE)
    expect_repair(node, placement)


@case([None, *old_release.RELEASES], sample=lambda release: release is None)
def a_salvaged_increment_counts_once_beside_an_old_copy(release):
    """A given release must open the rebuilt stores afterwards."""
    hold = old_release.hold(release.cluster_version) if release else []
    with Cluster.of(DEFAULT_AP, flags=[SCRUB, *hold]) as cluster:
        node, *others = cluster.nodes

        def check():
            cluster.wait_converged()
            for each in cluster.nodes:
                eventually_equal(lambda: each.redis("GET", "count"), "11")
                assert_equal(sorted(each.redis("KEYS", "*")), ["count", DEFAULT_AP.prefix + "k"])
                assert_equal(each.redis("DBSIZE"), 2)

        node.redis("INCRBY", "count", 1)
        wait_until((node.data / "replicated").exists, "the marker")
        write_and_checkpoint(cluster)
        for other in others:
            other.stop()
        node.redis("INCRBY", "count", 10)
        node.stop()
        copy = node.copy_data()
        flip_a_bit(node, DEFAULT_AP)
        node.start()
        wait_until((node.data / "base.quarantined").exists, "the scrub")
        for other in others:
            other.start()
        expect_repair(node, DEFAULT_AP)
        check()
        if release:
            cluster.stop()
            for each in cluster.nodes:
                each.program, each.flags = old_release.program(release), []
        else:
            node.restore_data(copy)
        cluster.start()
        check()


@cluster_case([DEFAULT_AP, AP_IN_CP, AP_IN_AP], ["empty", "filled"], flags=[SCRUB])
def a_restore_finishes_the_salvage_of_its_source(cluster, placement, replica):
    n1, n2, n3 = cluster.nodes
    key = placement.prefix
    n1.redis("INCRBY", key + "count", 1)
    wait_until((n1.store(placement) / "replicated").exists, "the marker")
    write_and_checkpoint(cluster)
    n2.stop()
    n3.stop()
    n1.pipeline([("SET", key + "own", "v", "EXAT", 4_000_000_000), ("SADD", key + "set", "a"),
                 ("INCRBY", key + "own-count", 10)])
    n1.stop()
    flip_a_bit(n1, placement)
    n1.start()
    wait_until((n1.store(placement) / "base.quarantined").exists, "the scrub")
    n1.wait_listening()  # the restarted process handles SIGTERM only from here on
    if replica == "filled":  # the salvage still waits for n3
        n2.start()
        eventually_equal(lambda: n1.redis("GET", key + "count"), "1")
        assert_equal(n1.redis("GET", key + "own"), None)
    cluster.stop()

    with Cluster(cluster.mode, cluster.placements, size=1, start=False) as new:
        (node,) = new.nodes
        done = new.run("restore-backup", f"--from-data-dir={n1.data}", *node.serve_flags())
        assert "may be incomplete" in done.stderr, done.stderr
        new.start()
        eventually_equal(lambda: node.pipeline([
            ("GET", key + "own"), ("EXPIRETIME", key + "own"), ("SMEMBERS", key + "set"),
        ]), ["v", 4_000_000_000, ["a"]])
        # The node that counted is no member of the new cluster.
        eventually_equal(lambda: node.redis("MGET", key + "own-count", key + "count"), ["10", "1"])
        assert "own-count" not in node.cli("conflicts").stdout
        if replica == "filled":
            assert_equal(node.redis("MGET", key + "count", key + "k"), ["1", VALUE])


@node_case(on="ap", flags=["--max-reply-bytes=16MiB"])
def a_write_ledger_above_the_reply_limit_is_streamed(node):
    ids = {key: node.api("put", key=key, value="v")["write_id"] for key in "cadb"}
    short = node.json("/api/v1/ledger")
    assert_equal(short["survived"], [ids[key] for key in "abcd"])
    pairs = [word for key in range(1000) for word in (key, "v")]
    node.pipeline([("MSET", *pairs)] * 1300)
    text = node.http("/api/v1/books")[1]
    assert len(text) > 16 << 20, text[:1000]

    ledger = json.loads(text)
    assert_equal((list(ledger), ledger["type"]), (list(short), "books"))
    assert_equal([x for x in ledger["survived"] if x in ids.values()], short["survived"])
    actor, last = ids["b"].rsplit(":", 1)
    assert_equal(ledger["superseded"], [f"{actor}:{int(last) + 1 + i}" for i in range(1_299_000)])


@cluster_case(on="ap", size=2, flags=["--max-reply-bytes=16MiB"])
def a_large_page_of_conflicts_obeys_the_reply_limit(cluster):
    n1 = cluster.nodes[0]
    cluster.partition(n1)
    for node in cluster.nodes:
        node.pipeline(("SET", f"{i:08000}", node.name) for i in range(3200))
    cluster.heal()
    eventually_equal(lambda: n1.json("/api/v1/conflicts?limit=1")["total"], 3200)
    page = n1.json("/api/v1/conflicts?after=2000")["conflicts"]
    assert_equal([entry["number"] for entry in page], list(range(2001, 3001)))
    assert "--max-reply-bytes" in str(n1.http("/api/v1/conflicts?limit=3200"))[:1000]


@cluster_case([DEFAULT_AP, AP_IN_CP], flags=[SCRUB])
def corruption_of_every_replica_raises_the_alarm_and_keeps_the_files(cluster, placement):
    def alarms():
        return [node.metrics()["capstan_data_loss_alarm"] for node in cluster.nodes]

    # A collected tombstone proves that the node knows the earlier write to be on every member.
    key = placement.prefix + "k"
    cluster.nodes[0].pipeline([("SET", key, VALUE), ("SET", key + "2", 1), ("DEL", key + "2")])
    cluster.wait_converged()
    for node in cluster.nodes:
        eventually_equal(lambda: node.status(placement)["tombstones"], 0)
        wait_until((node.store(placement) / "replicated").exists, "the marker")
    cluster.checkpoint()
    for node in cluster.nodes:
        node.signal(signal.SIGSTOP)
    for node in cluster.nodes:
        flip_a_bit(node, placement)
        node.signal(signal.SIGCONT)
        wait_until((node.store(placement) / "base.quarantined").exists, "the scrub")
        node.kill()
    for _ in range(2):
        cluster.start()
        eventually_equal(alarms, [1, 1, 1])
        cluster.stop()
    for node in cluster.nodes:
        (node.store(placement) / "base.quarantined").unlink()  # the operator accepts the loss
    cluster.start()
    assert_equal(alarms(), [0, 0, 0])


@cluster_case([DEFAULT_CP, DEFAULT_AP], size=1, flags=[SCRUB])
def a_founder_that_started_alone_is_repaired(cluster, placement):
    founder = cluster.nodes[0]
    cluster.add()
    cluster.add()
    write_and_checkpoint(cluster)
    wait_until((founder.data / "replicated").exists, "the marker")
    flip_a_bit(founder, placement)
    expect_repair(founder, placement)


@cluster_case([DEFAULT_CP, CP_IN_AP], flags=[SCRUB])
def a_repair_waits_until_the_quorum_can_spare_the_node(cluster, placement):
    n1, n2, n3 = cluster.nodes
    write_and_checkpoint(cluster)
    n3.stop()
    cluster.wait_ready()
    flip_a_bit(n1, placement)
    wait_until(lambda: n1.log().count("scrub_failed") >= 2, "two scrubs")
    assert_equal(store_metric(n1, "corrupted", placement), 1)
    assert not n1.ready()
    assert any(f"{n1.store(placement)} is corrupted" in x for x in n1.status()["errors"])
    eventually_equal(lambda: n2.redis("SET", placement.prefix + "other", "1"), "OK")
    n3.start()
    expect_repair(n1, placement)


@case(["wiped", "witness"])
def a_repair_waits_for_a_peer_that_is_catching_up(setup):
    flags = [SCRUB, "--witness=n3"] if setup == "witness" else [SCRUB]
    with Cluster("cp", flags=flags, start=False) as cluster:
        n1, n2, n3 = cluster.nodes
        cluster.start(wait=False)
        eventually_equal(lambda: n1.redis("SET", "k", VALUE), "OK")
        n1.api("defragment")
        wait_until(lambda: VALUE.encode() in (n1.data / "base.lmdb").read_bytes(), "a checkpoint")
        n2.stop()
        if setup == "wiped":
            n2.wipe()
        eventually_equal(lambda: n1.redis("SET", "late", "1"), "OK")
        flip_a_bit(n1, DEFAULT_CP)
        wait_until(lambda: "scrub_failed" in n1.log(), "a scrub")
        cluster.partition(n1, n3)
        n2.start()
        n2.lab("disk", delay_micros=2_000_000, for_micros=2_000_000)
        n1.lab("heal")
        n3.lab("heal")
        wait_until(lambda: n1.check_running() and "store_rebuilt" in n1.log(), "the repair")
        for node in n1, n2:
            eventually_equal(lambda: node.redis("MGET", "k", "late"), [VALUE, "1"])


@cluster_case(on="cp", size=1, flags=["--max-cluster-version=1"])
def a_node_that_lost_its_member_list_activates_no_cluster_version(cluster):
    founder = cluster.nodes[0]
    cluster.add()
    cluster.add()
    wait_until((founder.data / "replicated").exists, "three voters")
    founder.stop()
    for file in founder.data / "base.lmdb", *founder.wal_segments(DEFAULT_CP):
        file.unlink()
    founder.flags = []
    cluster.start(founder)
    assert_equal([node.status()["cluster_version"] for node in cluster.nodes], [1, 1, 1])


@cluster_case([DEFAULT_CP, AP_IN_CP], size=1)
def the_only_replica_is_never_discarded(cluster, placement):
    (node,) = cluster.nodes
    write_and_checkpoint(cluster)
    flip_a_bit(node, placement)
    assert node.cli("get", placement.prefix + "k", check=False).returncode != 0
    assert_equal(node.wait_exit(), 74)
    assert f"cannot read stored data in {node.store(placement)}:" in node.log()
    assert VALUE[200:].encode() in (node.store(placement) / "base.lmdb").read_bytes()


@node_case(on="cp")
def a_store_that_cannot_open_is_reported_and_retried_once_a_second(node):
    (node.data / "keyspaces").write_text("")
    started = time.monotonic()
    node.cli("keyspace", "create", "a/", "--mode=ap", "--timeout=1s", check=False)
    wait_until(lambda: node.log().count("keyspace_closed") >= 3, "three attempts")
    assert node.log().count("keyspace_closed") <= time.monotonic() - started + 1
    code, checks = node.http("/readyz")
    assert code == 503 and f"cannot open the store {node.data}/keyspaces/" in checks, checks
    (node.data / "keyspaces").unlink()
    node.wait_ready()
    eventually_equal(lambda: node.redis("SET", "a/k", "v"), "OK")


@node_case([AP_IN_CP, CP_IN_AP])
def the_only_replica_of_a_deleted_keyspace_store_does_not_start_empty(node, placement):
    node.redis("SET", placement.prefix + "k", "v")
    node.stop()
    shutil.rmtree(node.store(placement))
    node.start()
    wait_until(lambda: "its files are missing" in node.http("/readyz")[1], "the report")
    assert refusal(node, "GET", placement.prefix + "k")


@cluster_case(on=AP_IN_AP)
def a_node_without_the_keyspace_list_is_not_ready(cluster):
    n1, n2, n3 = cluster.nodes
    cluster.stop()
    n2.wipe()
    n3.wipe()
    for node in n1, n2, n3:
        node.start()
    wait_until(lambda: "keyspace list" in refusal(n2, "GET", "k"), "a refusal")
    assert not n2.ready()
    assert any("keyspace list" in error for error in n2.status()["errors"])


@cluster_case(on=CP_IN_AP)
def an_ap_node_stays_ready_without_a_quorum_for_its_cp_keyspaces(cluster):
    node = cluster.nodes[0]
    cluster.partition(node)
    eventually_equal(lambda: store_metric(node, "ready", CP_IN_AP), 0)
    wait_until(lambda: any(x.startswith("CP keyspaces: ") for x in node.status()["errors"]))
    assert node.ready()
    node.json("/v3/maintenance/alarm", {})  # `etcdctl endpoint health` lists the alarms


@cluster_case(MODES, all_placements=True, size=1)
def metrics_and_the_slow_disk_fault_cover_every_store(cluster, mode):
    (node,) = cluster.nodes
    for placement in cluster.placements:
        before = node.metrics()["capstan_wal_written_bytes_total"]
        node.lab("disk", delay_micros=150_000, for_micros=60_000_000)
        started = time.monotonic()
        node.redis("SET", placement.prefix + "k", "v" * 100_000)
        assert time.monotonic() - started >= 0.15
        node.lab("heal")
        assert node.metrics()["capstan_wal_written_bytes_total"] >= before + 100_000
        assert_equal(store_metric(node, "keys", placement), 1)


@cluster_case(PLACEMENTS, size=1, start=False)
def reloaded_limits_reach_the_store(cluster, placement):
    (node,) = cluster.nodes
    file = cluster.directory / "node.toml"
    flags = [x for x in node.serve_flags() if not x.startswith("--free-bytes-min")]
    node.serve_flags = lambda: [*flags, f"--config={file}"]
    unlimited = "free-bytes-min = 1\n"
    quota = "quota-backend-bytes" if placement.mode == "cp" else "quota-ap-bytes"
    file.write_text(unlimited)
    cluster.bootstrap()
    key = placement.prefix + "k"
    node.redis("SET", placement.prefix + "large", "v" * 1_000_000)
    for limit in f"free-bytes-min = {2**60}", f"{unlimited}{quota} = 500000":
        file.write_text(limit)
        node.signal(signal.SIGHUP)
        wait_until(lambda: refusal(node, "APPEND", key, "v" * 100), f"a refusal under {limit}")
        node.redis("DEL", key)
        file.write_text(unlimited)
        node.signal(signal.SIGHUP)
        eventually_equal(lambda: node.redis("SET", key, "v"), "OK")


@node_case(on=CP_IN_AP, flags=["--auto-compaction-retention=1s"])
def a_cp_keyspace_is_compacted_automatically(node):
    node.pipeline(["SET", "c/k", n] for n in range(20))
    wait_until(lambda: node.status(CP_IN_AP)["compacted"] >= 20, "a compaction")
    assert_equal(node.redis("GET", "c/k"), "19")


main()
