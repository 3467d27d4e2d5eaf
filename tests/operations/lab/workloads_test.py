"""Tests `capstan compare` with workloads, link latencies and sweeps."""

import collections
import shlex
import tomllib

from cases import case, main
from compare_command import EXAMPLES, Measure as Compare

VIRTUAL = "--net=virtual"
SMALL = (VIRTUAL, "--duration=2s", "--rate=20", "--keys=10")
OVERHEAD_US = 3000  # simulated disks, clients and jitter
REGISTERS = "[[data]]\nkeys = 10\nmix = { read = 2, update = 1 }\n"


def run_file(text, *flags, **arguments):
    return Compare("--workload=w.toml", *flags, files={"w.toml": text}, **arguments)


def fault(kind, nodes, at, length):
    return f'[[fault]]\nkind = "{kind}"\nnodes = "{nodes}"\nat = "{at}s"\nfor = "{length}s"\n'


def overdrafts(operations, initial):
    """Replays a ledger: deposits count from their start, withdrawals from their acknowledgement."""
    entries = [(op["start_us"], op["key"], op["count"]) for op in operations
               if op["op"] == "increment" and op["result"] in ("acknowledged", "unknown")]
    entries += [(op["end_us"], op["key"], -op["count"]) for op in operations
                if op["op"] == "decrement" and op["result"] == "acknowledged"]
    balances, count = collections.defaultdict(lambda: initial), 0
    for _, key, amount in sorted(entries, key=lambda entry: entry[0]):
        balances[key] += amount
        count += amount < 0 and balances[key] < 0
    return count


def lost_elements(operations):
    kept = {element for op in operations if op["op"] == "final" for element in op["ids"]}
    return sum(op["op"] == "add" and op["result"] == "acknowledged" and op["id"] not in kept
               for op in operations)


@case(["bank", "inventory", "social-feed"], ["virtual", "loopback"],
      sample=lambda _, net: net == "virtual")
def only_lww_violates_the_invariant(name, net):
    path = EXAMPLES / f"{name}.toml"
    data = tomllib.loads(path.read_text())["data"][-1]
    run = Compare(f"--workload={path}", f"--net={net}", "--history")
    counts = []
    for deployment in ("cp", "ap_lww", "ap_crdt"):
        log, figures = run.operations(deployment), run.json[deployment]
        counts.append(overdrafts(log, data["initial"]) if "initial" in data else lost_elements(log))
        assert figures["invariants"][0]["violations"] == counts[-1], (deployment, counts)
        assert figures["refusals"] == sum("refused" in op.get("result", "") for op in log)
    assert counts[0] == counts[2] == 0 < counts[1], counts
    assert run.json["cp"]["refusals"] > run.json["ap_lww"]["refusals"]
    assert (run.json["ap_crdt"]["writes"]["refused_no_rights"] > 0) == ("initial" in data)
    assert run.row("violations").split() == list(map(str, counts))
    assert f"{counts[1]} times" in run.file(".html")


@case("abcdef")
def ycsb(letter):
    run = Compare(f"--workload=ycsb-{letter}", VIRTUAL, "--quick", "--rate=40", "--history")
    assert "ap_crdt" not in run.json
    assert run.json["cp"]["refusals"] > 0 == run.json["ap_lww"]["refusals"]
    assert run.json["cp"]["stale_register_reads"] == 0
    scans = [op for op in run.operations("ap_lww") if op["op"] == "scan"]
    assert bool(scans) == (letter == "e")
    assert sum(op["rows"] == op["count"] for op in scans) >= 0.8 * len(scans)


ALL_TYPES = """
duration = "5s"
rate = 40
network.rtt = "20ms"
data = [
  { name = "r", keys = 5, mix = { read = 1, update = 1, delete = 1 } },
  { name = "c", keys = 5, type = "counter", initial = 7, mix = { increment = 1, decrement = 1 } },
  { name = "b", keys = 5, type = "bounded", initial = 7, mix = { read = 1, decrement = 2 } },
  { name = "s", keys = 5, type = "set", value-size = "1KiB", mix = { read = 1, add = 1 } },
  { name = "m", keys = 5, type = "siblings", mix = { read = 1, update = 1 } },
]
"""


@case(["partition", "deaf", "mute", "bridge", "mtu-hole", "slow-disk", "flap", "pause", "kill"],
      ["virtual", "loopback"], sample=lambda kind, net: (kind, net) == ("partition", "virtual"))
def guarantees_hold_under_overlapping_faults(kind, net):
    timeline = fault(kind, "n1", 1, 2) + fault("kill", "n2", 0.5, 1) + fault("pause", "n3", 2.5, 1)
    levels = ["--levels=all", "--seeds=1"] if net == "virtual" else []
    run = run_file(ALL_TYPES + timeline, f"--net={net}", *levels)
    assert len(run.json["cp"]["faults"]) == 3
    assert run.json["ap_lww"]["lost_updates"] > 0 == run.json["cp"]["lost_updates"]


@case
def lost_increments_equal_the_shortfall():
    run = run_file('[[data]]\ntype = "counter"\nmix.increment = 1', *SMALL, "--cut=n1", "--history")
    total = sum(op["number"] for op in run.operations("ap_lww") if op["op"] == "final")
    figures = run.json["ap_lww"]
    assert 0 < figures["lost_updates"] == figures["writes"]["acknowledged"] - total


@case
def compare_and_set_loses_no_update():
    text = ('network.rtt = "50ms"\n[[data]]\nkeys = 1\nmix.read-modify-write = 1\n'
            'invariant.rule = "no-lost-update"\n')
    report = run_file(text, VIRTUAL, "--duration=2s", "--rate=20").json
    cp, writes = report["cp"], report["cp"]["writes"]
    assert cp["lost_updates"] == 0 < report["ap_lww"]["lost_updates"]
    # Updates that read and write within one round trip of each other cannot both succeed.
    assert 10 < writes["acknowledged"] <= 3400 / 50
    assert writes["refused_conflict"] == 120 - writes["acknowledged"] < cp["retries"]
    assert cp["healthy"]["latency"]["writes"]["max_us"] > 4 * 50_000 + OVERHEAD_US


@case
def escrow_refuses_nothing_without_a_fault():
    text = ('[[data]]\ntype = "bounded"\nkeys = 200\ninitial = 1\nmix.decrement = 1\n'
            'invariant.rule = "non-negative"\n')
    report = run_file(text, VIRTUAL, "--duration=2s", "--rate=30").json
    assert report["ap_crdt"]["writes"] == report["cp"]["writes"], report["ap_crdt"]["writes"]
    assert report["ap_crdt"]["retries"] > 0


@case
def stale_reads_are_counted_for_every_type():
    counts = set()
    for kind, write in {"register": "update", "counter": "increment", "bounded": "increment",
                        "set": "add", "siblings": "update"}.items():
        run = run_file(f'[[data]]\ntype = "{kind}"\nmix = {{ read = 1, {write} = 1 }}', *SMALL,
                       "--cut=n1", "--history")
        column = run.json["columns"][-1]
        (window,) = run.json[column]["faults"]
        cut = [op for op in run.operations(column)
               if window["from_us"] < op.get("start_us", 0) < window["to_us"]]
        # A read during the partition misses each earlier write of the other side.
        missed = sum(any(w["op"] == write and w["key"] == r["key"] and w["end_us"] < r["start_us"]
                         and (w["node"] == "n1") != (r["node"] == "n1") for w in cut)
                     for r in cut if r["op"] == "read" or kind == "siblings")
        counts.add(missed)
        assert missed <= run.json[column]["stale_reads"] <= missed + 8, (kind, missed, run.text)
        assert run.json["cp"]["stale_reads"] == 0
    assert min(counts) > 5, counts


@case
def clients_fail_over_to_the_nodes_that_they_reach():
    def unserved(*flags):
        run = Compare("--workload=ycsb-c", VIRTUAL, "--duration=7s", "--rate=10", "--keys=10",
                      "--deadline=2s", *flags)
        count = run.json["cp"]["unserved"]
        assert f"left {count} of 210 operations unserved" in " ".join(run.text.split()), run.text
        return count

    # The fault lasts 4 s, and the reads of its last 2 s succeed after it.
    assert 18 <= unserved() <= 24
    assert 18 <= unserved("--scenario=kill", "--routing=pinned") <= 25
    assert unserved("--scenario=pause", "--routing=pinned") > 5
    assert unserved("--reach=all") == unserved("--scenario=kill") == 0
    assert unserved("--scenario=pause") == 0


@case
def the_scenario_decides_the_side_of_the_leader():
    for scenario, leader in ("minority-leader", "n3"), ("minority-follower", "n1"):
        report = Compare(*SMALL, "--cut=n1,n2/n3", f"--scenario={scenario}").json
        assert report["cp"]["leader_at_cut"] == leader, (scenario, report["cp"]["leader_at_cut"])


@case
def a_fault_without_effect_is_reported():
    warning = "No fault had a visible effect"
    assert warning in run_file(REGISTERS, *SMALL, "--scenario=mtu-hole").text
    assert warning not in run_file(REGISTERS, *SMALL, "--scenario=slow-disk").text
    assert warning not in run_file(REGISTERS, *SMALL, "--cut=n1").text


def assert_write_latency(phase, expected_ms):
    by_node = phase["latency_by_node"]
    for (node, latency), expected in zip(by_node.items(), expected_ms, strict=True):
        writes = latency["writes"]
        assert expected * 1000 <= writes["p50_us"], (node, writes)
        assert writes["max_us"] <= expected * 1000 + OVERHEAD_US, (node, writes)


@case([20, 80, 400], [3, 5], ["builtin", "file"],
      sample=lambda rtt, nodes, _: (rtt == 20) == (nodes == 5))
def latency_and_visibility_match_theory(rtt, nodes, load):
    flags = (VIRTUAL, "--scenario=none", f"--rtt={rtt}ms", f"--nodes={nodes}", "--duration=3s",
             "--rate=100", "--keys=20")
    report = (run_file(REGISTERS, *flags) if load == "file" else Compare(*flags)).json
    cp, ap = report["cp"]["healthy"], report["ap_lww" if load == "file" else "ap"]["healthy"]
    assert_write_latency(cp, [rtt] + [2 * rtt] * (nodes - 1))
    assert_write_latency(ap, [0] * nodes)
    assert "stale_until_us" not in cp
    one_way = rtt * 500
    assert 0.8 * one_way < ap["stale_until_us"] <= one_way + OVERHEAD_US, ap["stale_until_us"]
    early = [bucket for bucket in ap["t_visibility"] if bucket["to_us"] < one_way]
    # A read is not stale if it returns a write that was concurrent with the latest one.
    assert sum(b["stale"] for b in early) > 0.95 * sum(b["reads"] for b in early), early


@case
def leader_waits_for_its_nearest_majority():
    network = """[network]
    regions = ["a", "b", "c"]
    rtt = [[0, "30ms", "100ms"], ["30ms", 0, "120ms"], ["100ms", "120ms", 0]]
    """
    run = run_file(REGISTERS + network, *SMALL)
    assert_write_latency(run.json["cp"]["healthy"], [30, 30 + 30, 100 + 30])


@case
def real_nodes_keep_link_delays_and_ignore_outside_settings():
    text = 'duration = "3s"\nrate = 20\nnetwork.rtt = "100ms"\n' + REGISTERS
    text += fault("partition", "n2", 0.2, 0.3) + fault("kill", "n3", 0.3, 0.3)
    run = Compare("--workload=w.toml", "--history", files={"w.toml": text, "capstan.toml": "x = 1"},
                  env={"CAPSTAN_HEARTBEAT_INTERVAL": "x", "ETCD_QUOTA_BACKEND_BYTES": "x"})
    late = [op["end_us"] - op["start_us"] for op in run.operations("cp") if op["op"] == "update"
            and op["result"] == "acknowledged" and op["start_us"] > 2_000_000]
    assert min(late) >= 95_000, late  # timers have a resolution of 1 ms


@case
def sweeps_show_the_expected_trends():
    def means(sweep, figure, series, *flags):
        run = Compare(f"--sweep={sweep}", "--seeds=2", "--quick", "--rate=20", *flags)
        assert "<svg" in run.file(".html")
        points = run.json["figures"][figure][series]
        assert all(len(point["samples"]) == 2 for point in points)
        return [point["mean"] for point in points]

    near, far = means("rtt=20ms,80ms", "write_p50_ms", "cp", "--scenario=none")
    assert 40 <= near < 43 and 160 <= far < 163, (near, far)
    for load, ap, refused in (((), "ap", 20), (("--workload=ycsb-a", "--keys=200"), "ap_lww", 10)):
        short, long = means("partition=1s,4s", "refused_writes", "cp", *load)
        assert 2 * refused < long - short < 4 * refused, (short, long)  # 3 s of one node's writes
        flat, skewed = means("skew=0,1.5", "stale_reads_percent", ap, *load)
        assert 2 * flat < skewed, (flat, skewed)
        two, five = means("nodes=2,5", "refused_writes", "cp",
                          "--scenario=minority-follower", *load)
        assert two > 1.5 * five, (two, five)  # neither half of two nodes has a majority


@case
def a_sweep_names_its_levels():
    for flags, levels, sentence in (
            ((), {"cp": "cp", "ap": "ap-local"}, "cp (CP) and ap-local (AP)"),
            (("--levels=ap-quorum",), {"ap_quorum_lww": "ap-quorum"}, "ap-quorum (AP quorum LWW)")):
        run = Compare("--sweep=nodes=2,3", "--seeds=1", "--quick", "--rate=10", *flags)
        assert run.json["levels"] == levels, run.json["levels"]
        assert f"Consistency levels: {sentence}." in run.file(".html")


@case
def durability_applies_in_virtual_time():
    latency = {}
    for durability in ("sync", "interval", "none"):
        report = Compare(*SMALL, f"--durability={durability}").json
        assert report["cp"]["durability"] == report["ap"]["durability"] == durability
        latency[durability] = report["ap"]["write_us_p50"]
    assert latency["none"] <= latency["interval"] < latency["sync"], latency


@case
def runs_are_repeatable_and_have_their_own_files():
    files, names = {"my load.toml": REGISTERS}, []
    for flags in ((), ("--scenario=2|2|1",), ("--scenario=kill",), ("--cut=n2 / n1, n3",),
                  ("--durability=none",), ("--type=set",), ("--rtt=10",), ("--zipf",),
                  ("--workload=my load.toml",), ("--sweep=nodes=2,3", "--seeds=1")):
        first = Compare(*SMALL, *flags, files=files, env={"CAPSTAN_SEED": "3"})
        assert Compare(*shlex.split(first.row("repeat"))[2:], files=files).files == first.files
        # Every report also has the name that release 0.1.0 gave it.
        own = set(first.files) - {"compare-3.html", "compare-3.json"}
        assert own or not flags
        names += sorted(own or first.files)
    assert names[:2] == ["compare-3.html", "compare-3.json"]
    assert len(set(names)) == len(names), names


@case
def unusable_flags_are_refused():
    for flags, message in {
        "--workload=ycsb-g": "expected ycsb-a to ycsb-f or a TOML file",
        "--workload=.": "Is a directory",
        "--workload=ycsb-a --type=set": "--workload cannot be combined with --type",
        "--workload=ycsb-a --keys=900000": "compare records at most 256",
        "--scenario=none --cut=n2": "cannot be combined with --cut",
        "--scenario=2|2|1 --nodes=3": "requires --nodes=5",
        "--against=etcd --durability=none": "requires --durability=sync",
        "--against=etcd --rtt=1ms": "cannot be combined with --rtt",
        "--rtt=2s": "expected 0ms to 500ms",
        "--levels=strong": "a list of cp, cp-local,",
        "--levels=ap-local-crdt": "a list of cp, cp-local,",
        "--levels=all --mixed": "cannot be combined with --mixed",
        "--reach=all": "requires --workload or --levels",
        "--workload=cart --keys=5": "a script chooses its own keys",
        "--lab": "requires --endpoints",
        "--seeds=2": "requires --sweep",
        "--sweep=speed": "rtt, partition, skew or nodes",
        "--sweep=nodes=3,4.5": "integers from 2 to 7",
        "--sweep=rtt --rtt=1ms": "cannot be combined with --rtt",
    }.items():
        text = Compare(*flags.split(), code=2).text
        assert message in text, (flags, text)


@case
def mistakes_name_the_line_and_the_accepted_values():
    for text, line, message in (
        ("", 1, "at least one [[data]]"),
        ("\nduration = 10s", 2, "quoted strings"),
        ("\nduration = 10", 2, "a duration with a unit"),
        ('\nduration = "10"', 2, "a duration with a unit"),
        ("\n\nrates = 1", 3, 'unknown key "rates" at the top level; expected name,'),
        ("rate = 1.5", 1, "an integer from 1 to"),
        (REGISTERS + 'type = "list"', 4, "register, counter, set, siblings or bounded"),
        (REGISTERS + 'type = "set"', 3, "expected read or add"),
        (REGISTERS + "skew = 1", 4, "zipfian or latest"),
        (REGISTERS + "value-size = [20, 10]", 4, "[lowest, highest]"),
        (REGISTERS + 'invariant.rule = "non-negative"', 4, '"bounded"'),
        (REGISTERS + REGISTERS, 4, "a different name"),
        ("[[data]]\nmix.read = nan", 2, "a number from 0"),
        ("[[data]]\nmix.read = 0", 2, "at least one weight"),
        ('[network]\nregions = ["a", "b"]\nrtt = [[0, "1ms"],\n["2ms", 0]]', 4, 'expected "1ms"'),
        (REGISTERS + fault("flood", "n1", 1, 1), 5, "partition, deaf,"),
        (REGISTERS + fault("kill", "n4", 1, 1), 4, "n1, n2"),
        (REGISTERS + fault("kill", "n1", 1, 20), 4, "within the duration of 14s"),
        (REGISTERS + fault("deaf", "n1", 1, 2) + fault("mute", "n2", 2, 2), 9, "one at w.toml:4"),
    ):
        said = run_file(text, code=2).text
        assert f"w.toml:{line}: " in said and message in said, (text, said)


if __name__ == "__main__":
    main()
