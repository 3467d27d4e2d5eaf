#!/usr/bin/python3
"""Measures the CPU time that three AP nodes spend on the whole life of a key.

  bench/expiry_costs.py build/capstan --requests 200000

One cluster runs the loads in turn. Each figure includes replication, expiry and the garbage
collection of tombstones, and the checkpoints that end meanwhile.
"""

import argparse
import os
import subprocess
import sys
import time
from collections.abc import Sequence
from pathlib import Path

from clusters import Node, cluster, metrics, require
from servers import HOST, PATIENCE

VALUE = "v" * 256
LOADS = {
    "SET": ["SET", "kept:__rand_int__", VALUE],
    "GET": ["GET", "kept:__rand_int__"],
    "DEL": ["DEL", "kept:__rand_int__"],
    "SET EX 2": ["SET", "expiring:__rand_int__", VALUE, "EX", "2"],
}


def cpu_seconds(nodes: Sequence[Node]) -> float:
    stats = (Path(f"/proc/{node.process.pid}/stat").read_text().rpartition(")")[2].split()
             for node in nodes)
    return sum(int(stat[11]) + int(stat[12]) for stat in stats) / os.sysconf("SC_CLK_TCK")


def wait_until_collected(nodes: Sequence[Node], keys: float) -> None:
    deadline = time.monotonic() + PATIENCE
    while any(now["capstan_keys"] != keys or now["capstan_tombstones"]
              for now in (metrics(node.port) for node in nodes)):
        if time.monotonic() > deadline:
            sys.exit(f"expired keys or tombstones remain {PATIENCE} s after the load")
        time.sleep(0.5)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", nargs="?", default="build/capstan")
    parser.add_argument("--requests", type=int, default=200_000,
                        help="the requests of each load, and the number of key names")
    args = parser.parse_args()
    if args.requests < 1:
        parser.error("--requests must be at least 1")
    require("redis-benchmark")
    with cluster("ap", args.program) as nodes:
        port, count = nodes[0].port, str(args.requests)
        for name, command in LOADS.items():
            keys, before = metrics(port)["capstan_keys"], cpu_seconds(nodes)
            subprocess.run(["redis-benchmark", "-h", HOST, "-p", str(port), "-c", "50", "-P", "16",
                            "-n", count, "-r", count, *command], check=True,
                           stdout=subprocess.DEVNULL)
            wait_until_collected(nodes, keys if "EX" in command else metrics(port)["capstan_keys"])
            micros = (cpu_seconds(nodes) - before) / args.requests * 1e6
            print(f"{name:10}{micros:7.1f} CPU microseconds per request", flush=True)


if __name__ == "__main__":
    main()
