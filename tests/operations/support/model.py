"""Writes to a cluster, records the state that must result, and compares every node with it."""

import itertools
import time

from cluster import Refused, assert_equal, eventually_equal, wait_until
from data_types import DATA_TYPES, command, types_of

TTL_KINDS = ["no_ttl", "absolute", "relative", "persisted"]
FAR_DEADLINE_MS = 4_000_000_000_000  # in 2096
LONG_TTL_MS = 1_500_000_000_000  # 47 years
LEASE_TTL = 1_500_000_000
# A relative TTL starts on the Raft log's clock, which can trail the client's.
CLOCK_TOLERANCE_MS = 2000
READER = ("reader", "reader-password")
# An AP keyspace with the settings that cluster version 3 added.
CONFIGURED, SETTINGS = "configured/", {"consistency": "quorum", "scripts": "write"}
SET_SCRIPT = "return redis.call('SET', KEYS[1], ARGV[1])"
UNMODELLED = "/load/"  # load.py checks the keys that contain this


def now_ms():
    return time.time_ns() // 1_000_000


def keyspace_rules(node):
    return {rule["prefix"]: [rule["mode"], rule["merge"], rule.get("types")]
            for rule in node.api("keyspaces")["keyspaces"]}


class Model:
    """The attributes are plain JSON values, so that a fixture can store them."""

    def __init__(self, cluster_version=2):
        self.round = 0
        self.keys = {}  # key: {type, rounds, deadline: [earliest, latest], drifts_since}
        self.strings = {}  # key: value
        self.streams = {}  # key: the rounds that added an entry, which is pending in a group
        self.deleted = []
        self.leases = {}  # ID: attached key
        self.users = {}  # name: roles
        self.roles = {}  # name: permissions
        self.rules = {}  # prefix: [mode, merge, types]
        # Version 1 converts deadlines to relative TTLs, and pauses those of CP keys in an outage.
        self.cluster_version = cluster_version

    def populate(self, cluster):
        """Creates users and a keyspace with a type rule, and writes the first two rounds."""
        node = cluster.nodes[0]
        self.expect_keyspace("", cluster.mode)
        for placement in cluster.placements:
            if placement.is_keyspace:
                self.expect_keyspace(placement.prefix, placement.mode)
        if len(self.rules) > 1:
            node.cli("keyspace", "create", "hashes/", "--mode=cp", "--types=hash")
            self.expect_keyspace("hashes/", "cp", "hash")
            if self.cluster_version >= 3:
                node.cli("keyspace", "create", CONFIGURED, "--mode=ap",
                         *(f"--{name}={value}" for name, value in SETTINGS.items()))
                self.expect_keyspace(CONFIGURED, "ap")
            cluster.wait_ready()
        node.api("user_add", user=READER[0], password=READER[1])
        self.users[READER[0]] = []
        if cluster.login:
            self.users["root"] = ["root"]
        for writer in (node, cluster.nodes[-1]):
            self.write(writer)
            self.verify(cluster)

    def expect_keyspace(self, prefix, mode, types=None):
        self.rules[prefix] = [mode, "lww" if mode == "ap" else "none", types]

    def write(self, node):
        """Writes a round of updates and deletes. The node must have seen all earlier rounds."""
        self.delete(node, [key for key in self.keys if key.endswith("/temporary")])
        removals = []
        for key, entry in self.keys.items():
            if len(entry["rounds"]) > 1 and (undo := DATA_TYPES[entry["type"]].undo):
                removals.append(command(undo, key, entry["rounds"].pop(0)))
        node.pipeline(removals)
        self.update(node, node.cluster.placements)
        if self.cluster_version >= 3:
            self._write_streams_and_scripts(node)
        self._replace_role(node)
        self._replace_lease(node)

    def update(self, node, placements):
        """Writes a round without deletes, which is also valid on a stale or isolated replica."""
        self.round += 1
        names = ["shared", f"{self.round}/kept", f"{self.round}/temporary"]
        for placement, ttl in itertools.product(placements, TTL_KINDS):
            keys = {f"{placement.prefix}{kind}/{ttl}/{name}": kind
                    for kind in types_of(self.cluster_version) for name in names}
            node.pipeline(command(DATA_TYPES[kind].update, key, self.round)
                          for key, kind in keys.items())
            drifts = self.cluster_version == 1 and placement.mode == "cp"
            start = now_ms()
            deadline = self._set_ttl(node, keys, ttl)
            for key, kind in keys.items():
                entry = self.keys.setdefault(key, {"type": kind, "rounds": []})
                entry["rounds"].append(self.round)
                entry["deadline"] = deadline
                entry["drifts_since"] = start if drifts and deadline[0] > 0 else None

    def expect(self, keys, rounds, deadline=-1):
        """Records keys that the caller has written. `keys` maps each name to its type."""
        self.deleted = [key for key in self.deleted if key not in keys]
        for key, kind in keys.items():
            self.keys[key] = {"type": kind, "rounds": list(rounds), "deadline": [deadline] * 2,
                              "drifts_since": None}

    def delete(self, node, keys):
        node.pipeline(["DEL", key] for key in keys)
        for key in keys:
            del (self.keys if key in self.keys else self.strings)[key]
        self.deleted += keys

    def put(self, node, strings):
        node.pipeline(["SET", key, value] for key, value in strings.items())
        self.strings |= strings

    def write_expiring(self, node):
        """Writes keys of every type with a TTL of 1 s. verify() waits until they are gone."""
        commands = []
        kinds = types_of(self.cluster_version)
        for placement, kind in itertools.product(node.cluster.placements, kinds):
            key = f"{placement.prefix}{kind}/expired/{self.round}"
            commands += [command(DATA_TYPES[kind].update, key, 1), ["EXPIRE", key, 1]]
            self.deleted.append(key)
        node.pipeline(commands)

    def verify(self, cluster):
        """Waits until the whole visible state of every running member equals the model."""
        for node in cluster.running():
            wait_until(lambda: node.check_running() and self._matches(node),
                       f"{node} to match the model after round {self.round}")

    def verify_now(self, node):
        """Compares the values and deadlines on one node, without waiting for replication."""
        assert_equal([*self._compare_values(node), *self._compare_deadlines(node)], [])

    def verify_placement(self, node, placement):
        """Compares only one placement's values and deadlines. In AP mode this needs no peers."""
        part = Model()
        part.keys = {key: x for key, x in self.keys.items() if key.startswith(placement.prefix)}
        part.deleted = [key for key in self.deleted if key.startswith(placement.prefix)]
        eventually_equal(lambda: [*part._compare_values(node), *part._compare_deadlines(node)], [],
                         f"{placement} on {node} to match the model")

    def _set_ttl(self, node, keys, kind):
        """Returns the bounds of PEXPIRETIME."""
        if kind == "absolute":
            deadline = FAR_DEADLINE_MS + 60_001 * self.round
            node.pipeline(["PEXPIREAT", key, deadline] for key in keys)
            tolerance = CLOCK_TOLERANCE_MS if self.cluster_version == 1 else 0
            return [deadline - tolerance, deadline + tolerance]
        start = now_ms()
        if kind != "no_ttl":
            node.pipeline(["PEXPIRE", key, LONG_TTL_MS] for key in keys)
        if kind == "relative":
            return [start + LONG_TTL_MS - CLOCK_TOLERANCE_MS,
                    now_ms() + LONG_TTL_MS + CLOCK_TOLERANCE_MS]
        if kind == "persisted":
            node.pipeline(["PERSIST", key] for key in keys)
        return [-1, -1]

    def _write_streams_and_scripts(self, node):
        prefixes = [x.prefix for x in node.cluster.placements if x.mode == "cp"]
        for key in (prefix + "stream" for prefix in prefixes):
            if key not in self.streams:
                node.redis("XGROUP", "CREATE", key, "group", 0, "MKSTREAM")
            node.pipeline([("XADD", key, self.round, "round", self.round),
                           ("XREADGROUP", "GROUP", "group", "worker", "STREAMS", key, ">")])
            self.streams.setdefault(key, []).append(self.round)
        for prefix in prefixes + [CONFIGURED] * (CONFIGURED in self.rules):
            key = f"{prefix}script/{self.round}"
            wait_until(lambda: node.redis("EVAL", SET_SCRIPT, 1, key, "scripted"), "a quorum")
            self.strings[key] = "scripted"

    def _replace_role(self, node):
        """Keeps the first role and the newest one."""
        if len(self.roles) > 1:
            node.api("role_delete", role=self.roles.popitem()[0])
        role = f"role{self.round}"
        permission = {"access": "read", "key": "a", "end": f"e{self.round}"}
        node.api("role_add", role=role)
        node.api("role_grant", role=role, **permission)
        node.api("user_grant", user=READER[0], role=role)
        self.roles[role] = [permission]
        self.users[READER[0]] = sorted(self.roles)

    def _replace_lease(self, node):
        """Keeps the first lease and the newest one."""
        if len(self.leases) > 1:
            lease, key = self.leases.popitem()
            node.api("lease_revoke", lease=lease)
            del self.strings[key]
            self.deleted.append(key)
        lease, key = node.api("lease_grant", ttl=LEASE_TTL)["lease"], f"leased/{self.round}"
        node.api("put", key=key, value="leased", lease=lease)
        self.leases[lease] = key
        self.strings[key] = "leased"

    def _matches(self, node):
        assert_equal(keyspace_rules(node), self.rules)
        if CONFIGURED in self.rules:
            rule, = (x for x in node.api("keyspaces")["keyspaces"] if x["prefix"] == CONFIGURED)
            assert_equal({name: rule.get(name) for name in SETTINGS}, SETTINGS)
        for compare in (self._compare_names, self._compare_values, self._compare_deadlines):
            found = list(compare(node))
            prefixes = sorted({difference.split("/")[0] for difference in found})
            assert not found, "\n  ".join([f"{len(found)} differences in {prefixes}", *found[:8]])
        leases = {lease: node.api("lease_time_to_live", lease=lease, keys=True)
                  for lease in node.api("leases")["leases"]}
        assert_equal({lease: (x["granted_ttl"], x["keys"]) for lease, x in leases.items()},
                     {lease: (LEASE_TTL, [key]) for lease, key in self.leases.items()})
        self._check_users(node)
        return True

    def _compare_names(self, node):
        listed = {key for key in node.redis("KEYS", "*") if UNMODELLED not in key}
        expected = {*self.keys, *self.strings, *self.streams}
        yield from (f"{key} is missing" for key in sorted(expected - listed))
        yield from (f"{key} must not be listed" for key in sorted(listed - expected))

    def _compare_values(self, node):
        reads = [(["GET", key], str, value) for key, value in self.strings.items()]
        reads += [(["PTTL", key], int, -2) for key in self.deleted]
        for key, rounds in self.streams.items():
            reads.append((["XRANGE", key, "-", "+"], list,
                          [[f"{number}-0", ["round", str(number)]] for number in rounds]))
            reads.append((["XPENDING", key, "group"], lambda x: x[0], len(rounds)))
        for key, entry in self.keys.items():
            kind = DATA_TYPES[entry["type"]]
            reads.append((command(kind.read, key), kind.decode, kind.expected(entry["rounds"])))
        for (read, decode, expected), reply in zip(reads, node.pipeline(x[0] for x in reads)):
            if reply is None or decode(reply) != expected:
                yield f"{read[1]}: {read[0]} returned {reply!r:.100}, expected {expected!r:.100}"

    def _compare_deadlines(self, node):
        deadlines = node.pipeline(["PEXPIRETIME", key] for key in self.keys)
        for (key, entry), deadline in zip(self.keys.items(), deadlines):
            earliest, latest = entry["deadline"]
            if entry["drifts_since"]:
                drift = now_ms() - entry["drifts_since"]
                earliest += min(drift, 0)
                latest += max(drift, 0)
            if not earliest <= deadline <= latest:
                yield f"{key}: PEXPIRETIME returned {deadline}, expected {earliest} to {latest}"

    def _check_users(self, node):
        assert_equal({user: sorted(node.api("user_get", user=user)["names"])
                      for user in node.api("user_list")["names"]}, self.users)
        assert_equal({role: node.api("role_get", role=role)["permissions"]
                      for role in node.api("role_list")["names"] if role != "root"}, self.roles)
        assert_equal(node.api("auth_status")["enabled"], "root" in self.users)
        if "root" not in self.users:
            return
        for placement in node.cluster.placements:
            key = placement.prefix + "probe"
            replies = node.pipeline([["GET", key], ["DEL", key]], login=READER, check=False)
            replies.append(node.redis("GET", key, login=False, check=False))
            assert_equal([str(x).split()[0] if isinstance(x, Refused) else x for x in replies],
                         [None, "NOPERM", "NOAUTH"])
