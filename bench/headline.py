"""Selects the README's table from the tables of docs/benchmarks.md."""

import re

from tables import LIMITED, OVERLAP, table

ABSENT = "-"
APPS = {"sessions": "Sessions", "queue": "Job queue", "leaderboard": "Leaderboard",
        "kubernetes": "Kubernetes objects"}
SECTIONS = "throughput", "distance", "commands", "apps"


def block(page: str, name: str) -> list[str]:
    return page.split(f"<!-- {name} -->")[1].split(f"<!-- /{name} -->")[0].strip().splitlines()


def rows(page: str, name: str) -> list[dict[str, str]]:
    """The cells by column title. The title of the first column is empty."""
    header, _, *body = ([cell.strip() for cell in line.split("|")[1:-1]]
                        for line in block(page, name) if line.startswith("|"))
    return [dict(zip(["", *header[1:]], cells, strict=True)) for cells in body]


def median(cell: str) -> str:
    """Drops the range of a figure, and a figure that the load generator limited."""
    return ABSENT if LIMITED in cell else re.sub(r"^\w+: | \(.*\)", "", cell)


def caption(page: str) -> str:
    versions, machines = zip(*(block(page, name)[-1].strip("*").split("; ") for name in SECTIONS))
    used = {each for text in versions for each in text.split(", ") if "Valkey" not in each}
    return f"*{', '.join(sorted(used, key=str.lower))}; {' or '.join(sorted(set(machines)))}*"


def render(page: str) -> str:
    peaks = {row[""]: row for row in rows(page, "throughput")}
    [distant] = rows(page, "distance")
    rtt = block(page, "distance")[0].strip("| ").split(",")[0]
    *commands, mean = rows(page, "commands")
    apps = rows(page, "apps")
    to_redis = "CP / Redis", "AP / Redis"

    def worst(column: str) -> str:
        return min((row[column] for row in commands if row[column] != ABSENT),
                   key=lambda cell: float(cell.split()[0]))

    def sustained(app: str, title: str) -> list[str]:
        by_mode = {row["Systems"].split()[0]: row for row in apps if row[""] == app}
        return [f"{title}, sustained rate / {by_mode['CP']['Systems'].split()[2]}",
                *(by_mode[mode]["Throughput"] if mode in by_mode else ABSENT
                  for mode in ("CP", "AP"))]

    figures = [
        ["Peak writes, thousand/s", *(peaks[x]["Peak, thousand writes/s"] for x in ("CP", "AP"))],
        [f"Write p50 with {rtt}, ms", distant["CP"], distant["AP"]],
        ["Peak writes / etcd", peaks["etcd"]["Capstan / peer"], ABSENT],
        ["Peak writes / Redis", ABSENT, peaks["Redis"]["Capstan / peer"]],
        ["Common writes / Redis with `WAITAOF`, geometric mean",
         mean["CP / Redis with `WAITAOF`"], ABSENT],
        ["Common commands / Redis, geometric mean", *(mean[column] for column in to_redis)],
        ["Common commands / Redis, the worst", *map(worst, to_redis)],
        *(sustained(app, title) for app, title in APPS.items())]
    text = table(["Measurement", "CP", "AP"],
                 ([title, *map(median, cells)] for title, *cells in figures))
    note = [f"{OVERLAP} The ranges of the two rates overlap."] * (OVERLAP in text)
    return "\n\n".join([text, *note, caption(page)])
