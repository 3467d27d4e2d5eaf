"""Compares the program of the package with the plain build, on clusters of three nodes.

The two programs take turns at each load. The compiler has seen the common commands in its profile
(bench/train_profile.py). It has not seen the other loads.
"""

import contextlib
import os
import statistics
import sys
from collections.abc import Iterator, Sequence

import command_rates
from clusters import generate
from servers import Server, cpu_when_idle
from tables import Json, ratio, table

UNSEEN = {"cp": ["--app=kubernetes", "--workload=ycsb-a"], "ap": ["--workload=ycsb-a"]}
Sample = tuple[float, float]  # the rate, and the servers' CPU time per request


def run_unseen(generator: str, flag: str, servers: Sequence[Server]) -> Sample:
    before = cpu_when_idle(servers)
    result = generate(generator, servers[0].port, flag, "--clients=16", "--inflight=16",
                      "--keys=2000", "--duration=3s", "--warmup=0s")[-1]
    return result["per_second"], (cpu_when_idle(servers) - before) / result["ok"]


def run_round(mode: str, programs: Sequence[str], generator: str,
              families: Sequence[str]) -> Iterator[tuple[str, list[Sample]]]:
    """Yields each load with a sample for each program."""
    with contextlib.ExitStack() as stack:
        clusters = [stack.enter_context(command_rates.servers_of(mode, x)) for x in programs]
        turns = [[command_rates.run(load, each, command_rates.REQUESTS) for each in clusters]
                 for family in families if mode == "cp" or family not in command_rates.CP_ONLY
                 for load in command_rates.FAMILIES[family]]
        yield "Common commands, geometric mean", [
            (statistics.geometric_mean(rate for rate, _ in samples),
             statistics.geometric_mean(cpu for _, cpu in samples)) for samples in zip(*turns)]
        for flag in UNSEEN[mode]:
            yield f"`{flag}`", [run_unseen(generator, flag, each) for each in clusters]


def measure(program: str, smoke: bool) -> Json:
    """Returns both samples of each round, by mode and load. A smoke test needs no package."""
    programs = [program, program if smoke else f"{program}_packaged"]
    if not os.path.exists(programs[1]):
        sys.exit(f"{programs[1]} was not found. `./run package` builds it.")
    families = ["strings"] if smoke else list(command_rates.FAMILIES)
    results: Json = {mode: {} for mode in UNSEEN}
    for number in range(1 if smoke else command_rates.ROUNDS):
        order = -1 if number % 2 else 1
        for mode in UNSEEN:
            for load, samples in run_round(mode, programs[::order], program, families):
                results[mode].setdefault(load, []).append(samples[::order])
    return results


def render(results: Json) -> str:
    rows = [[mode.upper(), load, *(ratio([packaged[at] for _, packaged in pairs],
                                         [plain[at] for plain, _ in pairs]) for at in (0, 1))]
            for mode, loads in results.items() for load, pairs in loads.items()]
    return table(["Mode", "Load", "Rate, package / plain", "CPU per request, package / plain"],
                 rows)
