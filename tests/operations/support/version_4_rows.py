"""Writes and checks the kinds of data that cluster version 4 added (docs/formats.md)."""

import json
import time

from cluster import assert_equal, wait_until

DATABASES = [1, 15]
LARGE = "m" * 100_000  # a member above 64 KiB
PUSHES = 100  # at each end of a list; most of them move into its tree
COUNT_SCRIPT = "return redis.call('INCR', KEYS[1]) -- " + "the log carries this source once " * 40
ARCHIVED = "archived/"  # a keyspace that leaves AP mode in every round


class Version4Rows:
    """The state depends only on the number of rounds that write() has completed."""

    def __init__(self, cluster, rounds=0):
        self.cluster, self.rounds = cluster, rounds

    def write(self):
        self.rounds += 1
        node, number = self.cluster.nodes[0], self.rounds
        commands = []
        for placement in self.cluster.placements:
            key = placement.prefix
            elements = [f"{number}.{i}" for i in range(PUSHES)]
            commands += [("HSET", key + "hash", f"{LARGE}{number}", number),
                         ("SADD", key + "set", f"{LARGE}{number}"),
                         ("ZADD", key + "zset", number, f"{LARGE}{number}")]
            commands += [(push, key + "list", x) for x in elements for push in ("LPUSH", "RPUSH")]
            if placement.mode == "cp":
                commands += [("EVAL", COUNT_SCRIPT, 1, key + "calls")] * 3
        for database in DATABASES:
            commands += [("SELECT", database), ("SET", f"string{number}", database),
                         ("HSET", "hash", number, database)]
        node.pipeline(commands)
        self._lose_writes()

    def verify(self):
        for node in self.cluster.nodes:
            wait_until(lambda: self._matches(node), f"{node} to have round {self.rounds}")

    def _conflict_prefixes(self):
        return [ARCHIVED, *(x.prefix for x in self.cluster.placements if x.mode == "ap")]

    def _lose_writes(self):
        """Adds to the conflict log of each AP store, and to the archive in the Raft log."""
        cluster, first, last = self.cluster, self.cluster.nodes[0], self.cluster.nodes[-1]
        start = ("keyspace", "create") if self.rounds == 1 else ("switch-mode",)
        wait_until(lambda: first.cli(*start, ARCHIVED, "--mode=ap"))
        cluster.wait_ready()
        cluster.wait_converged()
        cluster.partition(last)
        for node, value in (last, "lost"), (first, "won"):
            node.pipeline(("SET", f"{prefix}conflict{self.rounds}", value)
                          for prefix in self._conflict_prefixes())
            time.sleep(0.002)  # either write can win within one millisecond
        cluster.heal()
        cluster.wait_converged()
        wait_until(lambda: first.cli("switch-mode", ARCHIVED, "--mode=cp"))
        cluster.wait_ready()

    def _matches(self, node):
        rounds = range(1, self.rounds + 1)
        members = [f"{LARGE}{number}" for number in rounds]
        pushed = [f"{number}.{i}" for number in rounds for i in range(PUSHES)]
        for placement in self.cluster.placements:
            key = placement.prefix
            assert_equal(node.redis("HMGET", key + "hash", *members), list(map(str, rounds)))
            assert_equal(sorted(node.redis("SMEMBERS", key + "set")), members)
            assert_equal(node.redis("ZRANGE", key + "zset", 0, -1), members)
            assert_equal(node.redis("LRANGE", key + "list", 0, -1), pushed[::-1] + pushed)
            assert_equal(node.redis("LINDEX", key + "list", len(pushed) + 7), pushed[7])
            if placement.mode == "cp":
                assert_equal(node.redis("GET", key + "calls"), str(3 * self.rounds))
        for database in DATABASES:
            _, size, strings, fields = node.pipeline([
                ("SELECT", database), ("DBSIZE",), ("MGET", *(f"string{x}" for x in rounds)),
                ("HMGET", "hash", *rounds)])
            values = [str(database)] * self.rounds
            assert_equal((size, strings, fields), (self.rounds + 1, values, values))
        keys = sorted(f"{prefix}conflict{number}"
                      for prefix in self._conflict_prefixes() for number in rounds)
        assert_equal([node.redis("GET", key) for key in keys], ["won"] * len(keys))
        listed = json.loads(node.cli("conflicts", "--json").stdout)["conflicts"]
        assert_equal(sorted((x["key"], x["loser_value"]) for x in listed),
                     [(key, "lost") for key in keys])
        return True
