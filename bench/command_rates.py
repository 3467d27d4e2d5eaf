#!/usr/bin/python3
"""Compares the rates of common commands with those of Redis, on three servers that sync each write.

  bench/command_rates.py build/capstan --families lists hashes --rounds 1

redis-benchmark sends each load to the leader, with 50 connections and 256-byte values. The pipeline
is 16, or 4 for reads of many elements. The systems take turns, and a turn ends when the servers are
idle. The CPU time of the servers therefore includes expiry and garbage collection.

Redis replies before its replicas have a write. The writes therefore also run on a further Redis
that waits for a replica's sync after each pipeline, and on a further CP cluster. Both get their
load from pipeline_load.py.
"""

import argparse
import contextlib
import csv
import hashlib
import random
import re
import statistics
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

import pipeline_load
from clusters import cluster, prefer_downloaded_peers, require, version
from command_cases import SCRIPTS
from servers import HOST, Client, Refused, Server, cpu_seconds, cpu_when_idle, running
from tables import Json, number, ratio, table

MODES = ["ap", "cp"]
SYSTEMS = ["redis", *MODES]
# The two systems with equal guarantees, with their servers and their barriers.
DURABLE = {"redis_durable": ("redis", pipeline_load.WAITAOF),
           "cp_durable": ("cp", pipeline_load.PING)}
REQUESTS, ROUNDS, CONNECTIONS = 50_000, 3, 50
SCRIPT = SCRIPTS["limiter"]


@dataclass(frozen=True)
class Load:
    """In a form, each * is a random number below `spread`, and V is the value."""
    form: str
    spread: int | None = None  # default: the number of requests
    is_bulk: bool = False
    seconds_until_expiry: int = 0
    reads: bool = False
    share: int = 1  # it sends so many times fewer requests, to as many times fewer keys
    label: str = ""  # replaces a long form in the table

    def arguments(self) -> list[str]:
        words = {"V": "v" * 256, "ID": "*", "SHA": hashlib.sha1(SCRIPT.encode()).hexdigest()}
        return [words.get(word, word.replace("*", "__rand_int__")) for word in self.form.split()]

    def shape(self, requests: int) -> tuple[int, int, int]:
        """Returns the number of requests, the pipeline and the range of the random numbers."""
        count, pipeline = (requests // 5, 4) if self.is_bulk else (requests // self.share, 16)
        return count, pipeline, self.spread or requests // self.share


def read(form: str, spread: int | None = None, is_bulk: bool = False) -> Load:
    return Load(form, spread, is_bulk, reads=True)


def small_collection(command: str, key: str, element: str, size: int) -> list[Load]:
    """Creates collections with one command each, and deletes them. # is the element's number."""
    elements = [element.replace("#", str(number)) for number in range(1, size + 1)]
    return [Load(f"{command} {key} {' '.join(elements)}", share=size // 4,
                 label=f"{command} {key} {elements[0]} ... {elements[-1]}"),
            Load(f"DEL {key}", share=size // 4)]


# A load uses the data of the earlier loads in its family.
FAMILIES = {
    "strings": [Load("SET s* V"), read("GET s*"), read("MGET s* s* s* s* s*", is_bulk=True),
                Load("DEL s*"), Load("INCR n*")],
    "ttls": [Load("SET t* V EX 3600"), read("GET t*"), Load("EXPIRE t* 7200"), read("TTL t*"),
             Load("SET e* V EX 2", seconds_until_expiry=2)],
    "hashes": [Load("HSET h* f* *", 100), read("HGET h* f*", 100), read("HGETALL h*", 100, True),
               Load("HINCRBY c* f* 1", 100)],
    "lists": [Load("LPUSH l* V", 100), read("LRANGE l* 0 99", 100, True), Load("RPOP l*", 100)],
    "sets": [Load("SADD u* m*:*", 100), read("SISMEMBER u* m*:*", 100), Load("SPOP u*", 100)],
    "sorted-sets": [Load("ZADD z* * m*:*", 100), read("ZSCORE z* m*:*", 100),
                    read("ZRANGE z* 0 9", 100), Load("ZPOPMIN z*", 100)],
    "small-collections": [*small_collection("HSET", "o*", "f# value-#", 8),
                          *small_collection("ZADD", "b*", "# member-#", 32)],
    "hyperloglogs": [Load("PFADD p* m*:*", 100), read("PFCOUNT p*", 100, True)],
    "streams": [Load("XADD x* MAXLEN ~ 1000 ID f V", 10), read("XRANGE x* - + COUNT 10", 10, True)],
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
    count, pipeline, spread = load.shape(requests)
    before = sum(cpu_seconds(server.pid) for server in servers)
    done = subprocess.run(
        ["redis-benchmark", "-h", HOST, "-p", str(servers[0].port), "-c", str(CONNECTIONS),
         "-P", str(pipeline), "-n", str(count), "-r", str(spread), "--csv", *load.arguments()],
        capture_output=True, text=True)
    if done.returncode != 0:  # also after an error reply
        sys.exit(f"{load.form} failed: {done.stderr}")
    time.sleep(load.seconds_until_expiry)
    rate = float(next(csv.DictReader(done.stdout.splitlines()))["rps"])
    return rate, (cpu_when_idle(servers) - before) / count * 1e6


def run_durably(load: Load, servers: Sequence[Server], requests: int,
                barrier: pipeline_load.Barrier) -> float:
    """Returns the rate. The random numbers have the form of redis-benchmark's."""
    count, pipeline, spread = load.shape(requests)
    draw, arguments = random.Random(load.form), load.arguments()

    def fill(word: str) -> str:
        return re.sub("__rand_int__", lambda _: f"{draw.randrange(spread):012}", word)

    pipelines = [[[fill(x) if "_" in x else x for x in arguments] for _ in range(pipeline)]
                 for _ in range(count // pipeline)]
    rate = pipeline_load.rate(servers[0].port, pipelines, barrier, CONNECTIONS)
    time.sleep(load.seconds_until_expiry)
    cpu_when_idle(servers)
    return rate


def require_waitaof() -> None:
    found = version("redis-server")
    if tuple(map(int, re.findall(r"\d+", found)[:2])) < (7, 2):
        sys.exit(f"{found} lacks WAITAOF. `sh tools/packages.sh bench` installs a newer Redis.")


def measure(program: str, rounds: int = ROUNDS, requests: int = REQUESTS,
            families: Sequence[str] = tuple(FAMILIES)) -> Json:
    """Returns the rate and the CPU time of each round, by load and system."""
    require_waitaof()
    results: Json = {}
    loads = [(family, load) for family in families for load in FAMILIES[family]]

    def note(load: Load, system: str, **values: float) -> None:
        samples = results.setdefault(load.label or load.form, {}).setdefault(system, {})
        for name, value in values.items():
            samples.setdefault(name, []).append(value)

    for _ in range(rounds):
        with contextlib.ExitStack() as stack:
            systems = {each: stack.enter_context(servers_of(each, program)) for each in SYSTEMS}
            for family, load in loads:
                for system, servers in systems.items():
                    if system != "ap" or family not in CP_ONLY:
                        rate, cpu = run(load, servers, requests)
                        note(load, system, rate=rate, cpu=cpu)
        with contextlib.ExitStack() as stack:
            systems = {each: stack.enter_context(servers_of(kind, program))
                       for each, (kind, _) in DURABLE.items()}
            for load in (load for _, load in loads if not load.reads):
                for system, (_, barrier) in DURABLE.items():
                    note(load, system, rate=run_durably(load, systems[system], requests, barrier))
    return results


# The titles of the columns, with the two systems that each compares.
COLUMNS = {"CP / Redis with `WAITAOF`": ("cp_durable", "redis_durable"),
           "CP / Redis": ("cp", "redis"), "AP / Redis": ("ap", "redis")}


def median_ratios(results: Json, own: str, other: str) -> dict[str, float]:
    return {form: statistics.median(a / b for a, b in zip(x[own]["rate"], x[other]["rate"]))
            for form, x in results.items() if own in x}


def mean_texts(results: Json) -> list[str]:
    columns = (median_ratios(results, *pair).values() for pair in COLUMNS.values())
    return [number(statistics.geometric_mean(ratios)) if ratios else "-" for ratios in columns]


def render(results: Json) -> str:
    rows = [[f"`{form}`",
             *(ratio(x[own]["rate"], x[other]["rate"]) if own in x else "-"
               for own, other in COLUMNS.values()),
             ", ".join(f"{statistics.median(x[each]['cpu']):.0f}" if each in x else "-"
                       for each in ("redis", "cp", "ap"))]
            for form, x in results.items()]
    rows.append(["Geometric mean", *mean_texts(results), ""])
    return table(["Load", *COLUMNS, "CPU µs: Redis, CP, AP"], rows)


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
    try:
        print(render(measure(options.program, options.rounds, options.requests, options.families)))
    except Refused as error:
        sys.exit(f"a server refused a command: {error}")


if __name__ == "__main__":
    main()
