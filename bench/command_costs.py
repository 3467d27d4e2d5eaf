#!/usr/bin/python3
"""Counts the work of every Redis data command in both modes, compared with redis-server.

  bench/command_costs.py build/capstan --commands lpush rpop 'h*' --sizes small

Each server is one node under Callgrind that syncs before every reply. The worst ratio comes first.
All figures are per request, and include expiry, garbage collection, a checkpoint and compaction:

  instr   user-space instructions in all threads
  ratio   instr divided by that of Redis
  bg%     the share of instr that follows the last reply
  rows    lookups/scans/writes of storage rows
  WAL     bytes appended to the WAL, or to the append-only file of Redis

small has 16-byte values and 32 elements, wide has 1,024-byte values, and long has 1,024 elements.
A dash marks a command that the server does not support. bench/command_cases.py explains the forms.
"""

import argparse
import fnmatch
import json
import statistics
import sys
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict
from pathlib import Path

from clusters import prefer_downloaded_peers, require
from command_cases import SIZES, Case, cases_of, data_commands
from command_meter import metered
from servers import Client, Refused, running
from tables import Json, number, table

MODES = ["ap", "cp"]
SERVERS = ["redis", *MODES]
SIZE_NAMES = [size.name for size in SIZES]
HEADLINES = ["get <string>", "set <string> <value>", "set <absent> <value> EX <ttl>",
             "del <string>", "hgetall <hash>", "lpush <list> <value>", "rpop <list>",
             "zincrby <zset> 7.5 <old>"]


def select(program: str, patterns: Sequence[str], sizes: Sequence[str]) -> list[Case]:
    with running("cp", program, synced=False) as server:
        commands = data_commands(Client(server.port))
    chosen: set[str] = set()
    for pattern in patterns:
        if not (names := fnmatch.filter(commands, pattern.lower())):
            raise ValueError(f"no data command matches {pattern}")
        chosen.update(names)
    cases = [case for case in cases_of({name: commands[name] for name in chosen})
             if case.size.name in sizes]
    if not cases:
        raise ValueError(f"these commands have no case of the size {' or '.join(sizes)}")
    return cases


def measure(program: str, cases: Sequence[Case], servers: Sequence[str],
            profiles: Path | None = None) -> tuple[list[Json], list[str]]:
    """Returns a row for each case, and the errors that left gaps in the rows."""
    rows: dict[Case, Json] = {case: {"form": case.form, "size": case.size.name} for case in cases}
    errors = []

    def run(kind: str) -> None:
        with metered(kind, program, profiles) as meter:
            for done, (case, cost) in enumerate(meter.costs(program, cases), 1):
                if isinstance(cost, Refused):
                    errors.append(f"{kind}: {case.form}, {case.size.name}: {cost}")
                else:
                    rows[case][kind] = asdict(cost)
                if done % 50 == 0:
                    print(f"{kind}: {done} of at most {len(cases)} cases", file=sys.stderr)

    with ThreadPoolExecutor() as pool:  # the servers often wait for timers
        runs = {kind: pool.submit(run, kind) for kind in servers}
    errors += [f"{kind} did not finish: {error!r}"
               for kind, done in runs.items() if (error := done.exception())]
    return sorted(rows.values(), key=badness, reverse=True), errors


def ratio(row: Json, mode: str) -> float | None:
    if mode not in row or "redis" not in row:
        return None
    return float(row[mode]["instructions"] / row["redis"]["instructions"])


def badness(row: Json) -> tuple[float, float]:
    return (max(ratio(row, mode) or 0 for mode in MODES),
            max((row[mode]["instructions"] for mode in MODES if mode in row), default=0))


def ratio_text(rows: Sequence[Json], mode: str) -> str:
    """The geometric mean."""
    ratios = [value for row in rows if (value := ratio(row, mode))]
    return number(statistics.geometric_mean(ratios)) if ratios else "-"


def cells(row: Json, kind: str) -> list[str]:
    if kind not in row:
        return ["-"] * (2 if kind == "redis" else 5)
    cost = row[kind]
    instructions, wal = f"{cost['instructions']:,.0f}", f"{cost['wal_bytes']:,.0f}"
    if kind == "redis":
        return [instructions, wal]
    operations = (cost[name] for name in ("lookups", "scans", "writes"))
    return [instructions, ratio_text([row], kind),
            f"{100 * (1 - cost['foreground'] / cost['instructions']):.0f}",
            "/".join(f"{round(x, 1 if x < 10 else 0):g}" for x in operations), wal]


def text_table(rows: Sequence[Json], servers: Sequence[str]) -> str:
    lines = [["Command", "Size"]]
    for kind in servers:
        lines[0] += (["Redis instr", "WAL"] if kind == "redis" else
                     [f"{kind.upper()} instr", "ratio", "bg%", "rows", "WAL"])
    lines += [[row["form"], row["size"], *(cell for kind in servers for cell in cells(row, kind))]
              for row in rows]
    widths = [max(map(len, column)) for column in zip(*lines)]
    text = "\n".join("  ".join(cell.ljust(widths[i]) if i < 2 else cell.rjust(widths[i])
                               for i, cell in enumerate(line)) for line in lines)
    means = ", ".join(f"{mode.upper()} {ratio_text(rows, mode)}" for mode in MODES)
    return f"{text}\n\nGeometric mean of the ratios: {means}"


def measure_section(program: str, smoke: bool) -> Json:
    cases = select(program, ["get" if smoke else "*"], SIZE_NAMES)
    rows, errors = measure(program, cases, SERVERS)
    if errors:
        sys.exit("\n".join(errors))
    return {"rows": rows}


def render(results: Json) -> str:
    rows = results["rows"]
    groups = {f"`{form}`, small": [x for x in rows if (x["form"], x["size"]) == (form, "small")]
              for form in HEADLINES}
    groups |= {f"Geometric mean, {size}": [x for x in rows if x["size"] == size]
               for size in SIZE_NAMES}
    groups[f"Worst: `{rows[0]['form']}`, {rows[0]['size']}"] = rows[:1]
    return table(["Instructions", "AP / Redis", "CP / Redis"],
                 [[label, *(ratio_text(group, mode) for mode in MODES)]
                  for label, group in groups.items() if group])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", nargs="?", default="build/capstan")
    parser.add_argument("--commands", nargs="+", default=["*"], metavar="NAME",
                        help="command names or shell patterns (default: all)")
    parser.add_argument("--sizes", nargs="+", choices=SIZE_NAMES, default=SIZE_NAMES)
    parser.add_argument("--servers", nargs="+", choices=SERVERS, default=SERVERS)
    parser.add_argument("--profiles", type=Path, metavar="DIR",
                        help="keep the profiles, for callgrind_annotate")
    parser.add_argument("--json", type=argparse.FileType("w"), metavar="FILE",
                        help="also write the rows as JSON, with their allocations")
    options = parser.parse_args()
    servers = [kind for kind in SERVERS if kind in options.servers]
    prefer_downloaded_peers()
    require(options.program, "valgrind", *(["redis-server"] if "redis" in servers else []))
    try:
        if options.profiles:
            options.profiles.mkdir(parents=True, exist_ok=True)
        cases = select(options.program, options.commands, options.sizes)
        rows, errors = measure(options.program, cases, servers, options.profiles)
    except (OSError, ValueError, Refused) as error:
        sys.exit(str(error))
    print(text_table(rows, servers))
    if options.json:
        with options.json:
            json.dump(rows, options.json)
    if errors:
        sys.exit("\n".join(errors))


if __name__ == "__main__":
    main()
