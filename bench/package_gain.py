#!/usr/bin/python3
"""Compares the program of the package with a plain build, on clusters of three nodes.

  ./run package
  bench/package_gain.py build/capstan build/capstan_packaged

The two programs take turns at each load. The compiler has seen the common commands in its profile
(bench/train_profile.py). It has not seen the other loads.
"""

import argparse
import contextlib
import statistics
import sys
from collections.abc import Iterator, Sequence

import command_rates
from clusters import generate, prefer_downloaded_peers, require
from servers import Refused, Server, cpu_when_idle
from tables import ratio, table

UNSEEN = {"cp": ["--app=kubernetes", "--workload=ycsb-a"], "ap": ["--workload=ycsb-a"]}
Sample = tuple[float, float]  # the rate, and the servers' CPU time per request


def run_unseen(generator: str, flag: str, servers: Sequence[Server]) -> Sample:
    before = cpu_when_idle(servers)
    result = generate(generator, servers[0].port, flag, "--clients=16", "--inflight=16",
                      "--keys=2000", "--duration=3s", "--warmup=0s")[-1]
    return result["per_second"], (cpu_when_idle(servers) - before) / result["ok"]


def run_round(mode: str, programs: Sequence[str],
              generator: str) -> Iterator[tuple[str, list[Sample]]]:
    """Yields each load with a sample for each program."""
    with contextlib.ExitStack() as stack:
        clusters = [stack.enter_context(command_rates.servers_of(mode, x)) for x in programs]
        turns = [[command_rates.run(load, each, command_rates.REQUESTS) for each in clusters]
                 for family, loads in command_rates.FAMILIES.items() for load in loads
                 if mode == "cp" or family not in command_rates.CP_ONLY]
        yield "Common commands, geometric mean", [
            (statistics.geometric_mean(rate for rate, _ in samples),
             statistics.geometric_mean(cpu for _, cpu in samples)) for samples in zip(*turns)]
        for flag in UNSEEN[mode]:
            yield f"`{flag}`", [run_unseen(generator, flag, each) for each in clusters]


def compare(programs: Sequence[str], rounds: int) -> str:
    results: dict[tuple[str, str], list[list[Sample]]] = {}
    for number in range(rounds):
        order = -1 if number % 2 else 1
        for mode in UNSEEN:
            for load, samples in run_round(mode, programs[::order], programs[0]):
                results.setdefault((mode.upper(), load), []).append(samples[::order])
    rows = [[*names, *(ratio([packaged[at] for _, packaged in pairs],
                             [plain[at] for plain, _ in pairs]) for at in (0, 1))]
            for names, pairs in results.items()]
    return table(["Mode", "Load", "Rate, package / plain", "CPU per request, package / plain"],
                 rows)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("plain")
    parser.add_argument("packaged")
    parser.add_argument("--rounds", type=int, default=command_rates.ROUNDS)
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    prefer_downloaded_peers()
    require(options.plain, options.packaged, "redis-benchmark")
    try:
        print(compare([options.plain, options.packaged], options.rounds))
    except Refused as error:
        sys.exit(f"a server refused a command: {error}")


if __name__ == "__main__":
    main()
