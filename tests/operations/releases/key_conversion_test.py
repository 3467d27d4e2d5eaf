"""Converts AP stores of release 0.4.0 to cluster version 5 while the nodes serve.

PendingExpiry in make_fixtures.py describes the keys. n1 and n2 have marks that wait for n3, n2 has
seals, and n3 has missed deadlines and renewals and has suspended TTLs. The cluster has keyspaces
and authentication. The cases run one at a time, because the fixture fixes their ports.
"""

import json
import signal
import tarfile
import time
from concurrent.futures import ThreadPoolExecutor

import old_release
from cluster import (NEWEST_VERSION, ROOT_LOGIN, Cluster, assert_equal, case, eventually_equal,
                     main, wait_until)
from data_types import DATA_TYPES, command
from make_fixtures import PendingExpiry, archive_path
from model import FAR_DEADLINE_MS, UNMODELLED, Model
from wall_clock import WallClock

PLACEMENTS = PendingExpiry.PLACEMENTS
# The nodes that run together while they receive bulk data. n2 keeps its seals if it runs alone.
GROUPS = {"shared": [["n1", "n2"], ["n3"]], "separate": [["n1"], ["n2"], ["n3"]]}
AP_STORES = 3  # the placements, and the configured keyspace of Model
MERGING_TYPES = ["counter", "hash", "hash_counter", "set", "zset", "list"]


def bulk_prefix(node, placement):
    return f"{placement.prefix[:-1]}{UNMODELLED}{node}/"


class Bulk:
    """Keys that make a conversion last. Every second one has a TTL."""

    def __init__(self):
        self.values, self.deadlines = {}, {}  # a value is a string, or the dict of a hash

    def write(self, node, placement):
        prefix = bulk_prefix(node, placement)
        values = {f"{prefix}string/{number}": f"v{number}" for number in range(500)}
        for number, size in enumerate([10_000] * 3 + [3] * 100):
            values[f"{prefix}hash/{number}"] = {f"f{x}": str(number + x) for x in range(size)}
        deadlines = {key: FAR_DEADLINE_MS + number if number % 2 else -1
                     for number, key in enumerate(values)}
        commands = []
        for key, value in values.items():
            if isinstance(value, str):
                commands.append(("SET", key, value))
            else:
                words = [word for pair in value.items() for word in pair]
                commands += [("HSET", key, *words[x:x + 1000]) for x in range(0, len(words), 1000)]
        commands += [("PEXPIREAT", key, x) for key, x in deadlines.items() if x > 0]
        node.pipeline(commands)
        self.values |= values
        self.deadlines |= deadlines

    def differences(self, node):
        values = self.values
        wrong = set(node.redis("KEYS", f"*{UNMODELLED}*")) ^ set(values)
        replies = node.pipeline(("GET" if isinstance(value, str) else "HGETALL", key)
                                for key, value in values.items())
        deadlines = node.pipeline(("PEXPIRETIME", key) for key in values)
        for (key, value), reply, deadline in zip(values.items(), replies, deadlines):
            found = dict(zip(reply[::2], reply[1::2])) if isinstance(reply, list) else reply
            if (found, deadline) != (value, self.deadlines[key]):
                wrong.add(key)
        return sorted(wrong)


def open_fixture(cluster, groups=()):
    """Returns the model and the bulk data. All nodes are stopped, and at cluster version 4."""
    with tarfile.open(archive_path(old_release.V0_4, "pending-expiry")) as archive:
        archive.extractall(cluster.directory)
        packed_at = archive.getmember("manifest.json").mtime
    manifest = json.loads((cluster.directory / "manifest.json").read_text())
    for node, port in zip(cluster.nodes, manifest["ports"]):
        node.port = port
    cluster.use_current_member_list()
    cluster.login = ROOT_LOGIN
    model, bulk = Model(), Bulk()
    vars(model).update(manifest["model"])
    n1, n2, n3 = cluster.nodes
    keeps_seals = ["n2"] in groups
    if keeps_seals:  # a lone node would apply them after 2 s, unless its clock precedes them
        WallClock(n2).set_error(int(packed_at - time.time()) - 3600)
    for names in groups:
        nodes = [node for node in cluster.nodes if node.name in names]
        for node in nodes:
            node.flags = old_release.hold(4)
            node.start()
        for placement in PLACEMENTS:
            probe = placement.prefix + "probe"
            wait_until(lambda: not any(x.redis("GET", probe) for x in nodes), "the nodes to serve")
            bulk.write(nodes[0], placement)
            last = next(reversed(bulk.values))
            wait_until(lambda: all(x.redis("EXISTS", last) for x in nodes), "replication")
        for node in nodes:
            assert node.status()["unconverted_stores"] >= len(PLACEMENTS), node
        cluster.stop()
        for node in nodes:
            node.flags, node.env = [], {}
    rows = PendingExpiry(cluster, model)
    rows.check_marked(n1, "expired", "renewed_alone")
    rows.check_stored(n3, suspended="suspended")
    if keeps_seals or not groups:
        rows.check_stored(n2, sealing="sealed")
    return model, bulk


def logged(node, event):
    """Counts an event since the node's last start. It does not name its store."""
    return node.log(since_start=True).count(f" {event} ")


def wait_logged(event, *nodes, stores=AP_STORES):
    wait_until(lambda: all(x.check_running() and logged(x, event) >= stores for x in nodes),
               f"{event} on {nodes}", pause_max=0.002)


def wait_converted(cluster):
    """A store whose conversion reached a checkpoint before a restart logs nothing afterwards."""
    cluster.wait_ready()
    eventually_equal(lambda: [node.status()["unconverted_stores"] for node in cluster.nodes],
                     [0] * 3, "the conversion")


def verify(cluster, model, bulk):
    """Compares all nodes with the expectations, after their garbage collection."""
    def settled(placement):
        states = [node.status(placement) for node in cluster.nodes]
        assert_equal([(x["cluster_version"], x["tombstones"], x["vector"], x["digest"])
                      for x in states],
                     [(NEWEST_VERSION, 0, states[0]["vector"], states[0]["digest"])] * 3)
        return True

    cluster.wait_ready()
    for placement in PLACEMENTS:
        wait_until(lambda: settled(placement), f"{placement} to converge without tombstones")
    model.verify(cluster)
    for node in cluster.nodes:
        eventually_equal(lambda: bulk.differences(node), [], f"the bulk data on {node}")
        eventually_equal(lambda: node.redis("DBSIZE"), len(node.redis("KEYS", "*")))
        assert " divergence " not in node.log(), f"{node} has logged a divergence"


def group(name, kinds=DATA_TYPES):
    return {f"{x.prefix}{name}/{kind}": kind for x in PLACEMENTS for kind in kinds}


def write(node, model, keys, number, rounds, deadline=-1):
    """Writes a round, after which the keys must end up with `rounds` and `deadline`."""
    node.pipeline(command(DATA_TYPES[kind].update, key, number) for key, kind in keys.items())
    model.expect(keys, rounds, deadline)


@case
def the_stored_rows_convert():
    with Cluster.of(*PLACEMENTS, start=False) as cluster:
        model, bulk = open_fixture(cluster)
        cluster.start()
        wait_logged("conversion_complete", *cluster.nodes)
        verify(cluster, model, bulk)
        eventually_equal(lambda: [x.metrics()["capstan_unconverted_stores"] for x in cluster.nodes],
                         [0] * 3)
        for node, name in zip(cluster.nodes, ["expired", "ttl_missed", "sealed"]):
            write(node, model, group(name), 7, [7])  # an expired key starts empty
        model.write(cluster.nodes[0])
        cluster.wait_converged()
        cluster.crash_and_restart()
        verify(cluster, model, bulk)


@case(GROUPS, sample=lambda groups: groups == "separate")
def the_conversion_outlasts_kills(groups):
    with Cluster.of(*PLACEMENTS, start=False) as cluster:
        model, bulk = open_fixture(cluster, GROUPS[groups])
        cluster.start(wait=False)
        wait_logged("conversion_started", *cluster.nodes, stores=1)
        completed = []  # the number of converted stores on each node, at each kill
        for pause in 0, 0, 0.05, 0.2, 0.4:
            time.sleep(pause)
            cluster.kill()
            completed.append([logged(node, "conversion_complete") for node in cluster.nodes])
            cluster.start(wait=False)
            for node in cluster.nodes:
                wait_until(lambda: node.check_running() and node.status(), f"{node} to answer",
                           pause_max=0.002)
        for counts in zip(*completed):
            assert sum(count < AP_STORES for count in counts) >= 3, f"late kills: {completed}"
        wait_converted(cluster)
        verify(cluster, model, bulk)


def slow_down(node, until):
    """Runs the node only in short slices, so that its conversion lasts."""
    while not until():
        node.signal(signal.SIGSTOP)
        time.sleep(0.05)
        node.signal(signal.SIGCONT)
        time.sleep(0.002)


def isolate_converting_node(cluster, node):
    """Returns False if the node completed its conversion before the partition."""
    def isolate():
        wait_logged("conversion_started", *cluster.nodes)
        cluster.partition(node)
        return logged(node, "conversion_complete") < AP_STORES

    wait_logged("conversion_started", node)
    with ThreadPoolExecutor(1) as pool:
        isolation = pool.submit(isolate)
        slow_down(node, isolation.done)
        return isolation.result()


def converts_during_a_partition(name, groups):
    """Returns False if the conversion ended before the partition began."""
    with Cluster.of(*PLACEMENTS, start=False) as cluster:
        model, bulk = open_fixture(cluster, GROUPS[groups])
        n1, _, n3 = cluster.nodes
        cluster.start(wait=False)
        if not isolate_converting_node(cluster, n1 if name == "n1" else n3):
            return False

        # Rule 4: the delete spares the write that it has not seen.
        for placement in PLACEMENTS:
            deleted, updated = (f"{bulk_prefix(n1, placement)}hash/{x}" for x in (2, 1))
            n1.pipeline([("DEL", deleted), ("HSET", updated, "n1", "v")])
            n3.pipeline([("HSET", deleted, "n3", "v"), ("HSET", updated, "n3", "v")])
            bulk.values[deleted], bulk.deadlines[deleted] = {"n3": "v"}, -1
            bulk.values[updated] |= {"n1": "v", "n3": "v"}
        # Rule 1: a write to an expired key starts empty.
        write(n1, model, group("ttl_missed"), 7, [7])
        write(n3, model, group("expired"), 7, [7])
        # Rule 2: the renewal keeps what its node held, although the other side has expired it.
        write(n3, model, group("renewed", MERGING_TYPES), 2, [1, 2], FAR_DEADLINE_MS)
        write(n1, model, group("renewed_alone", ["hash", "set"]), 2, [1, 2], FAR_DEADLINE_MS)
        # Rule 3: a delete wins over a renewal, even where the key looks expired.
        model.delete(n1, list(group("renewed_alone", ["string", "counter", "zset", "list"])))
        for node in n1, n3:
            model.update(node, PLACEMENTS)

        wait_logged("conversion_complete", *cluster.nodes)
        assert n1.status()["digest"] != n3.status()["digest"]
        cluster.heal()
        verify(cluster, model, bulk)
        return True


@case(["n3", "n1"], GROUPS, sample=lambda name, groups: (name, groups) == ("n3", "shared"))
def both_sides_of_a_partition_convert(name, groups):
    attempts = (converts_during_a_partition(name, groups) for _ in range(5))
    assert any(attempts), "each partition came too late"


def back_up_slowed_node(node):
    """A backup waits up to 2 s for the conversion."""
    with ThreadPoolExecutor(1) as pool:
        backup = pool.submit(node.cli, "backup", "backup")
        slow_down(node, lambda: backup.done() or logged(node, "backup_begun"))
        backup.result()


def restores_backup_from_the_conversion():
    """Returns False if the conversion ended before the backup began."""
    with Cluster.of(*PLACEMENTS, start=False) as cluster:
        model, bulk = open_fixture(cluster, [["n1", "n2"]])
        n1 = cluster.nodes[0]
        cluster.start(wait=False)
        wait_logged("conversion_started", n1)
        back_up_slowed_node(n1)
        before_backup = n1.log(since_start=True).partition(" backup_begun ")[0]
        if before_backup.count(" conversion_complete ") >= AP_STORES:
            return False
        cluster.kill()
        for node in cluster.nodes:
            node.wipe()
            cluster.run("restore-backup", "backup", *node.serve_flags())
        cluster.start()
        wait_logged("conversion_complete", *cluster.nodes, stores=1)  # the backup had old rows
        # These keys exist only if n1 had received n3's writes before the backup.
        of_n3 = [key for key in group("renewed_alone") | group("suspended") if key in model.keys]
        cluster.wait_converged()
        for key, exists in zip(of_n3, n1.pipeline(("EXISTS", key) for key in of_n3)):
            if not exists:
                del model.keys[key]
        verify(cluster, model, bulk)
        return True


@case
def a_backup_from_the_conversion_restores():
    assert any(restores_backup_from_the_conversion() for _ in range(5)), "each backup was too late"


if __name__ == "__main__":
    main()
