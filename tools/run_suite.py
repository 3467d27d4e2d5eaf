"""Runs one test suite for CTest and writes its output to LOGS/NAME.log.

The exit code is 1 if a check failed, 77 if a check was skipped, and otherwise 0. The suite also
fails if a sanitizer reports an error in any of its processes.

CAPSTAN_EXPECTED_SKIPS names a file of patterns for "SUITE: REASON". If the variable is set, a skip
that matches no pattern is a failure.
"""

import argparse
import os
import subprocess
import sys
import tempfile
from fnmatch import fnmatchcase
from pathlib import Path

from suite_result import SKIP_EXIT_CODE, evaluate, skip_reasons

ROOT = Path(__file__).resolve().parent.parent


def run(command: list[str], log: Path) -> tuple[int, list[str]]:
    """Returns the exit code and the sanitizer reports."""
    # Tests kill nodes without reading their output, so each process reports to its own file.
    with tempfile.TemporaryDirectory(prefix="capstan-sanitizer-") as reports:
        environment = os.environ | {
            "ASAN_OPTIONS": f"log_path={reports}/asan",
            "UBSAN_OPTIONS": f"log_path={reports}/ubsan:print_stacktrace=1",
            "TSAN_OPTIONS":
                f"log_path={reports}/tsan:halt_on_error=1:suppressions='{ROOT}/tests/tsan.supp'",
        }
        with log.open("w") as output:
            exit_code = subprocess.call(command, env=environment, stdin=subprocess.DEVNULL,
                                        stdout=output, stderr=subprocess.STDOUT)
        texts = [path.read_text(errors="replace") for path in sorted(Path(reports).iterdir())]
    return exit_code, [f"sanitizer report:\n{text}" for text in texts if text]


def unexpected_skips(name: str, output: str) -> list[str]:
    path = os.environ.get("CAPSTAN_EXPECTED_SKIPS")
    if not path:
        return []
    patterns = [line.strip() for line in (ROOT / path).read_text().splitlines()]
    skips = [f"{name}: {reason}" for reason in skip_reasons(output) or ["no reason given"]]
    return [f'the skip "{skip}" is not listed in {path}' for skip in skips
            if not any(fnmatchcase(skip, pattern) for pattern in patterns)]


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--name", required=True)
    parser.add_argument("--logs", required=True, type=Path)
    parser.add_argument("--exit-code", action="store_true", help="the command prints no counts")
    parser.add_argument("command", nargs="+")
    arguments = parser.parse_args()

    log = arguments.logs / f"{arguments.name}.log"
    log.parent.mkdir(parents=True, exist_ok=True)
    print(f"log: {log}", flush=True)
    exit_code, reports = run(arguments.command, log)
    output = log.read_text(errors="replace")
    counts, problems = evaluate(output, exit_code, prints_counts=not arguments.exit_code)
    problems += reports
    if counts.skipped:
        problems += unexpected_skips(arguments.name, output)
    if problems:
        counts.failed = max(counts.failed, 1)

    times = os.times()  # covers the descendants that their parents waited for
    summary = f"\nCPU time of the suite: {times.children_user + times.children_system:.1f} s"
    summary += "".join(f"\nFAILED: {problem}" for problem in problems) + f"\n{counts}\n"
    with log.open("a") as file:
        file.write(summary)
    sys.stdout.write("\n".join(output.splitlines()[-150:]) + summary)
    if counts.failed:
        return 1
    return SKIP_EXIT_CODE if counts.skipped else 0


if __name__ == "__main__":
    sys.exit(main())
