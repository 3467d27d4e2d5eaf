#!/usr/bin/python3
"""Compares the rates of common commands with those of Redis, on three servers that sync each write.

  bench/command_rates.py build/capstan --families lists hashes --rounds 1

redis-benchmark sends each load to the leader, with 50 connections and 256-byte values. The pipeline
is 16, or 4 for reads of many elements. The systems take turns, and a turn ends when the servers are
idle. The CPU time of the servers therefore includes expiry and garbage collection.
"""

import argparse
import contextlib
import csv
import hashlib
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from clusters import cluster, prefer_downloaded_peers, require
from command_cases import SCRIPTS
from servers import HOST, Client, Server, cpu_seconds, cpu_when_idle, running
from tables import Json, number, ratio, table

MODES = ["ap", "cp"]
SYSTEMS = ["redis", *MODES]
REQUESTS, ROUNDS = 50_000, 3
SCRIPT = SCRIPTS["limiter"]


@dataclass(frozen=True)
class Load:
    """In a form, each * is a random number below `spread`, and V is the value."""
    form: str
    spread: int | None = None  # default: the number of requests
    is_bulk: bool = False
    seconds_until_expiry: int = 0

    def arguments(self) -> list[str]:
        words = {"V": "v" * 256, "ID": "*", "SHA": hashlib.sha1(SCRIPT.encode()).hexdigest()}
        return [words.get(word, word.replace("*", "__rand_int__")) for word in self.form.split()]


# A load uses the data of the earlier loads in its family.
FAMILIES = {
    "strings": [Load("SET s* V"), Load("GET s*"), Load("MGET s* s* s* s* s*", is_bulk=True),
                Load("DEL s*"), Load("INCR n*")],
    "ttls": [Load("SET t* V EX 3600"), Load("GET t*"), Load("EXPIRE t* 7200"), Load("TTL t*"),
             Load("SET e* V EX 2", seconds_until_expiry=2)],
    "hashes": [Load("HSET h* f* *", 100), Load("HGET h* f*", 100), Load("HGETALL h*", 100, True),
               Load("HINCRBY c* f* 1", 100)],
    "lists": [Load("LPUSH l* V", 100), Load("LRANGE l* 0 99", 100, True), Load("RPOP l*", 100)],
    "sets": [Load("SADD u* m*:*", 100), Load("SISMEMBER u* m*:*", 100), Load("SPOP u*", 100)],
    "sorted-sets": [Load("ZADD z* * m*:*", 100), Load("ZSCORE z* m*:*", 100),
                    Load("ZRANGE z* 0 9", 100), Load("ZPOPMIN z*", 100)],
    "hyperloglogs": [Load("PFADD p* m*:*", 100), Load("PFCOUNT p*", 100, True)],
    "streams": [Load("XADD x* MAXLEN ~ 1000 ID f V", 10), Load("XRANGE x* - + COUNT 10", 10, True)],
    "scripts": [Load("EVALSHA SHA 1 r*", 10_000)],
}
CP_ONLY = ["streams", "scripts"]


@contextlib.contextmanager
def servers_of(system: str, program: str) -> Iterator[list[Server]]:
    """Yields three servers. The leader comes first."""
    with contextlib.ExitStack() as stack:
        if system == "redis":
            primary = stack.enter_context(
                running(system, program, True, flags=["--repl-diskless-sync-delay", "0"]))
            flags = ["--replicaof", HOST, str(primary.port), "--replica-read-only", "no"]
            servers = [primary, *(stack.enter_context(running(system, program, True, flags=flags))
                                  for _ in range(2))]
            if Client(primary.port).call("WAIT 2 60000") != "2":
                sys.exit("the replicas of Redis did not connect")
        else:
            servers = [Server(node.port, node.process.pid)
                       for node in stack.enter_context(cluster(system, program))]
        Client(servers[0].port).call(f"SCRIPT LOAD {SCRIPT}")
        yield servers


def run(load: Load, servers: Sequence[Server], requests: int) -> tuple[float, float]:
    """Returns the rate, and the servers' CPU microseconds per request."""
    count, pipeline = (requests // 5, 4) if load.is_bulk else (requests, 16)
    before = sum(cpu_seconds(server.pid) for server in servers)
    done = subprocess.run(
        ["redis-benchmark", "-h", HOST, "-p", str(servers[0].port), "-c", "50", "-P", str(pipeline),
         "-n", str(count), "-r", str(load.spread or requests), "--csv", *load.arguments()],
        capture_output=True, text=True)
    if done.returncode != 0:  # also after an error reply
        sys.exit(f"{load.form} failed: {done.stderr}")
    time.sleep(load.seconds_until_expiry)
    rate = float(next(csv.DictReader(done.stdout.splitlines()))["rps"])
    return rate, (cpu_when_idle(servers) - before) / count * 1e6


def measure(program: str, rounds: int = ROUNDS, requests: int = REQUESTS,
            families: Sequence[str] = tuple(FAMILIES)) -> Json:
    """Returns the rate and the CPU time of each round, by load and system."""
    results: Json = {}
    loads = [(family, load) for family in families for load in FAMILIES[family]]
    for _ in range(rounds):
        with contextlib.ExitStack() as stack:
            systems = {each: stack.enter_context(servers_of(each, program)) for each in SYSTEMS}
            for family, load in loads:
                for system, servers in systems.items():
                    if system == "ap" and family in CP_ONLY:
                        continue
                    samples = results.setdefault(load.form, {}).setdefault(system, {})
                    for name, value in zip(("rate", "cpu"), run(load, servers, requests)):
                        samples.setdefault(name, []).append(value)
    return results


def median_ratios(results: Json, mode: str) -> dict[str, float]:
    return {form: statistics.median(a / b for a, b in zip(x[mode]["rate"], x["redis"]["rate"]))
            for form, x in results.items() if mode in x}


def mean_text(results: Json, mode: str) -> str:
    ratios = median_ratios(results, mode).values()
    return number(statistics.geometric_mean(ratios)) if ratios else "-"


def render(results: Json) -> str:
    rows = [[f"`{form}`",
             *(ratio(x[mode]["rate"], x["redis"]["rate"]) if mode in x else "-" for mode in MODES),
             ", ".join(f"{statistics.median(x[each]['cpu']):.0f}" if each in x else "-"
                       for each in SYSTEMS)]
            for form, x in results.items()]
    rows.append(["Geometric mean", *(mean_text(results, mode) for mode in MODES), ""])
    return table(["Load", "AP / Redis", "CP / Redis", "CPU µs: Redis, AP, CP"], rows)


def render_headline(results: Json) -> str:
    def worst(mode: str) -> str:
        value, form = min((value, form) for form, value in median_ratios(results, mode).items())
        return f"{number(value)} (`{form.split()[0]}`)"

    return table(["Common commands", "AP / Redis", "CP / Redis"],
                 [["Geometric mean", *(mean_text(results, mode) for mode in MODES)],
                  ["Worst", *map(worst, MODES)]])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", nargs="?", default="build/capstan")
    parser.add_argument("--families", nargs="+", choices=FAMILIES, default=list(FAMILIES))
    parser.add_argument("--rounds", type=int, default=ROUNDS)
    parser.add_argument("--requests", type=int, default=REQUESTS, help="the requests of each load")
    options = parser.parse_args()
    if options.rounds < 1 or options.requests < 1000:
        parser.error("--rounds must be at least 1, and --requests at least 1000")
    prefer_downloaded_peers()
    require(options.program, "redis-server", "redis-benchmark")
    print(render(measure(options.program, options.rounds, options.requests, options.families)))


if __name__ == "__main__":
    main()
