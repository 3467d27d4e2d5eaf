"""Runs simulator schedules from a new seed for a given time.

Each failure prints the command that replays it. The last line counts the schedules.
"""

import argparse
import os
import re
import secrets
import subprocess
import sys
import time

BATCH_PER_JOB = 50


def positive_minutes(text: str) -> float:
    minutes = float(text)
    if not 0 < minutes < float("inf"):
        raise ValueError(text)
    return minutes


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("simulator")
    parser.add_argument("mode", choices=["cp", "ap"])
    parser.add_argument("--jobs", type=int, default=1)
    parser.add_argument("--minutes", type=positive_minutes,
                        default=os.environ.get("CAPSTAN_FRESH_MINUTES", "60"))
    options = parser.parse_args()

    first = seed = 10**9 + secrets.randbelow(10**15)  # the fixed tiers use lower seeds
    count, failed = BATCH_PER_JOB * options.jobs, 0
    deadline = time.monotonic() + 60 * options.minutes
    print(f"first seed: {first}", flush=True)
    while seed == first or time.monotonic() < deadline:
        batch = subprocess.run([options.simulator, f"--mode={options.mode}", f"--seed={seed}",
                                f"--count={count}", f"--jobs={options.jobs}"],
                               stdout=subprocess.PIPE, stderr=subprocess.STDOUT, errors="replace")
        summary = re.search(r"^\w+: \d+ schedules, .* (\d+) red$", batch.stdout, re.MULTILINE)
        if batch.returncode != 0 or summary is None:
            # A crashed simulator prints no summary.
            failed += max(int(summary[1]), 1) if summary else 1
            print(batch.stdout[:summary.end()] if summary else batch.stdout, flush=True)
        seed += count
    print(f"{seed - first - failed} passed, {failed} failed")
    return 1 if failed else 0


if __name__ == "__main__":
    sys.exit(main())
