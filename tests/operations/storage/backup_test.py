"""Online backups, restores, and recovery from one data directory."""

import base64
import json
import shutil
import subprocess
import threading
from contextlib import contextmanager

from cluster import (AP_IN_CP, MODES, NEWEST_VERSION, Cluster, Skip, assert_equal, case,
                     cluster_case, eventually_equal, main, wait_until)

EXPIRY = 4_000_000_000


def fill(cluster):
    for prefix in (placement.prefix for placement in cluster.placements):
        for node in cluster.nodes:
            node.pipeline([("INCRBY", prefix + "count", 5), ("SADD", prefix + "set", node.name),
                           ("BOUNDED.ADD", prefix + "stock", 10)])
        cluster.nodes[0].pipeline([("SET", prefix + "ttl", "v", "EXAT", EXPIRY),
                                   ("SET", prefix + "gone", "v"), ("DEL", prefix + "gone"),
                                   ("ZADD", prefix + "zset", 2, "a", 1, "b")])
    cluster.wait_converged()


def check_contents(node, count=15):
    for prefix in (placement.prefix for placement in node.cluster.placements):
        eventually_equal(lambda: node.pipeline([
            ("GET", prefix + "count"), ("SCARD", prefix + "set"), ("EXPIRETIME", prefix + "ttl"),
            ("GET", prefix + "gone"), ("ZRANGE", prefix + "zset", 0, -1),
        ]), [str(count), 3, EXPIRY, None, ["b", "a"]], f"the keys under {prefix} on {node}")


@contextmanager
def restored(old, *arguments, size=1):
    with Cluster(old.mode, old.placements, size=size, start=False) as new:
        new.login = old.login
        for node in new.nodes:
            node.name = "new-" + node.name
        new.use_current_member_list()
        for node in new.nodes:
            new.restore_log = new.run("restore-backup", *arguments, *node.serve_flags()).stderr
        new.start()
        yield new


def switch(node, prefix, mode):
    wait_until(lambda: node.cli("switch-mode", prefix, f"--mode={mode}"), "the mode switch")


def check_later_operations(cluster):
    """Uses the old members' escrow rights, replaces a member and switches every keyspace."""
    first = cluster.nodes[0]
    for placement in cluster.placements:
        eventually_equal(lambda: first.redis("BOUNDED.TAKE", placement.prefix + "stock", 30), 0)
    added = cluster.add()
    for placement in cluster.placements:
        for node in (first, added):
            node.redis("INCR", placement.prefix + "count")
    for placement in cluster.placements:
        if placement.is_keyspace:
            switch(first, placement.prefix, "cp" if placement.mode == "ap" else "ap")
    for node in cluster.nodes:
        check_contents(node, 17)
    wait_until(lambda: cluster.remove(first) or True, "the removal")
    check_contents(added, 17)


@cluster_case(MODES, all_placements=True)
def backup_restores_everything(old, mode):
    fill(old)
    n1, file = old.nodes[0], old.directory / "backup"
    n1.json("/v3/lease/grant", {"ID": 7, "TTL": 5000})
    n1.json("/v3/kv/put", {"key": base64.b64encode(b"leased").decode(), "lease": 7})
    saved = json.loads(n1.cli("backup", file, "--json").stdout)
    assert_equal((saved["left_out"], saved["warnings"]), ([], []))
    old.kill()
    assert_equal(json.loads(old.run("backup", "--verify", file, "--json").stdout), saved)
    with restored(old, file, size=2) as new:
        for node in new.nodes:
            check_contents(node)
        assert_equal(node.redis("EXISTS", "leased"), 1)
        node.json("/v3/lease/revoke", {"ID": 7})
        assert_equal(node.redis("EXISTS", "leased"), 0)
        new.crash_and_restart()
        check_later_operations(new)


@cluster_case(MODES, all_placements=True)
def wiped_member_rejoins_a_restored_cluster(old, mode):
    fill(old)
    old.nodes[0].cli("backup", "backup")
    old.kill()
    with restored(old, old.directory / "backup", size=3) as new:
        new.wait_converged()
        new.nodes[0].wipe()
        new.start()
        check_contents(new.nodes[0])


@case(MODES)
def backup_needs_root_and_keeps_users(mode):
    if not shutil.which("etcdctl"):
        raise Skip("etcdctl is not installed")
    with Cluster(mode, size=1, auth=True) as old:
        n1, file = old.nodes[0], old.directory / "backup"
        n1.api("user_add", user="ann", password="secret")
        n1.redis("SET", "a", "1")
        for login in ([], ["--user=ann:secret"]):
            done = old.run("backup", file, f"--endpoints={n1.address}", *login, check=False)
            assert_equal((done.returncode, list(old.directory.glob("backup*"))), (4, []))
        subprocess.run(["etcdctl", f"--endpoints={n1.address}", "--user=" + ":".join(old.login),
                        "--dial-timeout=60s", "snapshot", "save", file],
                       check=True, capture_output=True)
        with restored(old, file) as new:
            def get(login):
                return str(new.nodes[0].redis("GET", "a", login=login, check=False))
            assert_equal([get(login)[:6] for login in (True, False, ("ann", "secret"))],
                         ["1", "NOAUTH", "NOPERM"])


@cluster_case(MODES, all_placements=True)
def last_member_gives_a_backup_and_a_directory(old, mode):
    fill(old)
    n1, n2, n3 = old.nodes
    n1.kill()
    n2.kill()
    n3.redis("SET", "a/unreplicated", "1")
    for output in (n3.cli("backup", "backup"), old.run("backup", "--verify", "backup")):
        for text in ("n1 was unreachable", "n2 was unreachable", "with a quorum"):
            assert text in output.stderr, output.stderr
    with Cluster(mode, size=1, start=False) as other:
        busy = other.run("restore-backup", f"--from-data-dir={n3.data}",
                         *other.nodes[0].serve_flags(), check=False)
        assert busy.returncode == 1 and "in use" in busy.stderr, busy
    n3.kill()
    with restored(old, old.directory / "backup") as new:
        assert "n1 was unreachable" in new.restore_log
        assert_equal(new.nodes[0].redis("GET", "a/unreplicated"), "1")
    with restored(old, f"--from-data-dir={n3.data}") as new:
        assert "WARNING" not in new.restore_log, new.restore_log
        assert_equal(new.nodes[0].redis("GET", "a/unreplicated"), "1")
        check_contents(new.nodes[0])
        check_later_operations(new)
    shutil.rmtree(n3.data / "keyspaces" / str(old.epochs["a/"]))
    with restored(old, f"--from-data-dir={n3.data}") as new:
        assert "WARNING: The source has no AP data for a/" in new.restore_log


@cluster_case(MODES, on=AP_IN_CP, size=1)
def directory_of_a_node_killed_during_a_switch_to(old, mode):
    n1 = old.nodes[0]
    if mode == "ap":
        switch(n1, "a/", "cp")
    n1.pipeline(("SET", f"a/{i}", i) for i in range(2000))
    n1.lab("disk", delay_micros=200_000, for_micros=60_000_000)
    thread = threading.Thread(
        target=lambda: n1.cli("switch-mode", "a/", f"--mode={mode}", "--timeout=5s",
                              check=False))
    thread.start()
    wait_until(lambda: any("leaving" in rule or "returning" in rule
                           for rule in n1.api("keyspaces")["keyspaces"]), "the switch to begin")
    n1.redis("SET", "a/2000", 2000)
    n1.kill()
    with restored(old, f"--from-data-dir={n1.data}") as new:
        for _ in range(2):
            assert_equal(new.nodes[0].redis("MGET", *(f"a/{i}" for i in range(1901, 2001))),
                         [str(i) for i in range(1901, 2001)])
            assert_equal(len(new.nodes[0].redis("KEYS", "a/*")), 2001)
            switch(new.nodes[0], "a/", mode)
    thread.join()


@cluster_case(MODES, ["backup", "--from-data-dir=n1"], size=1)
def a_restore_keeps_the_newest_cluster_version(old, mode, source):
    """An older cluster version would misread the rows, even before the other members start."""
    n1 = old.nodes[0]
    eventually_equal(lambda: n1.status()["cluster_version"], NEWEST_VERSION)
    n1.redis("SET", "a", "1", "EXAT", EXPIRY)
    assert_equal(json.loads(n1.cli("backup", "backup", "--json").stdout)["format"], NEWEST_VERSION)
    old.kill()
    with Cluster(mode, size=3 if source == "backup" else 1, start=False) as new:
        node = new.nodes[0]
        held = old.run("restore-backup", source, *node.serve_flags(),
                       f"--max-cluster-version={NEWEST_VERSION - 1}", check=False)
        assert_equal((held.returncode, node.data.exists()), (2, False))
        assert f"cluster version {NEWEST_VERSION}" in held.stderr, held
        old.run("restore-backup", source, *node.serve_flags())
        node.start()
        assert_equal(node.status()["cluster_version"], NEWEST_VERSION)


@cluster_case(MODES, size=1)
def bump_revision(old, mode):
    n1, file = old.nodes[0], old.directory / "backup"
    n1.pipeline([("SET", "a", 1), ("SET", "a", 2)])
    revision = n1.status()["revision"]
    n1.cli("backup", file)
    unused = old.new_node()
    for flags in (["--bump-revision=5"], ["--mark-compacted"], ["--bump-revision=-1"],
                  [f"--bump-revision={2**62}", "--mark-compacted"],
                  ["--mode=" + ("ap" if mode == "cp" else "cp")]):
        unused.flags = flags
        done = old.run("restore-backup", file, *unused.serve_flags(), check=False)
        assert_equal((done.returncode, unused.data.exists()), (2, False))
    with restored(old, file, "--bump-revision=1000000", "--mark-compacted") as new:
        node, key = new.nodes[0], base64.b64encode(b"a").decode()
        read = node.json("/v3/kv/range", {"key": key})
        assert_equal((int(read["header"]["revision"]), int(read["kvs"][0]["mod_revision"])),
                     (revision + 1_000_000, revision))
        watch = node.cli("watch", "a", f"--rev={revision + 200}", check=False)
        assert watch.returncode != 0 and "compacted" in watch.stderr, watch
        written = node.json("/v3/kv/put", {"key": key})
        assert_equal(int(written["header"]["revision"]), revision + 1_000_001)


@cluster_case(on="ap", size=1)
def damaged_backup_fails_verification(old):
    file, unused = old.directory / "backup", old.new_node()
    old.nodes[0].cli("backup", file)
    good = file.read_bytes()
    for bad in (good[:-512], good[:300] + bytes([good[300] ^ 1]) + good[301:], good * 2, b""):
        file.write_bytes(bad)
        for command in (["backup", "--verify"], ["restore-backup", *unused.serve_flags()]):
            done = old.run(*command, file, check=False)
            assert done.returncode == 1 and "cannot be used" in done.stderr, done
    assert not unused.data.exists()


main()
