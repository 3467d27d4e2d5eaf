"""The result of one test suite, derived from its output and its exit code."""

import re
from dataclasses import dataclass

SKIP_EXIT_CODE = 77

COUNTS_LINE = re.compile(r"^(\d+) passed, (\d+) failed(?:, (\d+) skipped)?$", re.MULTILINE)
CPU_LINE = re.compile(r"^CPU time of the suite: ([\d.]+) s$", re.MULTILINE)
SKIP_LINE = re.compile(r"^skipped: (.+)$", re.MULTILINE | re.IGNORECASE)


@dataclass
class Counts:
    passed: int = 0
    failed: int = 0
    skipped: int = 0

    def __add__(self, other: "Counts") -> "Counts":
        return Counts(self.passed + other.passed, self.failed + other.failed,
                      self.skipped + other.skipped)

    def __str__(self) -> str:
        return f"{self.passed} passed, {self.failed} failed, {self.skipped} skipped"


def last_counts(output: str) -> Counts | None:
    lines = COUNTS_LINE.findall(output)
    return Counts(*(int(number or 0) for number in lines[-1])) if lines else None


def cpu_seconds(output: str) -> float:
    lines = CPU_LINE.findall(output)
    return float(lines[-1]) if lines else 0.0


def skip_reasons(output: str) -> list[str]:
    return sorted(set(SKIP_LINE.findall(output)))


def evaluate(output: str, exit_code: int, prints_counts: bool) -> tuple[Counts, list[str]]:
    """Returns the counts, and the problems that the suite did not count as failures itself."""
    skipped = exit_code == SKIP_EXIT_CODE or bool(skip_reasons(output))
    if prints_counts:
        counts = last_counts(output) or Counts()
    else:
        counts = Counts(passed=int(exit_code == 0 and not skipped))
    counts.skipped = max(counts.skipped, int(skipped))

    if exit_code not in (0, SKIP_EXIT_CODE):
        return counts, [] if counts.failed else [f"the suite exited with code {exit_code}"]
    return counts, ["the suite reported no test"] if counts == Counts() else []
