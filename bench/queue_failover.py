#!/usr/bin/python3
"""Measures BullMQ, Sidekiq and Celery through failovers of Capstan and of Redis with Sentinel.

Run `sh tools/packages.sh test apps` first. The exit code is 1 if a library on Capstan loses an
acknowledged job or completes no job for more than 3 s.
"""

import argparse
import json
import os
import statistics
import subprocess
import sys
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
SYSTEMS = ["capstan", "redis"]
PAUSE_TARGET_SECONDS = 3
COLUMNS = ["System", "Library", "Acknowledged", "Lost: backlog", "Lost: live", "Duplicates",
           "Restarts", "Pause: kill", "Pause: isolation"]


@dataclass(frozen=True)
class Result:
    acknowledged: int
    lost_backlog: int
    lost_live: int
    lost_in_kills: int
    duplicates: int
    restarts: int
    pauses: dict[str, list[float]]  # seconds, by kind of fault

    def cells(self) -> list[str]:
        counts = [self.acknowledged, self.lost_backlog, self.lost_live, self.duplicates,
                  self.restarts]
        return [f"{count:,}" for count in counts] + [
            f"{statistics.median(pauses):.1f} / {max(pauses):.1f} s"
            for pauses in (self.pauses["kill"], self.pauses["isolation"])]

    def meets_targets(self) -> bool:
        longest = max(max(pauses) for pauses in self.pauses.values())
        return self.lost_backlog + self.lost_live == 0 and longest <= PAUSE_TARGET_SECONDS


def measure(store: str, rounds: int) -> dict[str, Result]:
    # The user namespace lets an ordinary user run iptables in the private network.
    as_root = [] if os.getuid() == 0 else ["unshare", "--map-root-user"]
    output = subprocess.check_output(
        [*as_root, "sh", "tools/private_network.sh", sys.executable, "-B",
         "tests/apps/queue_trial.py", store, str(rounds)], cwd=ROOT)
    return {library: Result(**fields) for library, fields in json.loads(output).items()}


def print_row(cells: list[str]) -> None:
    print(f"| {' | '.join(cells)} |", flush=True)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", nargs="?", type=Path, default=ROOT / "build/capstan")
    parser.add_argument("--rounds", type=int, default=10, help="faults of each kind")
    parser.add_argument("--only", choices=SYSTEMS, help="measure one system")
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")

    print_row(COLUMNS)
    print("|-" * len(COLUMNS) + "|", flush=True)
    missed = []
    for system in [options.only] if options.only else SYSTEMS:
        store = str(options.program.resolve()) if system == "capstan" else system
        for library, result in measure(store, options.rounds).items():
            print_row([system.title(), library, *result.cells()])
            if system == "capstan" and not result.meets_targets():
                missed.append(library)
    print("\nPauses are the median and the maximum.")
    if missed:
        print(f"Capstan missed a target with {', '.join(missed)}.")
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
