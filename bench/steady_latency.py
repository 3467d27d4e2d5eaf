#!/usr/bin/python3
"""Measures the latency of puts at a fixed rate, while three nodes do their background work.

One node, the leader if there is one, receives gRPC puts of random keys. It also serves a backup
halfway through the run. CP and etcd retain the history of a tenth of the run. A peak rate is
measured on a separate cluster, at 16 x 64 over the same keys and with compaction.

A probe on each core sleeps and records how late it wakes. With real-time priority, which needs
root, it sees only stalls of the host and the kernel. Otherwise it also waits for other processes.
Another probe syncs one block of its own file. It sees stalls of the disk, whichever process causes
them. The times of the slowest puts and of the stalls go to stderr.

With --control, each run is followed by one without nodes. A single process then writes and syncs
as many bytes per second as the nodes did, while the disk probe runs.
"""

import argparse
import contextlib
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

from clusters import Node, cluster, generate, metrics, prefer_downloaded_peers, require
from servers import HOST
from tables import Json, number, table

SYSTEMS = {"cp": "CP", "ap": "AP", "etcd": "etcd"}
KEYS, PEAK_SECONDS, WARMUP_SECONDS = 1_000_000, 60, 1
PROBE_SECONDS, DISK_PROBE_SECONDS, STALL_MS = 0.005, 0.02, 50
LOOP_MAX, LOOP_SLOW = "capstan_loop_iteration_max_seconds", "capstan_loop_slow_iterations_total"


def probe(step: Callable[[], None], pause: float, begin: float, seconds: int) -> dict[int, float]:
    """Sleeps and calls `step` in turn. Returns the longest delay in each second, in ms."""
    with contextlib.suppress(PermissionError):
        os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
    time.sleep(max(0, begin - time.monotonic()))
    delays: dict[int, float] = {}
    before = time.monotonic()
    while (second := int(before - begin)) < seconds:
        time.sleep(pause)
        step()
        now = time.monotonic()
        delays[second] = max(delays.get(second, 0), 1000 * (now - before - pause))
        before = now
    return delays


def probe_core(core: int, begin: float, seconds: int) -> dict[int, float]:
    os.sched_setaffinity(0, {core})
    return probe(lambda: None, PROBE_SECONDS, begin, seconds)


def probe_disk(begin: float, seconds: int) -> dict[int, float]:
    with tempfile.TemporaryFile() as file:
        def sync_block() -> None:
            os.pwrite(file.fileno(), bytes(4096), 0)
            os.fdatasync(file.fileno())

        return probe(sync_block, DISK_PROBE_SECONDS, begin, seconds)


def written_bytes(nodes: Sequence[Node]) -> int:
    """Returns the bytes that the nodes have sent to the disk; see proc_pid_io(5)."""
    counters = (Path(f"/proc/{node.process.pid}/io").read_text().split() for node in nodes)
    return sum(int(words[words.index("write_bytes:") + 1]) for words in counters)


def control_stalls(bytes_per_second: float, seconds: int) -> list[float]:
    """Returns the disk probe's delays beside a writer that neither deletes nor shrinks a file."""
    step, steps_per_file = os.urandom(2**20), 1024
    with tempfile.TemporaryFile() as file, ProcessPoolExecutor(1) as pool:
        begin, steps = time.monotonic(), 0
        disk = pool.submit(probe_disk, begin, seconds)
        while not disk.done():
            if steps * len(step) > bytes_per_second * (time.monotonic() - begin):
                time.sleep(PROBE_SECONDS)
                continue
            os.pwrite(file.fileno(), step, steps % steps_per_file * len(step))
            os.fdatasync(file.fileno())
            steps += 1
    print(f"  the control wrote {steps / seconds:.0f} MiB/s", file=sys.stderr)
    print_worst("disk stalls without nodes", disk.result())
    return [disk.result().get(at, 0) for at in range(seconds)]


def back_up(system: str, program: str, node: Node) -> Json:
    file = node.directory.with_name("backup")
    command = ["etcdctl", "snapshot", "save"] if system == "etcd" else [program, "backup"]
    began = time.monotonic()
    done = subprocess.run([*command, str(file), f"--endpoints={HOST}:{node.port}"],
                          capture_output=True, text=True)
    if done.returncode != 0:
        sys.exit(f"the backup of {system} failed: {done.stderr}")
    return {"backup_seconds": time.monotonic() - began, "backup_bytes": file.stat().st_size}


def merged_runs(node: Node) -> int:
    """Stops the node, and counts the sorted runs that have left its manifest (docs/formats.md)."""
    node.process.kill()
    node.process.wait()
    backend = max(node.directory.rglob("base.lmdb"), key=lambda path: path.stat().st_size)
    dump = subprocess.check_output(["mdb_dump", "-n", backend], text=True).split()
    if b"manifest".hex() not in dump:
        return 0
    checksum_bytes, first_id, fields_per_run = 8, 2, 7
    varints, value, shift = [], 0, 0
    for byte in bytes.fromhex(dump[dump.index(b"manifest".hex()) + 1])[checksum_bytes:]:
        value, shift = value | (byte & 127) << shift, shift + 7
        if byte < 128:
            varints.append(value)
            value = shift = 0
    next_id, *fields = varints
    assert len(fields) % fields_per_run == 0, "the manifest has an unknown format"
    return next_id - first_id - len(fields) // fields_per_run


def slow_iterations(system: str, nodes: Sequence[Node]) -> dict[str, float]:
    if system == "etcd":
        return {}
    return {"slow_iterations": sum(metrics(node.port)[LOOP_SLOW] for node in nodes)}


def background_work(system: str, nodes: Sequence[Node]) -> Json:
    seen = [metrics(node.port) for node in nodes]
    if system == "etcd":
        return {"compacted": seen[0]["etcd_debugging_mvcc_compact_revision"]}
    return {"loop_ms": 1000 * max(each[LOOP_MAX] for each in seen),
            "checkpoints": seen[0]["capstan_checkpoint_duration_seconds_count"],
            "compacted": seen[0]["capstan_compacted_revision"] if system == "cp" else None,
            "merged_runs": merged_runs(nodes[0])}


def print_worst(title: str, by_second: dict[int, float]) -> None:
    worst = sorted(by_second, key=by_second.__getitem__)[-10:]
    print(f"  {title}:", ", ".join(f"{by_second[at]:.0f} ms at {at} s" for at in sorted(worst)),
          file=sys.stderr)


def compaction(system: str, seconds: int) -> list[str]:
    return [] if system == "ap" else ["--auto-compaction-mode=periodic",
                                      f"--auto-compaction-retention={max(1, seconds // 10)}s"]


def half_peak(system: str, program: str, seconds: int, keys: int) -> int:
    seconds = min(seconds, PEAK_SECONDS)
    with cluster(system, program, compaction(system, seconds)) as nodes:
        peak = generate(program, nodes[0].port, "--clients=16", "--inflight=64", f"--keys={keys}",
                        f"--duration={seconds}s")[-1]
    return max(1, int(peak["per_second"] / 2))


def run(system: str, program: str, seconds: int, keys: int, rate: int) -> Json:
    print(f"{system}: {rate:,} puts/s for {seconds} s", file=sys.stderr)
    flags, cores = compaction(system, seconds), os.sched_getaffinity(0)
    with cluster(system, program, flags) as nodes, ProcessPoolExecutor(len(cores) + 2) as pool:
        if system != "etcd":
            longest = max(metrics(node.port)[LOOP_MAX] for node in nodes)
            print(f"  longest iteration before the load: {1000 * longest:.0f} ms", file=sys.stderr)
        load = pool.submit(generate, program, nodes[0].port, "--clients=16", "--inflight=64",
                           f"--keys={keys}", f"--rate={rate}", f"--duration={seconds}s",
                           f"--warmup={WARMUP_SECONDS}s", "--every=1s")
        begin = time.monotonic() + WARMUP_SECONDS
        probes = [pool.submit(probe_core, core, begin, seconds) for core in cores]
        disk = pool.submit(probe_disk, begin, seconds)
        time.sleep(WARMUP_SECONDS)
        before, written_before = slow_iterations(system, nodes), written_bytes(nodes)
        time.sleep(seconds / 2)
        backup = back_up(system, program, nodes[0])
        *parts, result = load.result()
        delays = {at: max(each.result().get(at, 0) for each in probes) for at in range(seconds)}
        slow = {name: x - before[name] for name, x in slow_iterations(system, nodes).items()}
        written = (written_bytes(nodes) - written_before) / seconds
        work = background_work(system, nodes)
    print_worst("slowest puts", {int(x["from"]): x["latency"]["max_us"] / 1000 for x in parts})
    print_worst("host stalls", delays)
    print_worst("disk stalls", disk.result())
    return {**result, **backup, **work, **slow, "system": system, "parts": parts,
            "probe_ms": list(delays.values()), "written_bytes_per_second": written,
            "disk_ms": [disk.result().get(at, 0) for at in range(seconds)]}


def measure(program: str, systems: Sequence[str], seconds: int, rate: str, keys: int = KEYS,
            control: bool = False) -> Json:
    if rate == "etcd":
        rate = str(half_peak("etcd", program, seconds, keys))
    runs = []
    for system in systems:
        offered = half_peak(system, program, seconds, keys) if rate == "own" else int(rate)
        runs.append(run(system, program, seconds, keys, offered))
        if control:
            runs[-1]["control_ms"] = control_stalls(runs[-1]["written_bytes_per_second"], seconds)
    return {"runs": runs}


def render(results: Json) -> str:
    def counts(run: Json, *fields: str) -> str:
        return " / ".join("-" if run.get(x) is None else f"{run[x]:,.0f}" for x in fields)

    def latencies(run: Json, *quantiles: str) -> str:
        return " / ".join(number(run["latency"][f"{x}_us"] / 1000) for x in quantiles)

    def stalls(by_second: Sequence[float]) -> str:
        return f"{sum(ms > STALL_MS for ms in by_second)} / {max(by_second):.0f}"

    rows: dict[str, Callable[[Json], str]] = {
        "Puts/s offered": lambda x: counts(x, "rate"),
        "p50 / p99 ms": lambda x: latencies(x, "p50", "p99"),
        "p99.9 / max ms": lambda x: latencies(x, "p999", "max"),
        "Unsent / failed / unknown": lambda x: counts(x, "never_sent", "failed", "unknown"),
        "Slow loop iterations": lambda x: counts(x, "slow_iterations"),
        "Longest iteration, ms": lambda x: counts(x, "loop_ms"),
        "CPU stalls / longest, ms": lambda x: stalls(x["probe_ms"]),
        "Disk stalls / longest, ms": lambda x: stalls(x["disk_ms"]),
        "Checkpoints / runs merged": lambda x: counts(x, "checkpoints", "merged_runs"),
        "Revisions compacted": lambda x: counts(x, "compacted"),
        "Backup MiB / s": lambda x: f"{x['backup_bytes'] / 2**20:,.0f} / {x['backup_seconds']:.1f}",
    }
    runs = results["runs"]
    if "control_ms" in runs[0]:
        rows |= {"Written, MiB/s": lambda x: f"{x['written_bytes_per_second'] / 2**20:,.0f}",
                 "Disk stalls without nodes / longest, ms": lambda x: stalls(x["control_ms"])}
    return table([f"One run of {runs[0]['seconds']:.0f} s", *(SYSTEMS[x["system"]] for x in runs)],
                 ([label, *map(cell, runs)] for label, cell in rows.items()))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", nargs="?", default="build/capstan")
    parser.add_argument("--seconds", type=int, default=600, help="for each system")
    parser.add_argument("--systems", default="cp,ap,etcd")
    parser.add_argument("--rate", default="etcd", metavar="N|etcd|own",
                        help="puts/s, half of etcd's peak (default), or half of each system's own")
    parser.add_argument("--keys", type=int, default=KEYS)
    parser.add_argument("--control", action="store_true",
                        help="repeat each run's disk writes without nodes")
    options = parser.parse_args()
    systems, rate = options.systems.split(","), options.rate
    if not set(systems) <= set(SYSTEMS):
        parser.error("--systems accepts cp, ap and etcd, separated by commas")
    if rate not in ("etcd", "own") and not (rate.isdecimal() and int(rate) > 0):
        parser.error("--rate accepts a positive number, etcd or own")
    if min(options.seconds, options.keys) < 1:
        parser.error("--seconds and --keys must be positive")
    prefer_downloaded_peers()
    require(options.program, "mdb_dump")
    if "etcd" in (*systems, rate):
        require("etcd", "etcdctl")
    print(render(measure(options.program, systems, options.seconds, rate, options.keys,
                         options.control)))


if __name__ == "__main__":
    main()
