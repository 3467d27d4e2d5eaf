"""Decides whether a series of measurements grows."""

from statistics import median
from typing import NamedTuple

SAMPLES_MIN = 12


class Limit(NamedTuple):
    """A series may grow by the larger of a fraction and an amount."""

    fraction: float
    amount: float
    unit: str


LIMITS = {"memory": Limit(0.05, 1, "MiB"), "descriptors": Limit(0, 2, "open"),
          "disk": Limit(0.05, 2, "MiB"), "p50": Limit(0.5, 1, "ms"), "p99": Limit(1, 10, "ms")}


def judge(values, limit, processes=()):
    """Returns whether the series is steady, and a description.

    The first quarter is the warm-up. The median of the last quarter is compared with those of the
    other two. `processes` identifies the process of each sample, because a restart hides a leak.
    """
    if len(set(processes)) > 1:
        return False, "the process restarted during the measurement"
    if len(values) < SAMPLES_MIN:
        return False, f"{len(values)} samples are too few; {SAMPLES_MIN} are needed"
    second, third, last = (median(values[len(values) * part // 4:len(values) * (part + 1) // 4])
                           for part in (1, 2, 3))
    base = min(second, third)
    most = base + max(base * limit.fraction, limit.amount)
    return last <= most, f"{second:.1f}, {third:.1f}, {last:.1f} {limit.unit} (limit {most:.1f})"
