"""Formats measurements as Markdown. A sample holds one value for each round."""

import statistics
from collections.abc import Iterable, Sequence
from typing import Any

Json = dict[str, Any]
Sample = Sequence[float]
OVERLAP = "†"
LIMITED = "‡"


def table(columns: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    header, *body = (f"| {' | '.join(cells)} |" for cells in (columns, *rows))
    return "\n".join([header, "|-" * len(columns) + "|", *body])


def number(value: float) -> str:
    return f"{value:,.{0 if value >= 99.95 else 1 if value >= 9.995 else 2}f}"


def spread(sample: Sample, scale: float = 1) -> str:
    """The median, with the range if there are several rounds."""
    median, low, high = (number(scale * x)
                         for x in (statistics.median(sample), min(sample), max(sample)))
    return f"{median} ({low}-{high})" if len(sample) > 1 else median


def overlap(first: Sample, second: Sample) -> bool:
    return min(first) <= max(second) and min(second) <= max(first)


def ratio(own: Sample, other: Sample) -> str:
    """The spread of the ratios within each round, marked if the samples' ranges overlap."""
    text = spread([a / b for a, b in zip(own, other, strict=True)])
    return text + OVERLAP if overlap(own, other) else text
