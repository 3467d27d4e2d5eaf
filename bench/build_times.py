"""Times the two commands of the README in a fresh clone of the current commit."""

import os
import subprocess
import sys
import tempfile
import time

from clusters import ROOT
from tables import Json, table


def measure() -> Json:
    def clocks() -> tuple[float, float]:
        used = os.times()
        return time.monotonic(), used.children_user + used.children_system

    # The tests expect Debian's clients, not those of the benchmark peers.
    path = os.pathsep.join(x for x in os.get_exec_path() if not x.startswith(f"{ROOT}/build/"))
    results = {}
    with tempfile.TemporaryDirectory() as clone:
        os.chmod(clone, 0o755)  # some tests run as another user
        subprocess.run(["git", "clone", "--quiet", ROOT, clone], check=True)
        for command in "./run", "./run test":
            before = clocks()
            subprocess.run(command.split(), cwd=clone, check=True, stdout=sys.stderr,
                           env={**os.environ, "PATH": path, "CCACHE_DISABLE": "1"})
            results[command] = [end - begin for begin, end in zip(before, clocks())]
    return results


def render(results: Json) -> str:
    return table(["Command", "Minutes", "CPU minutes"],
                 ([f"`{command}`", *(f"{seconds / 60:.1f}" for seconds in times)]
                  for command, times in results.items()))
