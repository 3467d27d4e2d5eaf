"""Checks the figures and verdicts of `capstan compare` against lab/recount.py and known results.

`virtual/` selects every scenario and type on ten seeds in virtual time. `real/` selects each once
on real processes.
"""

import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

from cases import Skip, case, main, options
from cluster import wait_until

ROOT = Path(__file__).resolve().parents[3]
RECOUNT = ROOT / "lab" / "recount.py"
os.environ["PATH"] += f":{ROOT}/build/etcd/usr/bin"  # see tools/packages.sh
SCENARIOS = ["default", "none", "minority-leader", "minority-follower", "deaf", "deaf-leader",
             "mute", "mute-leader", "bridge", "mtu-hole", "slow-disk", "flap", "pause", "kill",
             "2|2|1"]
TYPES = ["register", "counter", "set", "siblings", "bounded", "float"]
LIGHT = ["--rate=30", "--keys=20"]
VIRTUAL = "--net=virtual"


def run(*command):
    return subprocess.run(command, capture_output=True, text=True, timeout=300)


def compare(*flags, recount=True, tamper=None):
    """Returns the report and the scorecard of a run that passed all checks."""
    with tempfile.TemporaryDirectory(prefix="capstan-test-") as out:
        done = run(options.program, "compare", "--quick", f"--out={out}", *flags,
                   *["--history"] * recount)
        assert done.returncode == 0, f"exit code {done.returncode}\n{done.stdout}{done.stderr}"
        *copies, path = sorted(Path(out).glob("*.json"), key=lambda path: len(path.name))
        assert [copy.read_text() for copy in copies] in ([], [path.read_text()])
        report = json.loads(path.read_text())
        assert report["cp"]["keys_with_two_values"] == 0, done.stdout
        if tamper:
            tamper(report)
            path.write_text(json.dumps(report))
        if recount:
            counted = run(sys.executable, "-S", RECOUNT, path)
            assert counted.returncode == bool(tamper), counted.stdout + counted.stderr
            assert not counted.stderr, counted.stderr
        return report, done.stdout


def reach_verdicts(scenario, kind, seeds, *flags):
    flags = [*flags, *LIGHT, f"--type={kind}",
             *[f"--scenario={scenario}"] * (scenario != "default")]
    if scenario == "mtu-hole" and kind in ("counter", "float", "bounded"):
        done = run(options.program, "compare", *flags)
        assert done.returncode == 2 and "requires large values" in done.stderr, done
        return
    for seed in seeds:
        compare(*flags, f"--seed={seed}", recount=seed == seeds[0])


@case(SCENARIOS, TYPES, sample=lambda s, kind: kind == TYPES[(SCENARIOS.index(s) + 3) % len(TYPES)])
def virtual(scenario, kind):
    reach_verdicts(scenario, kind, range(1, 11) if options.all or options.names else [1], VIRTUAL)


@case(SCENARIOS, TYPES, sample=lambda *run: run == ("kill", "register"))
def real(scenario, kind):
    reach_verdicts(scenario, kind, [7])


@case
def recount_detects_a_wrong_figure():
    compare(VIRTUAL, *LIGHT, tamper=lambda report: report["ap"]["n1"].update(accepted=1))


@case(["register", "counter", "siblings"])
def hot_keys_diverge(kind):
    report, _ = compare(VIRTUAL, "--rate=80", "--keys=3", f"--type={kind}", recount=False)
    assert report["ap"]["keys_with_two_values"] == 3, report["ap"]["keys_with_two_values"]
    samples = report["ap"]["differing_keys_by_us"]
    assert not any(keys for at, keys in samples if at < report["ap"]["cut_at_us"]), samples


@case
def paused_node_serves_nothing():
    report, text = compare(VIRTUAL, *LIGHT, "--scenario=pause")
    for mode in ("cp", "ap"):
        n1 = report[mode]["n1"]
        assert n1["accepted"] == n1["reads_answered"] == 0, n1
        assert report[mode]["keys_with_two_values"] == 0
    assert report["ap"]["n1"]["writes_delayed"] > 0
    assert report["ap"]["stale_reads"] > 0  # the resumed node has not caught up yet
    assert text.count("did not accept") == 2, text  # both modes, with the same denominator


@case([40, 80, 200, 500], sample=lambda rtt: rtt in (80, 500))
def one_election_suffices_on_slow_links(rtt):
    """After the timeout, the pre-vote, the vote and the first two commits take a round trip each.

    The links also deliver the leader's last messages for half a round trip. A random election
    timeout can still coincide with another campaign, as in any Raft cluster.
    """
    outages = []
    for seed in range(1, 7):
        with tempfile.TemporaryDirectory(prefix="capstan-test-") as out:
            done = run(options.program, "compare", VIRTUAL, *LIGHT, f"--rtt={rtt}ms", "--json",
                       f"--seed={seed}", f"--out={out}")
        outages.append(json.loads(done.stdout)["cp"]["n2_n3"]["longest_silence_us"] / 1000)
    assert sorted(outages)[-2] < max(250, 3 * rtt) + 4.5 * rtt + 100, outages


@case
def refusals_on_the_majority_side_are_shown():
    report, text = compare(VIRTUAL, *LIGHT, "--scenario=bridge", recount=False)
    side = report["cp"]["n2_n3"]
    assert side["refused"] > 0 and f"{side['refused']} / {side['unknown']}" in text, text


@case(sample=lambda: False)
def an_impossible_rate_ends_with_a_warning():
    with tempfile.TemporaryDirectory(prefix="capstan-test-") as out:
        done = run(options.program, "compare", "--quick", "--rate=20000", f"--out={out}")
    assert "could not keep up" in done.stdout, done


@case
def election_does_not_affect_healthy_latency():
    report, _ = compare(VIRTUAL, *LIGHT, "--scenario=minority-leader", recount=False)
    healthy, faulted = (report["cp"][name]["latency"]["writes"] for name in ("healthy", "faulted"))
    assert healthy["max_us"] < 5_000 < faulted["max_us"], (healthy, faulted)
    assert report["warnings"] == []


@case
def staleness_ends_after_half_a_round_trip():
    report, text = compare(VIRTUAL, *LIGHT, "--scenario=none", "--rtt=90ms", "--type=set")
    for bucket in report["ap"]["healthy"]["t_visibility"]:
        if bucket["from_us"] != 40_000:
            assert bucket["probability"] == (bucket["from_us"] < 40_000), bucket
    assert "under 40.0 ms after a remote write" in text and "at n3" in text, text


@case(sample=lambda: False)
def stalled_generator_causes_a_warning():
    with tempfile.TemporaryDirectory(prefix="capstan-test-") as out, subprocess.Popen(
            [options.program, "compare", "--quick", f"--out={out}", *LIGHT],
            stdout=subprocess.PIPE, text=True) as process:
        assert any("load:" in line for line in process.stdout)
        process.send_signal(signal.SIGSTOP)
        time.sleep(0.4)
        process.send_signal(signal.SIGCONT)
        assert "Warning: The load generator could not keep up" in process.stdout.read()


def ap_nodes(parent):
    """Returns the process ID and the address of each AP node of a comparison, by name."""
    nodes = {}
    for line in run("pgrep", "-aP", str(parent)).stdout.splitlines():
        flags = dict(word.split("=", 1) for word in line.split() if "=" in word)
        if flags.get("--mode") == "ap":
            nodes[flags["--name"]] = int(line.split()[0]), flags["--listen"]
    return nodes


def lab_faults(address, **command):
    request = urllib.request.Request(f"http://{address}/api/v1/lab", json.dumps(command).encode(),
                                     {"Content-Type": "application/json"})
    try:
        with urllib.request.urlopen(request, timeout=5) as reply:
            return json.load(reply).get("faults")
    except OSError:
        return None  # the node is not running


@case(["default", "workload"], sample=lambda kind: kind == "default")
def a_heal_that_times_out_decides_nothing(kind):
    """n1 misses the heal, and the partition returns as if its injection had arrived late."""
    flags = ["--quick"] if kind == "default" else ["--levels=ap-local", "--net=loopback"]
    with tempfile.TemporaryDirectory(prefix="capstan-test-") as out, subprocess.Popen(
            [options.program, "compare", f"--out={out}", *LIGHT, *flags],
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as process:
        wait_until(lambda: len(ap_nodes(process.pid)) == 3, "the nodes")
        nodes = ap_nodes(process.pid)
        pid, isolated = nodes.pop("n1")
        wait_until(lambda: lab_faults(isolated, op="show"), "the partition")
        os.kill(pid, signal.SIGSTOP)
        if kind == "default":  # a workload ends at the timeout
            assert any("HEAL" in line for line in process.stdout)
            time.sleep(3)
            for _, address in nodes.values():
                lab_faults(address, op="drop", drops=[{"peer": "n1", "in": True, "out": True}])
            os.kill(pid, signal.SIGCONT)
        text = process.stdout.read()
    assert process.returncode == 5, f"exit code {process.returncode}\n{text}"
    assert "n1: fault injection failed" in text and "did not converge" not in text, text


@case(["default", "kill", "pause"], sample=lambda _: False)
def etcd_gets_the_same_fault(scenario):
    if not shutil.which("etcd"):
        raise Skip("etcd is not installed")
    report, text = compare(*LIGHT, "--against=etcd",
                           *[f"--scenario={scenario}"] * (scenario != "default"))
    for system in ("cp", "etcd"):
        assert report[system]["leader_at_cut"] == "n1", text
        assert report[system]["n1"]["accepted"] == 0, text


main(jobs=2)
