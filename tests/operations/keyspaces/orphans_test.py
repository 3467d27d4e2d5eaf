"""Acknowledged AP writes that did not reach their keyspace: orphans and misrouted writes."""

import json
import shutil
import signal
import time

from cluster import (AP_IN_AP, AP_IN_CP, CP_IN_AP, DEADLINE, DEFAULT_AP, Cluster, assert_equal,
                     cluster_case, eventually_equal, happens_within, main, wait_until)

LONG = 100_000  # seconds; a TTL that does not end during a test


def run(node, script):
    """Runs commands that are separated by semicolons, and returns their replies."""
    return node.pipeline([command.split() for command in script.split(";") if command.strip()])


def ttl_of(node, key):
    """The TTL, rounded to 1000 s. -1: the key has none. -2: the key does not exist."""
    seconds = node.redis("TTL", key)
    return seconds if seconds < 0 else round(seconds, -3)


def contents(node, key):
    read = {"none": "GET @", "string": "GET @", "set": "SMEMBERS @", "hash": "HGETALL @",
            "list": "LRANGE @ 0 -1"}
    value, = run(node, read[node.redis("TYPE", key)].replace("@", key))
    return " ".join(sorted(value)) if isinstance(value, list) else value


def switch_without(cluster, absent):
    first = cluster.others(absent)[0]
    wait_until(lambda: first.cli("switch-mode", "a/", "--mode=cp", f"--without={absent}"))


def heal_and_wait_for_report(cluster):
    cluster.heal()
    for node in cluster.running():
        wait_until(lambda: all(rule["mode"] == "cp" and not rule.get("without")
                               for rule in node.api("keyspaces")["keyspaces"]), "the report")


# Before the partition, on the absent member, on the majority, and the resulting contents and TTL.
TTL_CONFLICTS = [
    ("", "SET @ v PX 300", "", None, -2),
    ("", "SET @ v EX 5000", "", "v", 5000),
    ("SET @ x", "SET @ v PX 300", "", None, -2),
    ("SET @ x", "EXPIRE @ 5000", "", "x", 5000),
    ("SET @ x EX 9000", "PERSIST @", "", "x", -1),
    ("SET @ x EX 9000", "SET @ v", "", "v", -1),
    ("SET @ x EX 9000", "SET @ v KEEPTTL", "", "v", 9000),
    ("SET @ x EX 9000", "EXPIRE @ 5000", "", "x", 5000),
    ("SET @ x EX 9000", "PEXPIRE @ 300", "", None, -2),
    ("SET @ x EX 9000", "EXPIRE @ 5000", "EXPIRE @ 7000", "x", 7000),
    ("SET @ x EX 9000", "EXPIRE @ 7000", "EXPIRE @ 5000", "x", 7000),
    ("SET @ x EX 9000", "EXPIRE @ 5000", "PERSIST @", "x", -1),
    ("SET @ x EX 9000", "PERSIST @", "EXPIRE @ 5000", "x", -1),
    ("SET @ x EX 9000", "SET @ v KEEPTTL", "EXPIRE @ 5000", "v", 9000),
    ("SET @ x", "EXPIRE @ 5000", "SET @ w", "w", -1),
    ("RPUSH @ x; EXPIRE @ 7000", "RPUSH @ y", "LPOP @", "y", 7000),
    ("SET @ x", "PEXPIRE @ 300", "SET @ w", "w", -1),
    ("SET @ x", "SET @ v", "EXPIRE @ 5000", "v", -1),
    ("", "INCRBY @ 3; EXPIRE @ 5000", "", "3", 5000),
    ("", "INCRBY @ 3; PEXPIRE @ 300", "", None, -2),
    ("", "INCRBY @ 3; PEXPIRE @ 300", "INCR @; EXPIRE @ 5000", "1", 5000),
    ("INCRBY @ 10", "PEXPIRE @ 300", "INCR @", "1", -1),
    ("", "HSET @ f v; EXPIRE @ 5000", "", "f v", 5000),
    ("", "HSET @ f v; PEXPIRE @ 300", "", None, -2),
    ("SADD @ x", "SADD @ a; PEXPIRE @ 300", "SADD @ b", "b", -1),
    ("SADD @ x", "EXPIRE @ 5000", "SADD @ b", "b x", 5000),
    ("SADD @ x; EXPIRE @ 9000", "SADD @ a; PERSIST @", "", "a x", -1),
    ("SET @ x EX 9000", "DEL @; SADD @ a; EXPIRE @ 5000", "", "a", 5000),
    ("HSET @ e x; EXPIRE @ 9000", "DEL @; HSET @ f v", "", "f v", -1),
    ("SADD @ x; EXPIRE @ 9000", "SREM @ x; SADD @ a", "", "a", -1),
    ("SADD @ x", "SADD @ a", "EXPIRE @ 5000", "a x", 5000),
]


@cluster_case(["merge", "heal"], on=AP_IN_CP)
def concurrent_ttls_resolve_as_in_ap_mode(cluster, how):
    """With `heal`, the keyspace stays in AP mode, which verifies the expected results."""
    n1, _, n3 = cluster.nodes

    def write(node, column):
        for number, row in enumerate(TTL_CONFLICTS):
            run(node, row[column].replace("@", f"a/{number}"))

    def differences():
        found = [(row, contents(n1, f"a/{number}"), ttl_of(n1, f"a/{number}"))
                 for number, row in enumerate(TTL_CONFLICTS)]
        return [(row[:3], *result) for row, *result in found if tuple(result) != row[3:]]

    write(n1, 0)
    cluster.wait_converged()
    cluster.partition(n3)
    write(n3, 1)
    write(n1, 2)
    time.sleep(0.4)  # the short TTLs end
    if how == "heal":
        cluster.heal()
        return eventually_equal(differences, [])
    switch_without(cluster, n3)
    heal_and_wait_for_report(cluster)
    assert "All orphaned writes were merged" in n1.cli("keyspace", "merge-orphans", "a/").stdout
    assert_equal(differences(), [])


@cluster_case(on=AP_IN_CP)
def a_replaced_ttl_is_no_renewal(cluster):
    n1, _, n3 = cluster.nodes
    run(n1, f"SADD a/set old; EXPIRE a/set {LONG}")
    cluster.wait_converged()
    cluster.partition(n3)
    n3.redis("SADD", "a/set", "new")
    n1.redis("PEXPIRE", "a/set", 300)
    eventually_equal(lambda: n1.status(AP_IN_CP)["keys"], 0)
    switch_without(cluster, n3)
    heal_and_wait_for_report(cluster)
    n1.cli("keyspace", "merge-orphans", "a/")
    assert_equal((contents(n1, "a/set"), ttl_of(n1, "a/set")), ("new", -1))


@cluster_case(on=CP_IN_AP)
def a_delete_is_merged_beside_a_concurrent_increment(cluster):
    n1, _, n3 = cluster.nodes
    run(n1, "INCRBY count 14; HINCRBY hash f 14")
    cluster.wait_converged()
    cluster.partition(n3)
    run(n1, "INCRBY count 3; HINCRBY hash f 3")
    run(n3, "DEL count hash")
    wait_until(lambda: n1.cli("switch-mode", "--default", "--mode=cp", "--without=n3"))
    heal_and_wait_for_report(cluster)
    n1.cli("keyspace", "merge-orphans", "--default")
    assert_equal(run(n1, "GET count; HGET hash f"), ["3", "3"])


@cluster_case(["before", "after"], on=AP_IN_CP)
def an_excluded_member_reports_the_keys_that_it_has_renewed(cluster, expiry):
    """The other members expire the keys before or after the switch."""
    n1, _, n3 = cluster.nodes
    keys = ["a/hash", "a/set", "a/counter", "a/string", "a/persisted", "a/deleted"]
    run(n1, """HSET a/hash f v; SADD a/set m; INCRBY a/counter 3; SET a/string v;
               SET a/persisted v; SET a/deleted v""")
    ttl = 5 if expiry == "before" else 10
    n1.pipeline([("EXPIRE", key, ttl) for key in keys])
    deadline = time.monotonic() + ttl
    cluster.wait_converged()
    cluster.partition(n3)
    assert_equal(n3.pipeline([("EXPIRE", key, LONG) for key in keys]), [1] * len(keys))
    n3.redis("PERSIST", "a/persisted")
    n1.redis("DEL", "a/deleted")
    if expiry == "after":
        switch_without(cluster, n3)
    time.sleep(max(deadline + 2 - time.monotonic(), 0))
    if expiry == "before":
        switch_without(cluster, n3)
    heal_and_wait_for_report(cluster)
    listed = n1.cli("keyspace", "orphans", "a/", "--plain").stdout.splitlines()
    written = {fields[1].split()[0] for fields in (line.split("\t") for line in listed)
               if fields[2] == "written"}
    assert_equal(written, set(keys) - {"a/deleted"})
    if expiry == "before":
        n1.cli("keyspace", "merge-orphans", "a/")
        assert_equal([(contents(n1, key), ttl_of(n1, key)) for key in keys],
                     [("f v", LONG), ("m", LONG), ("3", LONG), ("v", LONG), ("v", -1), (None, -2)])


WRITES = {"string": "SET @ %", "counter": "INCRBY @ %", "hash": "HSET @ % v", "set": "SADD @ %",
          "zset": "ZADD @ 1 %", "list": "RPUSH @ %"}


@cluster_case(["before", "after"], on=AP_IN_CP)
def a_merge_revives_no_removed_key(cluster, removal):
    """Clients or deadlines remove the keys in CP mode, before or after the report."""
    n1, _, n3 = cluster.nodes

    def each_type(node, case, script):
        for kind, write in WRITES.items():
            run(node, script.replace("W", write, 1).replace("@", f"a/{case}/{kind}")
                .replace("%", "1" if node is n1 else "2"))

    def remove():
        each_type(n1, "renewed", "SET @ new; DEL @")
        each_type(n1, "deleted", "DEL @")
        each_type(n1, "expired", "PEXPIRE @ 1")
        each_type(n1, "replaced", "SET @ new")

    for case, ttl in ("renewed", 2), ("replaced", 2), ("deleted", LONG), ("expired", LONG):
        each_type(n1, case, f"W; EXPIRE @ {ttl}")
    deadline = time.monotonic() + 2
    cluster.wait_converged()
    cluster.partition(n3)
    for case in "renewed", "replaced":
        each_type(n3, case, f"EXPIRE @ {LONG}")
    for case in "deleted", "expired":
        each_type(n3, case, f"W; EXPIRE @ {LONG}")
    time.sleep(max(deadline + 1 - time.monotonic(), 0))
    switch_without(cluster, n3)
    if removal == "before":
        remove()
    heal_and_wait_for_report(cluster)
    if removal == "after":
        remove()
    eventually_equal(lambda: n1.redis("KEYS", "a/expired/*"), [])
    n1.cli("keyspace", "merge-orphans", "a/")
    replaced = sorted(f"a/replaced/{kind}" for kind in WRITES)
    assert_equal(sorted(n1.redis("KEYS", "a/*")), replaced)
    assert_equal({contents(n1, key) for key in replaced}, {"new"})
    assert_equal(n1.redis("DEL", *replaced), len(replaced))
    assert_equal(n1.redis("KEYS", "a/*"), [])


@cluster_case(on=DEFAULT_AP)
def a_write_after_a_drop_stays(cluster):
    n1, _, n3 = cluster.nodes
    for number in range(10):
        prefix = f"q{number}/"
        wait_until(lambda: n1.cli("keyspace", "create", prefix, "--mode=ap"))
        dropped = wait_until(lambda: n1.cli("keyspace", "drop", prefix, f"--confirm={prefix}"))
        assert "warning" not in dropped.stderr, dropped.stderr
        n3.redis("SET", prefix + "key", "v")
        eventually_equal(lambda: n1.redis("GET", prefix + "key"), "v")
    wait_until(lambda: n1.cli("keyspace", "create", "q/", "--mode=ap"))
    cluster.partition(n3)
    dropped = wait_until(lambda: n1.cli("keyspace", "drop", "q/", "--confirm=q/"))
    assert "n3 has not confirmed the drop" in dropped.stderr, dropped.stderr


@cluster_case(on=AP_IN_CP)
def a_drop_warns_only_of_a_frozen_member(cluster):
    asked = cluster.leader()
    frozen = cluster.others(asked)[0]
    frozen.signal(signal.SIGSTOP)
    try:
        wait_until(lambda: f"{frozen} is disconnected" in asked.log(since_start=True))
        dropped = wait_until(lambda: asked.cli("keyspace", "drop", "a/", "--confirm=a/",
                                               "--timeout=5s"))
    finally:
        frozen.signal(signal.SIGCONT)
    assert_equal([line.split()[1] for line in dropped.stderr.splitlines()
                  if line.startswith("warning:")], [str(frozen)])


@cluster_case(on=AP_IN_CP)
def a_merge_sees_what_happened_after_the_report(cluster):
    n1, _, n3 = cluster.nodes
    run(n1, f"SET a/deleted x EX {LONG}; SET a/persisted x EX {LONG}; SET a/early x")
    cluster.wait_converged()
    cluster.partition(n3)
    run(n3, f"""SET a/rewritten v EX {LONG}; SET a/kept v EX {LONG}; DEL a/deleted;
                EXPIRE a/persisted 5000; EXPIRE a/early 5000""")
    n3.pipeline([("SADD", "a/large", *range(2500)), ("EXPIRE", "a/large", LONG)])
    switch_without(cluster, n3)
    n1.redis("SET", "a/early", "w")
    run(n3, "SET a/session v PX 3000; SADD a/visitors v; PEXPIRE a/visitors 3000")
    deadline = time.monotonic() + 3
    heal_and_wait_for_report(cluster)
    run(n1, "SET a/rewritten w; PERSIST a/persisted; SET other x")
    n1.api("compact", revision=n1.status()["revision"])
    time.sleep(max(deadline - time.monotonic(), 0))

    n1.cli("keyspace", "merge-orphans", "a/")
    assert_equal(run(n1, "GET a/session; EXISTS a/visitors; INCR a/deleted; SCARD a/large"),
                 [None, 0, 1, 2500])
    expected = {"kept": LONG, "large": LONG, "rewritten": -1, "deleted": -1, "persisted": -1,
                "early": -1}
    assert_equal({key: ttl_of(n1, "a/" + key) for key in expected}, expected)
    left = n1.cli("keyspace", "orphans", "a/", "--plain").stdout.splitlines()
    assert_equal(sorted(line.split("\t")[1:3] for line in left),
                 [["a/early", "expires"], ["a/persisted", "expires"], ["a/rewritten", "expires"],
                  ["a/rewritten", "written"]])


@cluster_case(on=AP_IN_CP)
def a_restore_from_a_data_directory_keeps_unreported_orphans(cluster):
    n1, _, n3 = cluster.nodes
    n1.redis("INCRBY", "a/count", 10)
    cluster.wait_converged()
    cluster.partition(n3)
    run(n3, f"INCRBY a/count 3; SET a/text v EX {LONG}")
    n3.pipeline([("SADD", "a/large", *range(30_000))])
    switch_without(cluster, n3)
    cluster.heal()
    # The report takes several Raft entries. n3 applies the switch before its WAL holds it, but it
    # begins the report only afterwards.
    assert happens_within(DEADLINE, lambda: n1.api("keyspace_orphans", prefix="a/").get("orphans"))
    cluster.kill()

    with Cluster("cp", [AP_IN_CP], size=1, start=False) as restored:
        node, = restored.nodes
        done = restored.run("restore-backup", f"--from-data-dir={n3.data}", *node.serve_flags())
        assert "not restored" not in done.stdout + done.stderr, done
        restored.start()
        node.cli("keyspace", "merge-orphans", "a/")
        assert_equal(run(node, "GET a/count; GET a/text; SCARD a/large"), ["13", "v", 30_000])
        assert_equal(ttl_of(node, "a/text"), LONG)


@cluster_case([AP_IN_CP, AP_IN_AP], sample=lambda placement: placement is AP_IN_CP)
def an_old_copy_keeps_what_it_accepts_after_a_switch(cluster, _placement):
    n1, n2, n3 = cluster.nodes
    kept = n3.data / "orphaned" / f"keyspace-{cluster.epochs['a/']}"
    n3.redis("SET", "a/early", "v")
    cluster.wait_converged()
    n3.stop()
    copy = n3.copy_data()
    cluster.start()
    wait_until(lambda: n1.cli("switch-mode", "a/", "--mode=cp"))
    n1.redis("SET", "a/switched", "v")
    cluster.stop()
    n3.restore_data(copy)
    n3.start()
    wait_until(lambda: n3.redis("SET", "a/late", "v", "EX", LONG), "a write without peers")
    n3.kill()
    cluster.start()
    wait_until(lambda: f"{kept} may hold AP writes" in str(n3.status()["warnings"]), "the warning")
    assert_equal(run(n3, "GET a/early; GET a/late"), ["v", None])
    assert not any((node.data / "orphaned").exists() for node in (n1, n2))
    n1.cli("restore", n1.cli("conflicts", "a/late", "--plain").stdout.split("\t")[1])
    assert_equal([n1.redis("GET", "a/late"), ttl_of(n1, "a/late")], ["v", LONG])

    with Cluster("ap", size=1, start=False) as restored:
        node, = restored.nodes
        restored.run("restore-backup", f"--from-data-dir={kept}", *node.serve_flags())
        restored.start()
        assert_equal([node.redis("GET", "a/late"), ttl_of(node, "a/late")], ["v", LONG])
    shutil.rmtree(kept)
    assert_equal(n3.status().get("warnings", []), [])


# Writes to a new key, and commands that read all of it. A node that has never reached a member
# refuses lists and fractional increments.
TYPES = {
    "string": ("SET @ v", "GET @"),
    "expiring": ("SET @ v PXAT 4000000000000", "GET @; PEXPIRETIME @"),
    "counter": ("SET @ 10; INCRBY @ 2; INCRBY @ 3", "GET @"),
    "hash": ("HSET @ f v; HINCRBY @ n 2; PEXPIREAT @ 4000000000000", "HGETALL @; PEXPIRETIME @"),
    "set": ("SADD @ a b c; SREM @ b", "SMEMBERS @"),
    "zset": ("ZADD @ 1 a 2 b", "ZRANGE @ 0 -1 WITHSCORES"),
    "json": (r'JSON.SET @ $ {"a":{"q\"":[1]},"n":1}; JSON.NUMINCRBY @ $.n 2', "JSON.GET @"),
    "hyperloglog": ("PFADD @ " + " ".join(map(str, range(200))), "PFCOUNT @"),
    "flag": ("FLAG.ENABLE @", "FLAG.GET @"),
    "extremes": ("MAX.SET @ 7; MIN.SET @ -1.5", "MAX.GET @; MIN.GET @"),
    "bounded": ("BOUNDED.ADD @ 4", "BOUNDED.ADD @ 1"),
    "remove_wins": ("RW.ADD @ a b", "RW.MEMBERS @"),
    "siblings": ("MV.SET @ a", "EXISTS @"),
}


def start_wiped_and_alone(cluster, node):
    """Pauses the other members. Their ports still accept connections."""
    node.wipe()
    for other in cluster.others():
        other.signal(signal.SIGSTOP)
    node.start()
    wait_until(lambda: node.redis("SET", "default", "v"), "a write without peers")


def resume(cluster):
    for node in cluster.running():
        node.signal(signal.SIGCONT)


@cluster_case([CP_IN_AP, AP_IN_AP], sample=lambda placement: placement is CP_IN_AP)
def misrouted_writes_are_reported_and_restorable(cluster, placement):
    n1, _, n3 = cluster.nodes
    prefix = placement.prefix

    def each_type(node, part, where):
        return {name: run(node, scripts[part].replace("@", where + name))
                for name, scripts in TYPES.items()}

    def lost_writes():
        lines = n1.cli("conflicts", "--plain").stdout.splitlines()
        return {line.split()[0]: line.split("\t")[1] for line in lines}

    n1.redis("INCRBY", prefix + "shared", 10)
    start_wiped_and_alone(cluster, n3)
    each_type(n3, 0, prefix)
    n3.redis("INCRBY", prefix + "shared", 5)
    resume(cluster)
    keys = {prefix + name for name in [*TYPES, "shared"]}
    eventually_equal(lambda: set(lost_writes()), keys, "the conflict log")
    labels = {line.split("\t")[4] for line in n1.cli("conflicts", "--plain").stdout.splitlines()}
    assert_equal(labels, {"(misrouted write)", "(misrouted increment)"})
    for node in cluster.nodes:
        eventually_equal(lambda: node.redis("DBSIZE"), 2, f"DBSIZE on {node}")
    report = json.loads(n1.cli("heal-report", "--json").stdout)
    assert_equal((report["survived"], report["unaccounted"]), (1, 0))
    assert report["lost"] > 200, report

    cluster.crash_and_restart()
    lost = lost_writes()
    assert_equal(set(lost), keys)
    for write_id in lost.values():
        n1.cli("restore", write_id)
    each_type(n1, 0, prefix + "model/")
    assert_equal(each_type(n1, 1, prefix), each_type(n1, 1, prefix + "model/"))
    assert_equal(n1.redis("GET", prefix + "shared"), "15")


@cluster_case(on="ap")
def rows_that_a_keyspace_takes_along_are_not_misrouted(cluster):
    n1, _, n3 = cluster.nodes
    n1.pipeline(("SET", f"a/{number}", "v", "EX", LONG) for number in range(3000))
    n1.cli("keyspace", "create", "a/", "--mode=ap")
    eventually_equal(lambda: n3.redis("DBSIZE"), 3000)
    wait_until(lambda: n1.cli("keyspace", "drop", "a/", "--confirm=a/"))
    eventually_equal(lambda: len(n3.api("keyspaces")["keyspaces"]), 1)
    n3.redis("SET", "a/0", "after the drop")
    n1.cli("keyspace", "create", "c/", "--mode=cp")
    time.sleep(2.5)  # two passes over the default store
    assert_equal(n1.cli("conflicts", "--plain").stdout, "")
    assert_equal(run(n1, "GET a/0; DBSIZE"), ["after the drop", 1])


main()
