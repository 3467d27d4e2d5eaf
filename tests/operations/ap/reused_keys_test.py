"""Keys that are written again after they expired during an outage. The clean-up of their first
window must not undo a removal or outlive a TTL.

In the cases that name a release, n2 runs that release and never writes the second window.
"""

import json
import time

import old_release
from cluster import Cluster, assert_equal, case, eventually_equal, main, wait_until
from data_types import command
from model import now_ms

RELEASES = [None, *old_release.since(old_release.V0_4)]
# The command that adds to a key, and the one that removes the addition.
KINDS = [("SADD KEY m", "SREM KEY m"), ("INCRBY KEY 5", "DEL KEY"),
         ("ZINCRBY KEY 5 m", "ZREM KEY m"), ("HINCRBY KEY n 5", "HDEL KEY n")]
KEYS = {f"k{number}": KINDS[number % len(KINDS)] for number in range(400)}


def start(cluster, release):
    if release:
        cluster.nodes[1].program = old_release.program(release)
    cluster.bootstrap()
    eventually_equal(lambda: min(x.status()["cluster_version"] for x in cluster.nodes) >= 4, True)
    return cluster.nodes


def add_with_deadlines(node, deadline_of):
    node.pipeline(words for number, (key, (add, _)) in enumerate(KEYS.items()) for words in (
        ["MULTI"], command(add, key), ["PEXPIREAT", key, deadline_of(number)], ["EXEC"]))


def expire_first_window(n1, n2):
    add_with_deadlines(n2, lambda _: now_ms() + 1000)
    for node in n1, n2:
        eventually_equal(lambda: node.redis("DBSIZE"), 0)


def assert_nothing_remains(cluster):
    wait_until(lambda: all(x.status()["tombstones"] == 0 for x in cluster.nodes), "the clean-up")
    cluster.wait_converged()
    for node in cluster.nodes:
        eventually_equal(lambda: node.redis("KEYS", "*"), [])


@case(RELEASES, sample=lambda release: release is None)
def removals_stay_in_force(release):
    with Cluster("ap", start=False) as cluster:
        n1, n2, n3 = start(cluster, release)
        cluster.partition(n3)
        expire_first_window(n1, n2)
        n1.pipeline(command(add, key) for key, (add, _) in KEYS.items())
        eventually_equal(lambda: n2.redis("DBSIZE"), len(KEYS))
        # More removals are then concurrent with the clean-up on n1.
        n1.lab("delay", to=[n2.name], delay_micros=100_000, for_micros=600_000_000)
        n3.lab("heal")
        connection = n2.connect()
        for key, (_, remove) in KEYS.items():
            connection.send_command(*command(remove, key))
            assert_equal(connection.read_response(), 1)
            time.sleep(0.005)
        cluster.heal()
        assert_nothing_remains(cluster)
        report = json.loads(n1.cli("heal-report", "--json").stdout)
        assert_equal(report["unaccounted"], 0)


@case(RELEASES, sample=lambda release: release is None)
def no_key_outlives_its_deadlines(release):
    with Cluster("ap", start=False) as cluster:
        n1, n2, n3 = start(cluster, release)
        cluster.partition(n3)
        expire_first_window(n1, n2)
        heal = now_ms() + 2000
        for node in n1, n3:
            add_with_deadlines(node, lambda number: heal - 400 + 5 * number)
        time.sleep(max(0, heal - now_ms()) / 1000)
        cluster.heal()
        time.sleep(max(0, heal + 5 * len(KEYS) - now_ms()) / 1000)
        assert_nothing_remains(cluster)


if __name__ == "__main__":
    main(jobs=2)
