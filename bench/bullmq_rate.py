#!/usr/bin/python3
"""Compares BullMQ on one and on three CP nodes with one Redis that has `appendfsync always`.

One process adds and runs jobs of 200 bytes, 50 at a time. The systems alternate, and each ratio
comes from one round. The exit code is 1 if one node reaches less than 0.6 of Redis's rate, or if a
job writes 4,000 bytes of WAL or more on a node.
"""

import argparse
import os
import statistics
import subprocess
import sys

from clusters import ROOT, cluster, metrics, prefer_downloaded_peers, require
from servers import Client, cpu_seconds, running
from tables import Json, ratio, spread, table

MODULES = ROOT / "build/redis-apps/node_modules"
ROUNDS, JOBS = 3, 20_000
RATE_TARGET, WAL_TARGET = 0.6, 4000
RAFT_TIMINGS = ["--heartbeat-interval=100", "--election-timeout=1000"]  # as in tests/apps


def log_bytes(system: str, port: int) -> float:
    if system != "Redis":
        return metrics(port)["capstan_wal_written_bytes_total"]
    info = Client(port).call("INFO persistence")
    assert isinstance(info, bytes)
    return float(info.split(b"aof_current_size:")[1].split()[0])


def measure(program: str, rounds: int = ROUNDS, jobs: int = JOBS) -> Json:
    if not MODULES.exists():
        sys.exit("BullMQ was not found. `sh tools/packages.sh apps` installs it.")
    results: Json = {}

    def run(system: str, port: int, pid: int) -> None:
        written, cpu = log_bytes(system, port), cpu_seconds(pid)
        seconds = float(subprocess.check_output(
            ["node", ROOT / "tests/apps/redis/bullmq_rate.cjs", str(port), str(jobs)],
            env=os.environ | {"NODE_PATH": str(MODULES)}))
        samples = results.setdefault(system, {"rate": [], "cpu": [], "bytes": []})
        samples["rate"].append(jobs / seconds)
        samples["cpu"].append((cpu_seconds(pid) - cpu) / jobs)
        samples["bytes"].append((log_bytes(system, port) - written) / jobs)

    for _ in range(rounds):
        for system, kind in ("Redis", "redis"), ("CP, 1 node", "cp"):
            with running(kind, program, synced=True) as server:
                run(system, server.port, server.pid)
        with cluster("cp", program, RAFT_TIMINGS) as (leader, *_followers):
            run("CP, 3 nodes", leader.port, leader.process.pid)
    return results


def render(results: Json) -> str:
    redis = results["Redis"]["rate"]
    return table(["System", "Jobs/s", "Rate / Redis", "Leader's CPU ms per job",
                  "WAL or AOF bytes per job"],
                 ([system, spread(x["rate"]), "" if system == "Redis" else ratio(x["rate"], redis),
                   spread(x["cpu"], 1e3), spread(x["bytes"])] for system, x in results.items()))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", nargs="?", default="build/capstan")
    parser.add_argument("--rounds", type=int, default=ROUNDS)
    parser.add_argument("--jobs", type=int, default=JOBS)
    flags = parser.parse_args()
    prefer_downloaded_peers()
    require(flags.program, "redis-server", "node")
    results = measure(flags.program, flags.rounds, flags.jobs)
    redis = results["Redis"]["rate"]
    print(render(results))
    share = statistics.median(a / b for a, b in zip(results["CP, 1 node"]["rate"], redis))
    wal = max(max(x["bytes"]) for system, x in results.items() if system != "Redis")
    return 0 if share >= RATE_TARGET and wal < WAL_TARGET else 1


if __name__ == "__main__":
    sys.exit(main())
