"""Migration from and to a real etcd, whose answers are the expected values."""

import hashlib
import json
import random
import subprocess

from cluster import (AP_IN_CP, CP_IN_AP, DEADLINE, Cluster, Refused, assert_equal, case,
                     eventually_equal, main, wait_until)
from real_etcd import LOGINS, Client, Etcd, b64, snapshot_tool, tool


def assert_same(actual, expected):
    for name, value in expected.items():
        assert actual.get(name) == value, f"{name}: {actual.get(name)!r:.600} != {value!r:.600}"


def write_history(client, rng, steps):
    """Writes puts, range deletes, transactions and leases, and ends with a put."""
    keys = [b"a", b"a\0", b"\xff\xfe", b"long" * 200, *(b"k/%d" % i for i in range(8))]
    leases = []

    def put(key):
        value = rng.randbytes(rng.choice([0, 1, 10, 10, 300, 300, 9000]))
        return {"key": b64(key), "value": b64(value), "lease": rng.choice([0, 0, *leases])}

    for _ in range(steps):
        choice = rng.random()
        if choice < 0.45:
            client.call("kv/put", **put(rng.choice(keys)))
        elif choice < 0.55:
            first, last = sorted(rng.sample(keys, 2))
            client.call("kv/deleterange", key=b64(first), range_end=b64(last))
        elif choice < 0.8:
            client.call("kv/txn", success=[
                {"request_put": put(key)} if rng.random() < 0.7 else
                {"request_delete_range": {"key": b64(key)}} for key in rng.sample(keys, 4)])
        elif choice < 0.94 or not leases:
            leases.append(rng.randrange(1, 2**63))
            client.call("lease/grant", ID=leases[-1], TTL=rng.randrange(1000, 100_000))
        else:
            client.call("lease/revoke", ID=leases.pop(rng.randrange(len(leases))))
    client.put("last")


def write_compacted_history(client, seed):
    """Returns the compaction revision. Seed 0 has no compaction."""
    rng = random.Random(seed)
    write_history(client, rng, 50)
    compacted = client.revision() - rng.randrange(10) if seed else 0
    if compacted:
        client.call("kv/compaction", revision=compacted, physical=True)
    write_history(client, rng, 30)
    return compacted


def enable_auth(client):
    for name, password in LOGINS.items():
        client.call("auth/user/add", name=name, password=password)
    client.call("auth/user/add", name="certified", options={"no_password": True})
    for role in ("root", "reads", "unused"):
        client.call("auth/role/add", name=role)
    for perm in ({"permType": "READ", "key": b64("k/"), "range_end": b64("k0")},
                 {"permType": "WRITE", "key": b64("inbox")},
                 {"permType": "READWRITE", "key": b64("z"), "range_end": b64("\0")}):
        client.call("auth/role/grant", name="reads", perm=perm)
    client.call("auth/user/grant", user="root", role="root")
    client.call("auth/user/grant", user="reader", role="reads")
    client.call("auth/enable")


def assert_refused(text, function, *arguments, **keywords):
    try:
        function(*arguments, **keywords)
    except Refused as error:
        assert text in str(error), error
    else:
        raise AssertionError(f"expected a refusal with {text!r}")


def check_auth(port):
    assert_refused("user name is empty", Client(port).keys)
    assert_refused("authentication failed", Client, port, "reader", "wrong")
    reader = Client(port, "reader")
    reader.call("kv/range", key=b64("k/1"))
    assert_refused("permission denied", reader.put, "k/1")
    assert_refused("permission denied", reader.call, "kv/range", key=b64("inbox"))


def restore(cluster, *arguments):
    for node in cluster.nodes:
        done = cluster.run("restore-backup", *arguments, *node.serve_flags())
    cluster.start()
    return done


def export(cluster, *flags):
    backup, snapshot = cluster.directory / "backup", cluster.directory / "exported"
    cluster.nodes[0].cli("backup", backup)
    return snapshot, cluster.run("export-etcd", backup, snapshot, *flags, check=False)


def exported(cluster, *flags):
    snapshot, done = export(cluster, *flags)
    assert done.returncode == 0, done.stderr
    return snapshot


@case(range(6), sample=lambda seed: seed == 1)
def import_keeps_everything(seed):
    with Cluster("cp", size=2, start=False) as cluster, Etcd(cluster.directory) as etcd:
        original = Client(etcd.port)
        compacted = write_compacted_history(original, seed)
        restore(cluster, etcd.save())
        n1, n2 = (Client(node.port) for node in cluster.nodes)
        assert_same(n1.contents(compacted), original.contents(compacted))
        assert_equal(n1.call("maintenance/hash")["hash"], n2.call("maintenance/hash")["hash"])

        # The same requests have the same effects on both.
        for client in (original, n2):
            client.call("lease/revoke", ID=max(client.leases().items(), key=lambda x: x[1][1])[0])
            compacted = write_compacted_history(client, seed + 100)
        cluster.crash_and_restart()
        added = Client(cluster.add().port)
        # Unlike Capstan, etcd 3.4.23 removes the deletes at the revision that it compacts.
        assert_same(added.contents(compacted + 1), original.contents(compacted + 1))
        assert_equal(n1.call("maintenance/alarm").get("alarms", []), [])


@case(range(6), sample=lambda seed: seed == 1)
def export_keeps_everything(seed):
    with Cluster("cp", size=1) as cluster:
        original = Client(cluster.nodes[0].port)
        compacted = write_compacted_history(original, seed)
        snapshot = exported(cluster)
        status = json.loads(snapshot_tool("status", snapshot, "--write-out=json"))
        assert_equal(status["revision"], original.revision())
        etcd = Etcd(cluster.directory, snapshot)
        copy = Client(etcd.port)
        with etcd:
            assert_same(copy.contents(compacted), original.contents(compacted))
            for client in (original, copy):
                compacted = write_compacted_history(client, seed + 100)
        with etcd:
            assert_same(copy.contents(compacted + 1), original.contents(compacted + 1))


@case
def etcd_compacts_a_deep_exported_tree():
    with Cluster("cp", size=1) as cluster:
        node = cluster.nodes[0]
        node.pipeline(("SET", f"k{i % 50}", "v" * 1500) for i in range(1000))
        original = Client(node.port)
        with Etcd(cluster.directory, exported(cluster)) as etcd:
            copy = Client(etcd.port)
            copy.call("kv/compaction", revision=copy.revision(), physical=True)
            assert_equal(copy.keys(), original.keys())
            snapshot_tool("status", etcd.save())


@case
def passwords_survive_a_round_trip():
    with Cluster("cp", size=2, start=False) as cluster:
        with Etcd(cluster.directory) as etcd:
            Client(etcd.port).put("k/1")
            enable_auth(Client(etcd.port))
            expected = Client(etcd.port, "root").contents()
            snapshot = etcd.save("root")
        cluster.login = ("root", LOGINS["root"])
        restore(cluster, snapshot)
        check_auth(cluster.nodes[0].port)
        root = Client(cluster.nodes[0].port, "root")
        root.port = cluster.nodes[1].port  # the members share the token key
        assert_same(root.contents(), expected)
        with Etcd(cluster.directory, exported(cluster)) as etcd:
            check_auth(etcd.port)
            assert_same(Client(etcd.port, "root").contents(), expected)


@case
def imported_lease_expires_and_bumped_revision_is_exported():
    with Cluster("cp", size=1, start=False) as cluster:
        with Etcd(cluster.directory) as etcd:
            client = Client(etcd.port)
            client.put("kept")
            kept = client.keys()
            client.call("lease/grant", ID=5, TTL=2)
            client.put("leased", lease=5)
            snapshot = etcd.save()
        restore(cluster, snapshot, "--bump-revision=1000", "--mark-compacted")
        client = Client(cluster.nodes[0].port)
        eventually_equal(client.keys, kept)
        assert_equal((client.revision(), client.keys(1002)), (1004, "compacted"))

        # The last revision has no change that etcd can hold.
        cluster.nodes[0].pipeline([("SADD", "set", "a"), ("DEL", "set")])
        with Etcd(cluster.directory, exported(cluster)) as etcd:
            copy = Client(etcd.port)
            assert_equal((copy.revision(), copy.keys(), copy.keys(1002)), (1006, kept, "compacted"))
            snapshot = etcd.save()
        cluster.nodes[0].wipe()
        restore(cluster, snapshot)
        assert_equal((client.revision(), client.keys()), (1006, kept))


@case
def unusable_snapshots_write_nothing():
    with Cluster("cp", size=1, start=False) as cluster:
        node = cluster.nodes[0]

        def refused(cause, *arguments):
            assert_refused(cause, cluster.run, "restore-backup", *node.serve_flags(), *arguments)
            assert not node.data.exists()

        with Etcd(cluster.directory) as etcd:
            client, database = Client(etcd.port), etcd.data / "member/snap/db"
            client.put("kept")
            for key, value, cause in ((b"\xff\xffx", "v", "begins with two 0xff bytes"),
                                      ("k" * 70_000, "v", "is 70000 bytes long")):
                client.put(key, value)
                refused(cause, etcd.save())
                client.call("kv/deleterange", key=b64(key))
                client.call("kv/compaction", revision=client.revision(), physical=True)
            refused("a running etcd has locked it", database, "--skip-hash-check")
            expected, good = (client.revision(), client.keys()), etcd.save().read_bytes()

        file = cluster.directory / "damaged"
        no_meta = good[:40] + bytes(8000) + good[8040:-32]
        flipped = good[:9000] + bytes([good[9000] ^ 1]) + good[9001:]
        for content, cause in ((good[:-1], "its size is invalid"), (good[:8192], "it is truncated"),
                               (good[:-32], "add --skip-hash-check"), (flipped, "SHA-256 mismatch"),
                               (no_meta + hashlib.sha256(no_meta).digest(), "no meta page")):
            file.write_bytes(content)
            refused(cause, file)
        file.write_bytes(good)
        refused("--mode=cp is required", file, "--mode=ap")
        refused("add --skip-hash-check", database)
        refused("member/snap/db with --skip-hash-check", f"--from-data-dir={etcd.data}")
        assert_refused("capstan restore-backup FILE", cluster.run, "serve", *node.serve_flags(),
                       f"--data-dir={etcd.data}")
        assert not (etcd.data / "identity").exists()

        assert "WARNING" in restore(cluster, database, "--skip-hash-check").stderr
        assert_equal((Client(node.port).revision(), Client(node.port).keys()), expected)


@case
def export_names_everything_that_it_omits():
    with Cluster.of(AP_IN_CP, size=1, auth=True) as cluster:
        node = cluster.nodes[0]
        node.pipeline([("SET", "plain", "1"), ("SET", "session", "2", "EX", 5000),
                       ("HSET", "hash", "f", "v", "g", "w"), ("RPUSH", "list", "x"),
                       ("SADD", "deleted", *range(2000)), ("DEL", "deleted"), ("SET", "a/k", "3")])
        node.cli("keyspace", "create", "moved/", "--mode=cp")
        node.redis("SET", "moved/k", "4")
        wait_until(lambda: node.cli("switch-mode", "moved/", "--mode=ap"))
        kinds = "ap-keyspaces,collections,ttls,passwords,auth"
        for flags in ([], ["--omit=ap-keyspaces,collections,ttls,passwords"]):
            snapshot, done = export(cluster, *flags)
            assert_equal((done.returncode, done.stdout.splitlines()), (1, [
                "ap-keyspaces\ta/", "ap-keyspaces\tmoved/", "ttls\tsession", "collections\thash",
                "collections\tlist", "passwords\troot", "auth\troot"]))
            assert f"add --omit={kinds}\n" in done.stderr, done.stderr
            assert not list(cluster.directory.glob("exported*"))
        assert_equal(export(cluster, "--omit=hashes")[1].returncode, 2)
        assert_refused("would overwrite", cluster.run, "export-etcd", "backup", "./backup")

        with Etcd(cluster.directory, exported(cluster, f"--omit={kinds}")) as etcd:
            client = Client(etcd.port)
            assert_equal([kv["key"] for kv in client.keys()], [b64("plain"), b64("session")])
            client.call("auth/user/changepw", name="root", password=LOGINS["root"])
            client.call("auth/enable")
            Client(etcd.port, "root").put("k")


@case
def export_takes_the_cp_keyspaces_of_an_ap_cluster():
    with Cluster("ap", size=1) as cluster:
        assert "has only AP data" in export(cluster)[1].stderr
    with Cluster.of(CP_IN_AP, size=1, auth=True) as cluster:
        cluster.nodes[0].pipeline([("SET", "c/k", "1"), ("SET", "other", "2")])
        assert_equal(export(cluster)[1].stdout.splitlines(), [
            "ap-keyspaces\t(default keyspace)", "auth\t(all users and roles of the AP cluster)"])
        with Etcd(cluster.directory, exported(cluster, "--omit=ap-keyspaces,auth")) as etcd:
            assert_equal([kv["key"] for kv in Client(etcd.port).keys()], [b64("c/k")])


def save_with_etcdctl(node, name):
    path = node.cluster.directory / name
    return path, subprocess.Popen(
        [tool("etcdctl"), f"--endpoints={node.address}", "--dial-timeout=60s", "snapshot", "save",
         path], env={"ETCDCTL_API": "3"}, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


@case
def the_snapshot_call_serves_etcd_and_loses_nothing():
    reads = [("HGETALL", "hash"), ("PEXPIRETIME", "ttl"), ("GET", AP_IN_CP.prefix + "k")]
    with Cluster.of(AP_IN_CP, size=1) as cluster, Cluster("cp", size=1, start=False) as restored, \
            Cluster("cp", size=1, start=False) as returned:
        node = cluster.nodes[0]
        client = Client(node.port)
        for number in range(300):  # more than one batch of the restore
            client.put(f"large/{number}", random.randbytes(10_000))
        client.call("kv/deleterange", key=b64("large/1"), range_end=b64("large/2"))
        node.pipeline([("HSET", "hash", "f", "v"), ("SET", "ttl", "v", "EX", 5000),
                       ("SET", AP_IN_CP.prefix + "k", "v")])
        large = {"key": b64("large/"), "range_end": b64("large0"),
                 "revision": client.revision() - 3}
        expected, expected_reads = client.call("kv/range", **large)["kvs"], node.pipeline(reads)
        saves = [save_with_etcdctl(node, f"overlapping-{i}") for i in range(3)]
        assert_equal([process.wait(DEADLINE) for _, process in saves], [0, 0, 0])
        snapshot = saves[0][0]
        assert snapshot.stat().st_size < 2 * 300 * 10_000

        status = json.loads(snapshot_tool("status", snapshot, "--write-out=json"))
        assert_equal(status["revision"], client.revision())
        with Etcd(cluster.directory, snapshot) as etcd:
            assert Client(etcd.port).call("kv/range", **large)["kvs"] == expected
            Client(etcd.port).put("later")
            later = etcd.save()
        assert "AP keys under" in cluster.run("backup", "--verify", snapshot).stdout
        restore(restored, snapshot)
        assert Client(restored.nodes[0].port).call("kv/range", **large)["kvs"] == expected
        eventually_equal(lambda: restored.nodes[0].pipeline(reads), expected_reads)
        # etcd has kept the extra bucket, which is outdated now.
        restore(returned, later)
        assert_equal(returned.nodes[0].redis("GET", "later"), "v")


@case
def etcd_refuses_a_capstan_directory():
    with Cluster("cp", size=1) as cluster:
        cluster.stop()
        etcd = Etcd(cluster.directory)
        done = subprocess.run([*etcd.command, f"--data-dir={cluster.nodes[0].data}"], env={},
                              capture_output=True, text=True, timeout=DEADLINE / 3)
        assert done.returncode != 0 and "not a directory" in done.stderr, done.stderr
        cluster.start()


main(jobs=2)
