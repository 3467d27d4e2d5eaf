"""A keyspace evicts at its quota. The expectations are those of Redis's maxmemory-policy."""

import itertools
import random

from cache_support import MIB, info, keyspace, set_quota, used_bytes
from cluster import (AP_IN_CP, CP_IN_AP, DEFAULT_AP, DEFAULT_CP, MODES, PLACEMENTS, Refused,
                     assert_equal, cluster_case, eventually_equal, main, wait_until)

QUOTA = 4 * MIB
DEFAULTS = [DEFAULT_CP, DEFAULT_AP]
FLAGS = ["--durability=none"]
NAMES = random.Random(1)
WRITES = {
    "strings": lambda key: ("SET", key, "v" * 1000),
    "small_strings": lambda key: ("SET", key, "v" * 60, "EX", 3600),
    "large_strings": lambda key: ("SET", key, "v" * 100_000),
    "hashes": lambda key: ("HSET", key, *itertools.chain(*((i, "v" * 100) for i in range(10)))),
    "long_lists": lambda key: ("RPUSH", key, *["v" * 10] * 3000),
}


def size_of(command):
    return sum(len(str(word)) for word in command[1:])


def flood(nodes, placement, write, total, between=lambda: None):
    """Writes `total` bytes under random names, in turns of 2% of the quota. None may be refused."""
    turn = max(1, QUOTA // 50 // size_of(write(placement.prefix + "0" * 16)))
    for node in itertools.cycle(nodes):
        commands = [write(f"{placement.prefix}{NAMES.getrandbits(64):016x}") for _ in range(turn)]
        node.pipeline(commands)
        between()
        if (total := total - sum(map(size_of, commands))) <= 0:
            return


def present(node, keys):
    return node.redis("EXISTS", *keys)


def assert_within_quota(cluster, placement):
    cluster.wait_converged()

    def is_within(node):
        share = used_bytes(node, placement) / QUOTA
        assert 0.7 < share <= 1, f"{share:.0%} of the quota"
        return True

    for node in cluster.running():
        wait_until(lambda node=node: is_within(node), f"the size on {node}")


SAMPLE = {(DEFAULT_CP, "strings", "down"), (DEFAULT_AP, "strings", "down"),
          (AP_IN_CP, "large_strings", "up"), (CP_IN_AP, "large_strings", "up")}


@cluster_case(PLACEMENTS, WRITES, ["up", "down"], sample=lambda *values: values in SAMPLE,
              flags=FLAGS)
def ten_quotas_refuse_no_write_and_keep_the_hot_keys(cluster, placement, kind, member):
    set_quota(cluster, placement, QUOTA, "allkeys-lru")
    if member == "down":
        (cluster.leader(placement) if placement.mode == "cp" else cluster.nodes[0]).kill()
        wait_until(lambda: all(node.redis("SET", placement.prefix + "probe", 1)
                               for node in cluster.running()), "a write on each node")
    hot = [f"{placement.prefix}{number * 2**56:016x}-hot" for number in range(200)]
    reader = cluster.running()[-1]  # in AP mode, another node evicts
    reader.pipeline(("SET", key, "h" * 500) for key in hot)
    flood(cluster.running(), placement, WRITES[kind], 10 * QUOTA,
          lambda: assert_equal(reader.redis("MGET", *hot).count(None), 0))
    assert_within_quota(cluster, placement)

    cluster.start()
    assert_within_quota(cluster, placement)
    cluster.wait_converged()
    assert_equal([present(node, hot) for node in cluster.nodes], [len(hot)] * 3)
    wait_until(lambda: len({used_bytes(node, placement) for node in cluster.nodes}) == 1,
               "equal sizes")
    assert int(info(reader)["evicted_keys"]) > 0


@cluster_case(on=DEFAULT_AP, flags=FLAGS)
def both_sides_of_a_partition_evict_and_agree_afterwards(cluster):
    n1, _, n3 = cluster.nodes
    set_quota(cluster, DEFAULT_AP, QUOTA, "allkeys-lru")
    cluster.partition(n3)
    flood([n1], DEFAULT_AP, WRITES["strings"], 2 * QUOTA)
    flood([n3], DEFAULT_AP, WRITES["strings"], 3 * QUOTA)
    assert used_bytes(n3, DEFAULT_AP) < 1.2 * QUOTA
    cluster.heal()
    assert_within_quota(cluster, DEFAULT_AP)
    wait_until(lambda: len({tuple(node.redis("KEYS", "*")) for node in cluster.nodes}) == 1,
               "equal keys")
    assert_equal(n1.cli("conflicts").stdout, "")


POLICIES = ["allkeys-lfu", "allkeys-random", "volatile-lru", "volatile-lfu", "volatile-random",
            "volatile-ttl"]


@cluster_case(DEFAULTS, POLICIES, size=1, flags=FLAGS,
              sample=lambda placement, policy: DEFAULTS[POLICIES.index(policy) % 2] == placement)
def each_policy_keeps_its_keys(cluster, placement, policy):
    node, = cluster.nodes
    set_quota(cluster, placement, QUOTA, policy)
    lasting, late, used, idle = ([f"d/{number:x}-{name}" for number in range(100)]
                                 for name in ("lasting", "late", "used", "idle"))
    node.pipeline(("SET", key, "v" * 1000) for key in lasting)
    for keys, ttl in (late, 90_000), (used, 1000), (idle, 1000):
        node.pipeline(("SET", key, "v" * 1000, "EX", ttl) for key in keys)
    flood([node], placement, lambda key: ("SET", key, "v" * 1000, "EX", 5000), 5 * QUOTA,
          lambda: node.redis("MGET", *used))
    assert_within_quota(cluster, placement)
    kept = {"lasting": present(node, lasting), "late": present(node, late),
            "used": present(node, used), "idle": present(node, idle)}
    protected = {"lasting": policy.startswith("volatile"), "late": policy == "volatile-ttl",
                 "used": policy.endswith(("lru", "lfu")), "idle": False}
    for name, count in kept.items():
        assert count == 100 if protected[name] else count < 50, kept
    assert_equal(node.redis("CONFIG", "GET", "maxmemory*"),
                 ["maxmemory", str(QUOTA), "maxmemory-policy", policy])


@cluster_case(DEFAULTS, ["noeviction", "volatile-lru"], size=1, flags=FLAGS)
def without_a_candidate_the_quota_refuses_writes(cluster, placement, policy):
    node, = cluster.nodes
    set_quota(cluster, placement, QUOTA, policy)
    replies = []
    for first in range(0, 8000, 40):
        replies += node.pipeline([("SET", f"d/{first + i}", "v" * 1000) for i in range(40)],
                                 check=False)
    refusals = [str(reply) for reply in replies if isinstance(reply, Refused)]
    assert refusals and all(text.startswith("OOM ") and "--quota" in text for text in refusals), \
        set(refusals)
    assert_equal(node.redis("DBSIZE"), replies.count("OK"))
    assert QUOTA <= used_bytes(node, placement) < 1.15 * QUOTA
    node.redis("DEL", *(f"d/{i}" for i in range(1000)))
    eventually_equal(lambda: node.redis("SET", "d/new", 1), "OK")


@cluster_case(MODES, all_placements=True, flags=FLAGS)
def eviction_touches_no_other_keyspace(cluster, mode):
    node, placement = cluster.nodes[0], {"cp": DEFAULT_CP, "ap": DEFAULT_AP}[mode]
    node.cli("keyspace", "create", "d/8", f"--mode={mode}")
    node.cli("keyspace", "set", "--database=0", f"--quota={QUOTA}", "--eviction=allkeys-random")
    cluster.wait_ready()
    prefixes = [other.prefix for other in cluster.placements if other.is_keyspace] + ["d/8-"]
    others = {prefix: [f"{prefix}{i}" for i in range(100)] for prefix in prefixes}
    node.pipeline(("SET", key, "v") for keys in others.values() for key in keys)
    node.pipeline([("SELECT", 3), *(("SET", i, "v") for i in range(100))])
    flood([node], placement, lambda key: ("SET", key.replace("d/8", "d/x"), "v" * 1000), 4 * QUOTA)
    assert_within_quota(cluster, placement)
    assert_equal([present(node, keys) for keys in others.values()], [100] * len(others))
    assert_equal(node.pipeline([("SELECT", 3), ("DBSIZE",)])[1], 100)


@cluster_case(on=AP_IN_CP, flags=FLAGS)
def a_switch_a_restart_and_a_backup_keep_the_quota_and_the_size(cluster):
    node = cluster.nodes[0]
    set_quota(cluster, AP_IN_CP, QUOTA, "allkeys-lru")
    for name in "strings", "hashes", "long_lists":
        flood([node], AP_IN_CP, WRITES[name], QUOTA // 16)
    size = used_bytes(node, AP_IN_CP)
    assert size > QUOTA * 3 // 16

    def restore():
        backup = cluster.directory / "backup"
        node.cli("backup", backup)
        for each in cluster.nodes:
            each.wipe()
            cluster.run("restore-backup", backup, *each.serve_flags())
        cluster.start()

    for event in (lambda: node.cli("switch-mode", "a/", "--mode=cp"), cluster.crash_and_restart,
                  lambda: node.cli("switch-mode", "a/", "--mode=ap"), cluster.crash_and_restart,
                  restore):
        event()
        cluster.wait_ready()
        for each in cluster.nodes:
            eventually_equal(lambda each=each: used_bytes(each, AP_IN_CP), size)
        assert_equal(keyspace(node, AP_IN_CP)["eviction"], "allkeys-lru")
    flood(cluster.nodes, AP_IN_CP, WRITES["strings"], 2 * QUOTA)
    assert_within_quota(cluster, AP_IN_CP)


@cluster_case(DEFAULTS, flags=FLAGS)
def each_node_notifies_of_an_eviction(cluster, placement):
    listener = cluster.nodes[2].connect()
    listener.send_command("CONFIG", "SET", "notify-keyspace-events", "Eegx")
    assert_equal(listener.read_response(), "OK")
    listener.send_command("PSUBSCRIBE", "__keyevent@0__:*")
    listener.read_response()
    set_quota(cluster, placement, 10_000, "allkeys-lru")
    cluster.nodes[1].pipeline(("SET", f"d/{i}", "v" * 1000) for i in range(12))
    _, _, channel, key = listener.read_response()
    listener.disconnect()
    assert_equal((channel, cluster.nodes[2].redis("EXISTS", key)), ("__keyevent@0__:evicted", 0))


@cluster_case(DEFAULTS, size=1, flags=FLAGS)
def a_value_that_cannot_fit_evicts_nothing(cluster, placement):
    node, = cluster.nodes
    set_quota(cluster, placement, QUOTA, "allkeys-lru")
    node.pipeline(("SET", i, "v" * 1000) for i in range(100))
    for command in ("SET", "big", "v" * QUOTA), ("RPUSH", "big", *["v" * (QUOTA // 4)] * 4):
        assert str(node.redis(*command, check=False)).startswith("OOM ")
    assert_equal(node.redis("DBSIZE"), 100)


@cluster_case(on=DEFAULT_CP, size=1, flags=FLAGS)
def another_keyspace_neither_lifts_a_quota_nor_falls_to_its_eviction(cluster):
    node, = cluster.nodes
    node.pipeline(("SET", f"d/{i}", 1) for i in range(50_000))
    set_quota(cluster, DEFAULT_CP, MIB)
    size = sum(len(f"d/{i}") + 40 for i in range(50_000))
    eventually_equal(lambda: used_bytes(node, DEFAULT_CP), size)
    for prefix in "abc":
        node.api("keyspace_create", prefix=prefix, mode="cp")
        assert isinstance(node.redis("SET", "new", 1, check=False), Refused)
    node.redis("SET", "a", 1)
    set_quota(cluster, DEFAULT_CP, MIB, "allkeys-lru")
    assert "evicts" in node.cli("keyspace", "drop", "a", check=False).stderr
    node.cli("keyspace", "drop", "b")


@cluster_case(on=DEFAULT_CP, size=1)
def bad_settings_change_nothing(cluster):
    node, = cluster.nodes
    for flags, cause in ((["--eviction=allkeys-lru"], "--quota"), (["--quota=lots"], "--quota"),
                         (["--quota=1MiB", "--eviction=lru"], "allkeys-lru"),
                         (["--conditions=yes"], "local"), (["--database=1"], "expected"),
                         (["--quota=1MiB", "--consistency=local"], "--consistency")):
        done = node.cli("keyspace", "set", "--default", *flags, check=False)
        assert done.returncode != 0 and cause in done.stderr, (flags, done)
    for database in 0, 5:
        done = node.cli("keyspace", "set", f"--database={database}", "--eviction=allkeys-lru",
                        check=False)
        assert done.returncode != 0 and "--quota" in done.stderr, done
    assert "quota" not in keyspace(node, DEFAULT_CP)
    assert_equal(len(node.api("keyspaces")["keyspaces"]), 1)


main()
