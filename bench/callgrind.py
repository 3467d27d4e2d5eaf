"""Reads Callgrind profiles with uncompressed names."""

import re
from collections import Counter

LAUNCHER = ["valgrind", "--tool=callgrind", "--compress-strings=no"]
ALLOCATORS = ("malloc", "mallocx", "calloc", "realloc", "aligned_alloc", "posix_memalign",
              "operator new", "operator new[]")
TICKS = ("capstan::node::Machine::tick", "databasesCron")  # the timers of Capstan and Redis
TABLE = "capstan::Table::"
# The entry points of core/storage/table.h. The inline show() begins with find_cached().
TABLE_EVENTS = {"get": "lookups", "find_cached": "lookups", "scan": "scans", "scan_back": "scans",
                "scan_live_cells": "scans", "put": "writes", "erase": "writes",
                "freeze": "checkpoints_begun", "thaw_done": "checkpoints_ended"}
# A name ends before its parameters, its ABI tag, or the 'N of a recursive call.
_NAME = r"((?:[^(\n'\[]+|\[\])*)"
_ENTRY = re.compile(rf"\n(?:fn={_NAME}|cfn={_NAME}.*\ncalls=(\d+))")


def count_events(profile: str) -> Counter[str]:
    """Counts "instructions", "allocations", "ticks" and TABLE_EVENTS. Nested calls count once."""
    totals = re.search(r"\ntotals: (\d+)", profile)
    if not totals:
        raise ValueError("the Callgrind profile has no line with totals")
    events = Counter(instructions=int(totals[1]))
    caller = ""
    for function, callee, calls in _ENTRY.findall("\n" + profile):
        if not calls:
            caller = function
        elif callee in ALLOCATORS and caller not in ALLOCATORS:
            events["allocations"] += int(calls)
        elif callee in TICKS:
            events["ticks"] += int(calls)
        elif callee.startswith(TABLE) and not caller.startswith(TABLE):
            if event := TABLE_EVENTS.get(callee.removeprefix(TABLE)):
                events[event] += int(calls)
    return events
