"""AP writes that only a removed or replaced member holds: `import-writes` and `members remove`."""

import json
import time
from concurrent.futures import ThreadPoolExecutor

from cluster import (AP_IN_AP, AP_IN_CP, DEFAULT_AP, DEFAULT_CP, Cluster, assert_equal,
                     cluster_case, eventually_equal, main, wait_until)

AP_PLACEMENTS = [DEFAULT_AP, AP_IN_CP, AP_IN_AP]


def run(node, prefix, script):
    """Runs commands that are separated by semicolons. '@' stands for the prefix."""
    return node.pipeline([command.split() for command in script.replace("@", prefix).split(";")])


def isolate(cluster, node):
    cluster.wait_converged()
    cluster.partition(node)
    cluster.wait_ready(*cluster.others(node))


def give_up(cluster, node, how):
    """Ends an isolated member without a handover, and returns its directory."""
    if how == "removed":
        cluster.remove(node)
        node.lab("heal")
        assert_equal(node.wait_exit(), 0)
        assert "capstan import-writes" in node.log()
        return node.copy_data()
    node.kill()
    directory = node.copy_data()
    node.wipe()
    cluster.start(node)
    return directory


def imported(node, directory, placement, *flags):
    report = json.loads(node.cli("import-writes", directory, "--json", *flags).stdout)
    prefix = placement.prefix if placement.is_keyspace else ""
    entry, = (entry for entry in report["keyspaces"] if entry["prefix"] == prefix)
    return entry["outcome"], entry["keys"]


@cluster_case(AP_PLACEMENTS, ["removed", "replaced"], auth=True,
              sample=lambda *case: case in [(DEFAULT_AP, "removed"), (AP_IN_CP, "replaced")])
def import_merges_each_write_once(cluster, placement, how):
    n1, n2, n3 = cluster.nodes
    prefix = placement.prefix
    run(n1, prefix, "SET @gone v; SET @deleted v; INCRBY @n 1; RPUSH @l a")
    isolate(cluster, n3)
    run(n3, prefix, "DEL @gone; SET @deleted late; SET @both late; INCRBY @n 10; RPUSH @l b;"
                    "HSET @h f v; EXPIRE @h 9000")
    large = "x" * 1_400_000
    n3.pipeline([("SET", f"{prefix}large{i}", large) for i in range(3)])
    directory = give_up(cluster, n3, how)
    run(n1, prefix, "DEL @deleted; SET @both new; INCRBY @n 100")

    assert_equal(imported(n1, directory, placement, "--dry-run"), ("ok", 9))
    assert_equal(n1.redis("GET", prefix + "n"), "101")
    assert_equal(imported(n1, directory, placement), ("ok", 9))
    assert_equal(imported(n2, directory, placement), ("ok", 0))
    cluster.crash_and_restart()
    for node in cluster.running():
        assert_equal(run(node, prefix, "MGET @gone @deleted @both @n; LRANGE @l 0 -1; HGETALL @h"),
                     [[None, None, "new", "111"], ["a", "b"], ["f", "v"]])
        assert 8000 < node.redis("TTL", prefix + "h") <= 9000
        assert node.redis("GET", prefix + "large2") == large
    lost = json.loads(n2.cli("conflicts", "--json").stdout)["conflicts"]
    assert_equal(sorted(one["key"] for one in lost), [prefix + "both", prefix + "deleted"])


@cluster_case(AP_PLACEMENTS, sample=lambda placement: placement is AP_IN_CP)
def import_lists_a_renewed_key_that_has_expired(cluster, placement):
    n1, _, n3 = cluster.nodes
    prefix = placement.prefix
    fields = " ".join(f"f{i} 1" for i in range(600))  # several requests look for them
    run(n1, prefix, f"HSET @h a 1 b 1 {fields}; EXPIRE @h 900; SET @kept v EX 900")
    isolate(cluster, n3)
    run(n3, prefix, "EXPIRE @h 9000; EXPIRE @kept 9000")
    directory = give_up(cluster, n3, "replaced")
    run(n1, prefix, "PEXPIRE @h 1")
    eventually_equal(lambda: n1.redis("DBSIZE"), 1)
    run(n1, prefix, "HSET @h b 2; EXPIRE @h 900")
    assert_equal(imported(n1, directory, placement), ("ok", 2))
    lost = json.loads(n1.cli("conflicts", "--json").stdout)["conflicts"]
    assert_equal(len(lost), 602)  # with the field a and the deadline
    n1.cli("restore", lost[0]["loser_id"])
    assert_equal(run(n1, prefix, "HMGET @h a b; HLEN @h"), [["1", "2"], 602])
    assert 8000 < n1.redis("TTL", prefix + "h") <= 9000


@cluster_case(on=AP_IN_AP)
def import_names_what_it_cannot_merge(cluster):
    n1, _, n3 = cluster.nodes

    def fails(node, directory, code, cause):
        done = node.cli("import-writes", directory, check=False)
        assert done.returncode == code and cause in done.stderr, done

    isolate(cluster, n3)
    run(n3, "", "SET a/k v; SET plain v")
    n3.kill()
    directory = n3.copy_data()
    fails(n1, directory, 1, "a current member")
    fails(n1, "missing", 2, "cannot open the data directory")
    with Cluster("ap", size=1) as other:
        fails(other.nodes[0], directory, 2, "belongs to the cluster")
    assert_equal(run(n1, "", "GET a/k; GET plain"), [None, None])
    wait_until(lambda: cluster.remove(n3) or True, "the removal")
    wait_until(lambda: n1.cli("keyspace", "drop", "a/", "--confirm=a/"))
    fails(n1, directory, 1, "the keyspace was dropped")
    assert_equal(run(n1, "", "GET a/k; GET plain"), [None, "v"])


@cluster_case(AP_PLACEMENTS, ["switched", "nested"], auth=True,
              sample=lambda *case: case in [(AP_IN_CP, "switched"), (DEFAULT_AP, "nested")])
def import_lists_the_writes_to_keys_that_have_moved(cluster, placement, how):
    n1, n2, n3 = cluster.nodes
    prefix = placement.prefix + "in/"
    run(n3, prefix, "SET @gone v; HSET @h old v; SADD @s old")
    isolate(cluster, n3)
    run(n3, prefix, "DEL @gone; SET @k v EX 9000; INCRBY @n 5; HSET @h f v; HDEL @h old;"
                    "SADD @s m; SREM @s old")
    directory = give_up(cluster, n3, "removed")
    name = placement.prefix if placement.is_keyspace else "--default"
    change = ["switch-mode", name] if how == "switched" else ["keyspace", "create", prefix]
    wait_until(lambda: n1.cli(*change, "--mode=cp"))
    assert "conflict log: 5" in n1.cli("import-writes", directory).stdout
    n2.cli("import-writes", directory)
    cluster.crash_and_restart()
    lost = json.loads(n2.cli("conflicts", "--json").stdout)["conflicts"]
    assert_equal(len(lost), 8)
    for write in {one["key"]: one["loser_id"] for one in lost}.values():
        n1.cli("restore", write)
    assert_equal(run(n1, prefix, "MGET @gone @k @n; HGETALL @h; SMEMBERS @s"),
                 [[None, "v", "5"], ["f", "v"], ["m"]])
    assert 8000 < n1.redis("TTL", prefix + "k") <= 9000


@cluster_case(on=AP_IN_CP)
def import_reads_a_member_that_has_seen_the_switch(cluster):
    n1, _, n3 = cluster.nodes
    run(n3, "a/", "INCRBY @n 10; SET @t v EX 9000")
    isolate(cluster, n3)
    run(n3, "a/", "INCRBY @n 5; PERSIST @t")
    cluster.remove(n3)
    wait_until(lambda: n1.cli("switch-mode", "a/", "--mode=cp"))
    n3.lab("heal")
    n3.wait_exit()
    n1.cli("import-writes", n3.data)
    lost = json.loads(n1.cli("conflicts", "--json").stdout)["conflicts"]
    errors = {one["key"]: n1.cli("restore", one["loser_id"], check=False).stderr for one in lost}
    assert "unknown part of the amount 15" in errors["a/n"], errors
    assert_equal(run(n1, "a/", "GET @n; TTL @t"), ["10", -1])


@cluster_case(on=DEFAULT_AP)
def import_refuses_an_earlier_cluster_with_the_same_flags(cluster):
    n1, _, n3 = cluster.nodes
    isolate(cluster, n3)
    n3.redis("SET", "k", "v")
    cluster.kill()
    directory = n3.copy_data()
    for node in cluster.nodes:
        node.wipe()
    cluster.start()
    done = n1.cli("import-writes", directory, check=False)
    assert done.returncode == 2 and "founding ID" in done.stderr, done
    assert_equal(n1.redis("GET", "k"), None)


@cluster_case(AP_PLACEMENTS, sample=lambda placement: placement == DEFAULT_AP)
def removal_waits_for_an_explicit_timeout(cluster, placement):
    n1, _, n3 = cluster.nodes
    isolate(cluster, n3)
    n3.redis("SET", placement.prefix + "k", "v")
    with ThreadPoolExecutor() as pool:
        removal = pool.submit(n1.cli, "members", "remove", "n3", "--confirm=n3", "--timeout=60s")
        time.sleep(3)  # the partition outlasts the default wait
        cluster.heal()
        assert "lost" not in removal.result().stdout
    eventually_equal(lambda: n1.redis("GET", placement.prefix + "k"), "v")


@cluster_case([DEFAULT_CP, *AP_PLACEMENTS],
              sample=lambda placement: placement in (DEFAULT_AP, AP_IN_CP))
def a_complete_handover_leaves_nothing_to_import(cluster, placement):
    n1, _, n3 = cluster.nodes
    n3.redis("SET", placement.prefix + "k", "v")
    cluster.remove(n3)
    assert_equal(n3.wait_exit(), 0)
    assert "was removed from the cluster" in n3.log() and "may hold" not in n3.log(), n3.log()
    eventually_equal(lambda: n1.redis("GET", placement.prefix + "k"), "v")


@cluster_case(on=DEFAULT_AP)
def removal_gives_up_after_the_timeout(cluster):
    n1, _, n3 = cluster.nodes
    n3.kill()
    start = time.monotonic()
    done = n1.cli("members", "remove", "n3", "--confirm=n3", "--timeout=4s")
    assert time.monotonic() - start >= 4 and "capstan import-writes" in done.stdout, done


main()
