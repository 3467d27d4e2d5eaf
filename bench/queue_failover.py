#!/usr/bin/python3
"""Measures BullMQ, Sidekiq and Celery through failovers of Capstan and of Redis with Sentinel.

Run `sh tools/packages.sh test apps` first. The exit code is 1 if a library on Capstan loses an
acknowledged job or completes no job for more than 3 s.

Each library sends up to 20 jobs per second, alternating between two queues. Each fault lasts at
least 6 s, and until another member is the primary. Clients can still reach an isolated primary. A
client process that exits is restarted. A system that recovers more slowly receives more jobs.
Redis's pauses may depend on the length of the isolation, which is not varied.

Capstan   Three CP nodes use --redis-redelivery=5s and the default election timeout. Each repair
          disconnects the clients of the remaining follower, so that the next fault affects them.
Redis     Three servers use appendfsync always, min-replicas-to-write 1, min-replicas-max-lag 1 and
          repl-diskless-sync-delay 0. iptables drops the peer traffic. An isolated primary soon
          replies NOREPLICAS, on which Celery exits.
Sentinel  Three sentinels use a quorum of 2, down-after-milliseconds 500 and failover-timeout 3000.
          Each one fails together with its server.
BullMQ    failoverDetector is on. retryStrategy and runRetryDelay are 100 ms. lockDuration and
          stalledInterval are 5 s.
Sidekiq   The connection settings are the defaults.
Celery    task_acks_late is on. visibility_timeout and unacked_mutex_expire are 5 s. Gossip, mingle
          and heartbeats are off.
"""

import argparse
import json
import os
import statistics
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from clusters import ROOT
from tables import Json, table

ROUNDS = 10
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


def measure(program: str, rounds: int, systems: Sequence[str] = SYSTEMS) -> Json:
    # The user namespace lets an ordinary user run iptables in the private network.
    as_root = [] if os.getuid() == 0 else ["unshare", "--map-root-user"]
    trial = [*as_root, "sh", "tools/private_network.sh", sys.executable, "-B",
             "tests/apps/queue_trial.py"]
    return {system: json.loads(subprocess.check_output(
        [*trial, program if system == "capstan" else system, str(rounds)], cwd=ROOT))
        for system in systems}


def render(results: Json) -> str:
    return table(COLUMNS, ([system.title(), library, *Result(**fields).cells()]
                           for system, libraries in results.items()
                           for library, fields in libraries.items()))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", nargs="?", type=Path, default=ROOT / "build/capstan")
    parser.add_argument("--rounds", type=int, default=ROUNDS, help="faults of each kind")
    parser.add_argument("--only", choices=SYSTEMS, help="measure one system")
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")

    results = measure(str(options.program.resolve()), options.rounds,
                      [options.only] if options.only else SYSTEMS)
    print(render(results))
    missed = [library for library, fields in results.get("capstan", {}).items()
              if not Result(**fields).meets_targets()]
    print("\nPauses are the median and the maximum.")
    if missed:
        print(f"Capstan missed a target with {', '.join(missed)}.")
    return 1 if missed else 0


if __name__ == "__main__":
    sys.exit(main())
