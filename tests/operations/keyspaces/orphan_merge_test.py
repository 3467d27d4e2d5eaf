"""Merging the orphans of an excluded member has the result of an AP merge.

Two AP keyspaces get the same random histories during a partition. One heals. The other switches to
CP mode without the isolated member, and merges its orphans.
"""

import random
import sys
import time

from cluster import AP_IN_CP, assert_equal, cluster_case, main, wait_until

SHORT_TTL_MS = 200
WRITES = {
    "string": ["SET @ %v", "SET @ %v EX 5000", f"SET @ %v PX {SHORT_TTL_MS}", "APPEND @ %v",
               "SET @ %v KEEPTTL"],
    "counter": ["INCRBY @ %n", "INCRBY @ %n", "INCRBYFLOAT @ %n.5", "SET @ 100"],
    "hash": ["HSET @ %e %v", "HSET @ %e %v", "HDEL @ %e", "HINCRBY @ n%e %n"],
    "set": ["SADD @ %e", "SADD @ %e", "SREM @ %e"],
    "zset": ["ZADD @ %n %e", "ZINCRBY @ %n %e", "ZREM @ %e"],
    "list": ["RPUSH @ %v", "LPUSH @ %v", "LPOP @"],
}
KEY_WRITES = ["DEL @", "EXPIRE @ 7000", "EXPIRE @ 9000", f"PEXPIRE @ {SHORT_TTL_MS}", "PERSIST @"]
READS = {"none": "GET @", "string": "GET @", "set": "SMEMBERS @", "hash": "HGETALL @",
         "zset": "ZRANGE @ 0 -1 WITHSCORES", "list": "LRANGE @ 0 -1"}
STEPS = 4  # during the partition


def draw_history(rng):
    """Returns (step, node index, command). Step 0 precedes the partition."""
    kind = rng.choice(list(WRITES))

    def command(number):
        text = rng.choice(KEY_WRITES if rng.random() < 0.4 else WRITES[kind])
        return (text.replace("%v", f"v{number}").replace("%n", str(2 ** number))
                .replace("%e", rng.choice("xy")))

    shared = [(0, 0, command(number)) for number in range(rng.randint(0, 3))]
    return [one for one in shared if str(SHORT_TTL_MS) not in one[2]] + [
        (step, rng.choice((0, 2)), command(2 + step))
        for step in range(1, rng.randint(2, STEPS + 1))]


def read_keys(node, keys):
    """The contents of each key, and its TTL rounded to 1000 s. Concurrent pushes have no order."""
    types = node.pipeline([("TYPE", key) for key in keys])
    ttls = node.pipeline([("TTL", key) for key in keys])
    values = node.pipeline([READS[kind].replace("@", key).split()
                            for kind, key in zip(types, keys, strict=True)])
    return [(sorted(value) if kind in ("set", "list") else value,
             ttl if ttl < 0 else round(ttl, -3))
            for kind, value, ttl in zip(types, values, ttls, strict=True)]


def run_step(cluster, histories, step):
    for index, node in enumerate(cluster.nodes):
        node.pipeline([command.replace("@", f"{prefix}{number}").split()
                       for number, history in enumerate(histories)
                       for at, writer, command in history if (at, writer) == (step, index)
                       for prefix in ("a/", "b/")], check=False)


def wait_converged(cluster):
    rules = cluster.nodes[0].api("keyspaces")["keyspaces"]
    cluster.epochs = {rule["prefix"]: rule["epoch"] for rule in rules}
    cluster.wait_converged()


@cluster_case(range(1, 7), on=AP_IN_CP, sample=lambda seed, *_: seed == 1)
def merged_orphans_equal_an_ap_merge(cluster, seed):
    n1, _, n3 = cluster.nodes
    rng = random.Random(seed)
    histories = [draw_history(rng) for _ in range(5000 if "--all" in sys.argv else 2000)]
    n1.cli("keyspace", "create", "b/", "--mode=ap")
    wait_until(lambda: n3.redis("SET", "b/open", "1", check=False) == "OK")
    run_step(cluster, histories, 0)
    wait_converged(cluster)
    cluster.partition(n3)
    for step in range(1, STEPS + 1):
        run_step(cluster, histories, step)
        time.sleep(2 * SHORT_TTL_MS / 1000)
    wait_until(lambda: n1.cli("switch-mode", "a/", "--mode=cp", "--without=n3"))
    cluster.heal()
    wait_until(lambda: not any(rule.get("without") for rule in n1.api("keyspaces")["keyspaces"]))
    n1.cli("keyspace", "merge-orphans", "a/")
    wait_converged(cluster)
    merged, healed = (read_keys(n1, [f"{prefix}{number}" for number in range(len(histories))])
                      for prefix in ("a/", "b/"))
    differing = [one for one in zip(histories, merged, healed, strict=True) if one[1] != one[2]]
    assert_equal(sorted(differing, key=lambda one: len(one[0]))[:10], [])


main()
