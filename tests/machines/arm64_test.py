"""Compares the x86-64 server PROGRAM with an arm64 server that runs under qemu-user.

A separate x86-64 node gives the expected results, because released logs must keep their meaning.
"""

import bisect
import contextlib
import functools
import itertools
import sys

from cross_build import emulated_program
from cluster import (DEFAULT_AP, DEFAULT_CP, MODES, NEWEST_VERSION, Cluster, Refused, assert_equal,
                     case, eventually_equal, main, options, wait_until)
from host import ROOT, run
from lua_samples import COMMON, CORRECTED
from lua_support import allow_writes, assert_error, evaluate
from model import UNMODELLED, Model
from processor_samples import FUNCTION_NAMES, PRELUDE, SCRIPTS, calls_of, commands

X86, ARM = PROCESSORS = ["x86_64", "arm64"]
OTHER = {X86: ARM, ARM: X86}
SCRIPT_VERSIONS = range(3, NEWEST_VERSION + 1)
PREFIX = f"d/{UNMODELLED}/"
STEPS_MAX = 200_000_000
FLAGS = ["--election-timeout=5000"]  # emulated members are slow

# These scripts use an amount ARGV[1] of a resource. table.insert is charged for its distance
# before it rejects its arguments, so the steps take no time.
SPEND_STEPS = """
pcall(table.insert, {}, -math.floor(ARGV[1] / 2), 0, 0)
string.rep('', ARGV[1] % 2)
"""
LIMITS = {
    "instructions": (STEPS_MAX, PRELUDE + SCRIPTS["codecs"] + SCRIPTS["math"] + SPEND_STEPS),
    "memory": (50_000, """
        local held, text = {}, ('x'):rep(1000)
        for i = 1, 10 do text = text .. text end
        for i = 1, 58 do held[i] = text .. i end
        for i = 1, ARGV[1] do held = {held, i, i, i} end"""),
    "call depth": (500, """
        local function f(n) if n > 0 then ('a'):gsub('a', function() f(n - 1) end) end end
        f(ARGV[1] + 0)"""),
}


def program_of(processor):
    return emulated_program() if processor == ARM else options.program


@contextlib.contextmanager
def cluster_of(mode, *processors, version=NEWEST_VERSION):
    placement = DEFAULT_CP if mode == "cp" else DEFAULT_AP
    with Cluster.of(placement, size=len(processors), start=False,
                    flags=[*FLAGS, f"--max-cluster-version={version}"]) as cluster:
        for node, processor in zip(cluster.nodes, processors):
            node.program = program_of(processor)
        cluster.bootstrap()
        for node in cluster.nodes:
            eventually_equal(lambda: node.status()["cluster_version"], version)
        allow_writes(cluster, placement)
        yield cluster


def replies(node, requests):
    """Reads use the node's own replica. A pipeline would time out on an emulated node."""
    def call(words):
        connection.send_command(*words)
        return connection.read_response()

    connection = node.connect()
    try:
        level = call(["CAPSTAN", "CONSISTENCY", "read=local"])
        assert not isinstance(level, Refused), level
        return list(map(call, requests))
    finally:
        connection.disconnect()


def assert_same(labels, actual, expected):
    """Reports the first difference in each reply."""
    differences = []
    for label, *pair in zip(labels, actual, expected, strict=True):
        lines = itertools.zip_longest(*(ascii(reply).split(r"\n") for reply in pair))
        if unequal := [(ours, theirs) for ours, theirs in lines if ours != theirs]:
            differences.append("{!s:.100} ({} lines)\n  got      {!s:.300}\n  expected {!s:.300}"
                               .format(label, len(unequal), *unequal[0]))
    assert not differences, "\n".join([f"{len(differences)} replies differ", *differences[:30]])


def storing(name, script):
    """Stores and returns the script's notes. The final address depends on its allocations."""
    return ["EVAL", PRELUDE + script + r"""
        local text = table.concat(lines, '\n') .. '\n' .. tostring({})
        redis.call('set', KEYS[1], text)
        return text""", 1, PREFIX + name]


@functools.cache
def requests_at_limits():
    """For each limit, the largest request that x86-64 accepts and the smallest that it refuses."""
    def request(limit, amount):
        script = "redis.call('set', KEYS[1], ARGV[1])" + LIMITS[limit][1]
        return ["EVAL", script, 1, PREFIX + limit, f"{amount:09}"]

    requests = []
    with cluster_of("cp", X86) as cluster:
        send = functools.partial(cluster.nodes[0].redis, check=False)
        for limit, (most, _) in LIMITS.items():
            refused = bisect.bisect(range(most), False,
                                    key=lambda amount: send(*request(limit, amount)) is not None)
            requests += [request(limit, refused - 1), request(limit, refused)]
            assert_equal(send(*requests[-2]), None)
            assert_error(send(*requests[-1]), limit)
    return requests


@functools.cache
class Workload:
    """The samples, with the replies and the final state of a single x86-64 node."""

    def __init__(self, mode):
        writes, reads = commands(PREFIX)
        self.writes = [*itertools.starmap(storing, SCRIPTS.items()), *requests_at_limits(), *writes]
        self.reads = [["GET", PREFIX + name] for name in SCRIPTS | LIMITS] + reads
        with cluster_of(mode, X86) as cluster:
            self.replies = replies(cluster.nodes[0], self.writes)
            self.state = replies(cluster.nodes[0], self.reads)
        assert all(self.state[:len(SCRIPTS | LIMITS)]), "a script has stored nothing"

    def write(self, node):
        labels = [words[3:] if words[0] == "EVAL" else words for words in self.writes]
        assert_same(labels, replies(node, self.writes), self.replies)

    def verify(self, cluster):
        cluster.wait_converged()  # in AP mode, this compares the digests
        for node in cluster.nodes:
            assert_same([(node, *x) for x in self.reads], replies(node, self.reads), self.state)
            assert not node.status()["divergence_alarm"], node
            assert "damaged" not in node.log(), f"{node} did not accept its files"
        if cluster.mode == "cp":
            hashes = {x: x.json("/v3/maintenance/hashkv", {})["hash"] for x in cluster.nodes}
            assert len(set(hashes.values())) == 1, hashes


@case(SCRIPT_VERSIONS)
def scripts_have_equal_results(version):
    with cluster_of("cp", ARM, version=version) as arm, \
            cluster_of("cp", X86, version=version) as x86:
        names = evaluate(x86.nodes[0], FUNCTION_NAMES)
        assert {"tonumber", "math.ldexp", "cjson.encode"} <= set(names), names
        # redis.set_repl() ends the script unless its argument is REPL_ALL.
        scripts = SCRIPTS | {name: calls_of(name) for name in names if name != "redis.set_repl"}
        requests = {name: storing(name, script) for name, script in scripts.items()}
        for script in [*COMMON, *CORRECTED, b"return \xe9", b"return '\xff\\\xff", b"x = 1\x80",
                       PRELUDE + "return {numbers, {double = zero / zero}}"]:
            requests[script] = ["EVAL", script, 2, "k", "h", 7, "text"]
        expected = replies(x86.nodes[0], requests.values())
        assert_equal({name: x for name, x in zip(scripts, expected) if isinstance(x, Refused)}, {})
        assert_same(requests, replies(arm.nodes[0], requests.values()), expected)


@case(MODES, PROCESSORS)
def members_agree(mode, processor):
    """The first member takes the writes, and leads in CP mode. The last one catches up later."""
    with cluster_of(mode, processor, OTHER[processor], OTHER[processor]) as cluster:
        workload, model = Workload(mode), Model(NEWEST_VERSION)
        first, _, last = cluster.nodes
        model.populate(cluster)
        if mode == "cp":
            if (leader := cluster.leader()) is not first:
                leader.api("move_leader", target=first.status()["id"])
            eventually_equal(cluster.leader, first)
        term = first.status().get("term")
        last.kill()
        workload.write(first)
        model.write(first)
        # Only the other members can confirm these results, which depend on the request.
        drawn = evaluate(first, """
            for i = 1, 99 do redis.call('sadd', KEYS[1], math.random(), math.random(2^40)) end
            local text = table.concat(redis.call('srandmember', KEYS[1], 20), ' ')
            redis.call('set', KEYS[2], text)
            return text""", [PREFIX + "random", PREFIX + "drawn"])
        assert_equal(first.status().get("term"), term)
        cluster.start()
        workload.verify(cluster)
        model.verify(cluster)
        for node in cluster.nodes:
            assert_equal(replies(node, [["GET", PREFIX + "drawn"]]), [drawn])
        if mode == "cp":
            wait_until(lambda: [x.get("state") for x in last.status()["peers"]].count("equal") == 2,
                       "equal state digests")


@case
def concurrent_writes_merge_equally():
    writes, reads = commands(PREFIX)
    with cluster_of("ap", X86, ARM) as cluster:
        x86, arm = cluster.nodes
        cluster.partition(arm)
        assert_same(writes, replies(arm, writes), replies(x86, writes))
        before = x86.redis(*reads[0])
        cluster.heal()
        cluster.wait_converged()
        assert x86.redis(*reads[0]) != before, "the increments did not merge"
        assert_same(reads, replies(arm, reads), replies(x86, reads))


@case(MODES, PROCESSORS)
def files_open_on_the_other_processor(mode, writer):
    """The node has no peer that could repair its data."""
    reader = program_of(OTHER[writer])
    with cluster_of(mode, writer) as cluster:
        workload, model = Workload(mode), Model(NEWEST_VERSION)
        node, = cluster.nodes
        model.populate(cluster)
        workload.write(node)
        node.kill()
        crashed = node.copy_data()
        cluster.start()
        cluster.checkpoint()
        node.cli("backup", "backup")
        cluster.stop()
        checkpointed = node.copy_data()
        node.wipe()
        node.program = reader
        cluster.run("restore-backup", "backup", *node.serve_flags(), program=reader)
        for directory in crashed, checkpointed, node.copy_data():
            node.restore_data(directory)
            cluster.start()
            workload.verify(cluster)
            model.verify(cluster)


@case
def embedded_files_are_complete():
    with cluster_of("cp", ARM) as cluster:
        for path in (ROOT / "web").iterdir():
            if path.suffix not in (".cc", ".h"):
                assert_equal(cluster.nodes[0].http(f"/web/{path.name}"), (200, path.read_text()))


@case(["logged_scripts", "one_directory_restores/ap/0.3.0/n3", "sorted_run_opens"])
def released_files_open_on_arm64(name):
    run(sys.executable, "-B", ROOT / "tests/operations/run.py",
        ROOT / "tests/operations/releases/fixtures_test.py", emulated_program(), name)


if __name__ == "__main__":
    main()
