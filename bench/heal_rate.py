#!/usr/bin/python3
"""Measures how a backlog and steady writes cross a slow link between two zones, beside Redis.

The sites are network namespaces, and `tc tbf` limits the link. The exit code is 1 if an AP heal
needs more than 1.5 times the bytes of its backlog, or 1.5 times their time and 3 s, or if a steady
write crosses more than 1.5 times.
"""

import argparse
import itertools
import json
import statistics
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

from clusters import ROOT, prefer_downloaded_peers
from tables import Json, number, spread, table

ROUNDS = 1  # the link decides the result, and a round takes eight minutes
BACKLOG = {1: 2_000_000, 10: 10_000_000, 100: 50_000_000}  # bytes, by Mbit/s
ROUND_TRIPS_MS = [0, 80]
# CP has no quorum while three of six nodes are unreachable.
LAYOUTS = {"AP 2 + 1": ("ap", 2, 1), "AP 3 + 3": ("ap", 3, 3), "CP 2 + 1": ("cp", 2, 1),
           "Redis 1 + 1": ("redis", 1, 1)}
STEADY_MEGABITS, STEADY_BYTES = 10, 1_000_000
TARGET, TARGET_EXTRA_SECONDS = 1.5, 3


def trial(program: str, layout: str, *arguments: int | str) -> Json:
    command = [sys.executable, "-B", "tests/operations/run.py",
               "tests/operations/network/heal_trial.py", program,
               *map(str, (*LAYOUTS[layout], *arguments))]
    result: Json = json.loads(subprocess.check_output(command, cwd=ROOT))
    return result


def measure(program: str, rounds: int = ROUNDS, rates: Sequence[int] = tuple(BACKLOG),
            share: float = 1) -> Json:
    rows: list[Json] = [{"megabits": rate, "rtt_ms": rtt, "bytes": int(share * BACKLOG[rate])}
                        for rate, rtt in itertools.product(rates, ROUND_TRIPS_MS)]
    steady: Json = {"megabits": STEADY_MEGABITS, "rtt_ms": 0, "bytes": int(share * STEADY_BYTES)}
    for _, row, layout in itertools.product(range(rounds), [*rows, steady], LAYOUTS):
        arguments = [row["megabits"], row["rtt_ms"], row["bytes"]] + ["steady"] * (row is steady)
        row.setdefault(layout, []).append(trial(program, layout, *arguments))
    return {"heals": rows, "steady": steady}


def copy_seconds(row: Json) -> float:
    return float(row["bytes"] * 8 / (row["megabits"] * 1e6))


def copies(row: Json, layout: str) -> float:
    return float(statistics.median(run["bytes"] for run in row[layout]) / row["bytes"])


def seconds(row: Json, layout: str) -> list[float]:
    return [run["seconds"] for run in row[layout]]


def render(results: Json) -> str:
    heals = [[f"{row['megabits']} Mbit/s, {row['rtt_ms']} ms, {row['bytes'] / 1e6:g} MB",
              number(copy_seconds(row)),
              *(f"{spread(seconds(row, x))}; {copies(row, x):.2f}" for x in LAYOUTS)]
             for row in results["heals"]]
    steady = ["Steady writes", "", *(f"{copies(results['steady'], x):.2f}" for x in LAYOUTS)]
    return table(["Link and backlog", "One copy, s", *LAYOUTS], [*heals, steady])


def meets_targets(results: Json) -> bool:
    return all(copies(results["steady"], layout) <= TARGET and all(
        copies(row, layout) <= TARGET and statistics.median(seconds(row, layout))
        <= TARGET * copy_seconds(row) + TARGET_EXTRA_SECONDS for row in results["heals"])
        for layout, (system, _, _) in LAYOUTS.items() if system == "ap")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", nargs="?", type=Path, default=ROOT / "build/capstan")
    parser.add_argument("--rounds", type=int, default=ROUNDS)
    parser.add_argument("--megabits", type=int, choices=BACKLOG, help="measure only this rate")
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    prefer_downloaded_peers()
    results = measure(str(options.program.resolve()), options.rounds,
                      [options.megabits] if options.megabits else list(BACKLOG))
    print(render(results))
    return 0 if meets_targets(results) else 1


if __name__ == "__main__":
    sys.exit(main())
