#!/usr/bin/env python3
"""Recomputes the client-visible figures of `capstan compare --history` from the histories.

The program follows the definitions in docs/experiments.md and shares no code with Capstan. It takes
only the plan and the fault times from the report. It prints each figure that differs from the
report, and exits 1 if there is one.
"""

import argparse
import json
import sys
from collections import Counter, defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path
from typing import Any

SECOND = 1_000_000
Json = dict[str, Any]


@dataclass
class Request:
    node: str
    key: str
    is_write: bool
    start: int
    end: int
    outcome: str
    acknowledged: bool
    value: str | None
    seen: list[str]  # the values that a read returned or a write replaced
    stale: bool = False
    delayed: bool = False
    since_remote_write: int | None = None


def parse(line: str) -> Request:
    op = json.loads(line)
    seen = op.get("read") or op.get("previous")
    return Request(f"n{op['node'] + 1}", op["key"], op["op"] != "get", op["start_us"], op["end_us"],
                   op["outcome"], op["outcome"] in ("ok", "ok-local"), op.get("value"),
                   seen.split(",") if seen else [])


def updates_in(read: Request, plan: Json) -> int:
    return abs(int(read.seen[0] if read.seen else 0) - int(plan["initial_value"]))


def is_stale(read: Request, earlier: list[Request], writes: list[Request], plan: Json) -> bool:
    if plan["type"] in ("counter", "float", "bounded"):
        return updates_in(read, plan) < len(earlier)
    if plan["type"] != "register":
        replaced = {value for w in writes if w.start <= read.end for value in w.seen}
        return bool({w.value for w in earlier} - replaced - set(read.seen))
    if not read.seen:
        return bool(earlier)
    return any(source.end < newer.start
               for source in earlier if source.value in read.seen for newer in earlier)


def classify_read(read: Request, writes: list[Request], plan: Json) -> None:
    earlier = [w for w in writes if w.acknowledged and w.end < read.start]
    read.stale = is_stale(read, earlier, writes, plan)
    latest = max(earlier, key=lambda w: (w.end, w.node), default=None)
    if latest and latest.node != read.node:
        read.since_remote_write = read.start - latest.end


def percentile(requests: list[Request], percent: int) -> int | None:
    times = sorted(r.end - r.start for r in requests)
    return next((t for rank, t in enumerate(times, 1) if 100 * rank >= percent * len(times)), None)


def latency(requests: list[Request]) -> Json:
    result = {}
    for name in ("writes", "reads"):
        some = [r for r in requests if r.acknowledged and r.is_write == (name == "writes")]
        result[name] = {"count": len(some), "p50_us": percentile(some, 50),
                        "p99_us": percentile(some, 99), "max_us": percentile(some, 100)}
    return result


def outcomes(requests: list[Request]) -> Json:
    groups = defaultdict(list)
    for r in requests:
        status = "delayed" if r.delayed else "ok" if r.acknowledged else r.outcome
        groups[("write " if r.is_write else "read ") + status].append(r)
    fields = {"accepted": "write ok", "refused": "write failed", "unknown": "write unknown",
              "writes_delayed": "write delayed", "reads_answered": "read ok",
              "reads_refused": "read failed", "reads_delayed": "read delayed"}
    writes = sum(r.is_write for r in requests)
    return {"writes": writes, "reads": len(requests) - writes,
            **{field: len(groups[group]) for field, group in fields.items()},
            "refusal_us_p99": percentile(groups["write failed"], 99),
            "unknown_us_max": percentile(groups["write unknown"], 100)}


def visibility(requests: list[Request]) -> Json:
    ages = [(r.since_remote_write, r.stale) for r in requests
            if r.since_remote_write is not None and not r.delayed]
    buckets = defaultdict(list)
    for age, stale in ages:
        width = max(100, 10 ** (len(str(age)) - 1))
        buckets[age - age % width, width].append(stale)
    return {"stale_until_us": max((age for age, stale in ages if stale), default=None),
            "t_visibility": [{"from_us": start, "to_us": start + width, "reads": len(flags),
                              "stale": sum(flags), "probability": sum(flags) / len(flags)}
                             for (start, width), flags in sorted(buckets.items())]}


def phase(requests: list[Request], nodes: list[str]) -> Json:
    return {**outcomes(requests), **visibility(requests), "latency": latency(requests),
            "stale_reads": sum(r.stale and not r.delayed for r in requests),
            "latency_by_node": {n: latency([r for r in requests if r.node == n]) for n in nodes}}


def longest_outage(writes: list[Request], side: list[str], start: int, end: int) -> int:
    times = sorted(w.end for w in writes if w.node in side and start < w.end < end)
    return max(b - a for a, b in pairwise([start, *times, end]))


def fault_figures(load: list[Request], run: Json, sides: list[list[str]]) -> Json:
    start, heal = run["cut_at_us"], run["heal_at_us"]
    nodes = [node for side in sides for node in side]
    sent = [r for r in load if start <= r.start < heal]
    serving = {(r.node, r.is_write) for r in sent if r.acknowledged and 0 < heal - r.end <= SECOND}
    for r in sent:
        r.delayed = r.acknowledged and r.end >= heal and (r.node, r.is_write) not in serving
    faulted = phase(sent, nodes)
    result = {"faulted": faulted, "reads_during_cut": faulted["reads_answered"],
              "stale_reads_during_cut": faulted["stale_reads"]}
    writes = [r for r in load if r.is_write and r.acknowledged]
    minority = []
    for side in sides:
        result["_".join(side)] = {**outcomes([r for r in sent if r.node in side]),
                                  "longest_silence_us": longest_outage(writes, side, start, heal)}
        if 2 * len(side) <= len(nodes):
            minority += side
        else:
            result["others_longest_silence_after_heal_us"] = longest_outage(
                writes, side, heal, min(heal + SECOND, run["load_end_us"]))
    waits = [[w.end - heal for w in writes if w.node == n and w.start >= heal] for n in minority]
    result["_".join(minority) + "_writes_again_after_us"] = (
        max(min(times) for times in waits) if all(waits) else None)
    return result


def ledger(writes: dict[str, list[Request]], final: list[Request], plan: Json, mode: str) -> Json:
    """A put without a reply may have superseded one value unseen, so two counts are ranges."""
    count: Counter[str] = Counter()
    for key, read in {r.key: r for r in final}.items():
        values = [w.value for w in writes[key] if w.acknowledged]
        unknown = len(writes[key]) - len(values)
        count.update(acknowledged=len(values), unknown=unknown)
        if plan["type"] in ("counter", "float", "bounded"):
            count.update(kept=min(len(values), updates_in(read, plan)))
            continue
        gone = set(values) - set(read.seen)
        lost = len(gone - {value for w in writes[key] for value in w.seen})
        count.update(kept=len(values) - len(gone), superseded=len(gone) - lost, lost=lost,
                     open=min(lost, unknown) if plan["type"] == "register" else 0)
    return {"acknowledged": count["acknowledged"], "unknown": {"writes": count["unknown"]},
            "merged" if mode == "ap" and plan["type"] != "register" else "survived": count["kept"],
            "superseded": range(count["superseded"], count["superseded"] + count["open"] + 1),
            "lost": range(count["lost"] - count["open"], count["lost"] + 1)}


def recount(history: list[Request], report: Json, mode: str) -> Json:
    plan, run = report["plan"], report[mode]
    load, final = history[:run["operations"]], history[run["operations"]:]
    writes = defaultdict(list)
    for r in load:
        if r.is_write and r.outcome != "failed":
            writes[r.key].append(r)
    for r in load:
        if r.acknowledged and not r.is_write:
            classify_read(r, writes[r.key], plan)
    sides = [side.strip().split(",") for side in plan["cut"].split("/")]
    has_fault = plan["fault"] != "none"
    result = fault_figures(load, run, sides) if has_fault else {}
    result["healthy"] = phase([r for r in load if not has_fault or r.end < run["cut_at_us"]],
                              [node for side in sides for node in side])
    for kind, times in latency(load).items():
        result |= {f"{kind[:-1]}_us_{p}": times[f"{p}_us"] or 0 for p in ("p50", "p99")}
    result["stale_reads"] = sum(r.stale for r in load)
    return result | {"accounts": ledger(writes, final, plan, mode)}


def differences(name: str, counted: Any, reported: Any) -> Iterator[str]:
    if isinstance(counted, dict) and isinstance(reported, dict):
        for field, value in counted.items():
            yield from differences(f"{name}.{field}", value, reported.get(field))
    elif reported not in (counted if isinstance(counted, range) else [counted]):
        yield f"{name}: reported {reported}, recounted {counted}"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("report", type=Path, help="a JSON report, with its histories next to it")
    path = parser.parse_args().report
    found: list[str] = []
    try:
        report = json.loads(path.read_bytes())
        for mode, suffix in ("cp", "cp"), ("etcd" if "etcd" in report else "ap", "ap"):
            lines = path.with_suffix(f".{suffix}.jsonl").read_text().splitlines()
            counted = recount([parse(line) for line in lines], report, mode)
            found += differences(mode, counted, report[mode])
    except (OSError, ValueError, KeyError) as error:
        parser.error(f"{path}: expected the output of capstan compare --history: {error}")
    print("\n".join(found) or "All recounted figures match the report.")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
