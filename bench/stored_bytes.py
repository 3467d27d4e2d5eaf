#!/usr/bin/python3
"""Measures the bytes that one node stores for each key or element, beside the memory of Redis.

  bench/stored_bytes.py build/capstan

Each shape gets a new server. A Capstan node reports its live bytes after a checkpoint, and after a
compaction of the CP history. The payload is the length of the keys, fields, members and values, and
8 bytes for a score.
"""

import argparse
import hashlib
import itertools
import re
import time
from collections.abc import Callable, Iterable
from dataclasses import dataclass

from clusters import metrics, prefer_downloaded_peers, require
from command_meter import post
from servers import PATIENCE, Client, Server, cpu_when_idle, running
from tables import Json, table

SYSTEMS = ["redis", "cp", "ap"]


def text(number: int, length: int) -> str:
    return hashlib.shake_128(str(number).encode()).hexdigest(length)[:length]


def key(number: int) -> str:
    return f"key:{number:09}"


def numbers(number: int, count: int) -> range:
    return range(number * count, (number + 1) * count)


def members(number: int, count: int) -> str:
    return " ".join(f"{x * 7919 % 1_000_003} {text(x, 13)}" for x in numbers(number, count))


def values(number: int, count: int, length: int) -> str:
    return " ".join(text(x, length) for x in numbers(number, count))


@dataclass(frozen=True)
class Shape:
    title: str
    command: Callable[[int], str]  # takes the number of the command
    commands: int
    payload: int | None  # of a unit
    units_per_command: float = 1
    systems: tuple[str, ...] = tuple(SYSTEMS)


SHAPES = [
    Shape("String", lambda n: f"SET {key(n)} {text(n, 32)}", 200_000, 45),
    Shape("String with a TTL", lambda n: f"SET {key(n)} {text(n, 32)} EX 86400", 200_000, 45),
    Shape("Hash of 8 fields", lambda n: f"HSET {key(n)} " + " ".join(
        f"field{x % 8} {text(x, 16)}" for x in numbers(n, 8)), 40_000, 189),
    Shape("Sorted set of 32 members", lambda n: f"ZADD {key(n)} {members(n, 32)}", 8000, 685),
    Shape("Member of a set of 1,000", lambda n: f"SADD {key(n // 10)} {values(n, 100, 16)}",
          3000, 16, 100),
    Shape("Member of a sorted set of 1,000", lambda n: f"ZADD {key(n // 10)} {members(n, 100)}",
          3000, 21, 100),
    Shape("Element of a list of 1,000", lambda n: f"RPUSH {key(n // 10)} {values(n, 100, 32)}",
          3000, 32, 100),
    Shape("Entry of a stream of 1,000", lambda n: f"XADD {key(n // 1000)} * field {text(n, 32)}",
          150_000, 37, systems=("redis", "cp")),
    Shape("HyperLogLog of 100,000 items", lambda n: f"PFADD {key(n // 100)} {values(n, 1000, 12)}",
          1000, None, 1 / 100),
]


def live_bytes(system: str, server: Server) -> float:
    if system != "redis":
        return metrics(server.port)["capstan_base_live_bytes"]
    found = re.search(r"used_memory:(\d+)", str(Client(server.port).call("INFO memory")))
    assert found
    return int(found[1])


def bytes_after_checkpoint(system: str, server: Server, empty: float) -> float:
    if system == "redis":
        return live_bytes(system, server)
    cpu_when_idle([server])
    if system == "cp":
        revision = post(server.port, "/v3/kv/put", {"key": "AA=="})["header"]["revision"]
        post(server.port, "/api/v1/kv", {"op": "compact", "revision": int(revision),
                                         "physical": True, "timeout_micros": PATIENCE * 10**6})
    # An AP node answers before its checkpoint has ended.
    deadline, before = time.monotonic() + PATIENCE, -1.0
    while time.monotonic() < deadline:
        post(server.port, "/v3/maintenance/defragment", {})
        time.sleep(0.5)
        cpu_when_idle([server])
        live = live_bytes(system, server)
        if live > empty and abs(live - before) <= live / 1000:
            return live
        before = live
    raise TimeoutError(f"the size of the {system} store did not settle within {PATIENCE} s")


def write_all(server: Server, commands: Iterable[str]) -> None:
    client, rest = Client(server.port), iter(commands)
    while pipeline := list(itertools.islice(rest, 100)):
        client.send(*pipeline)
        for _ in pipeline:
            client.read()


def measure(program: str, share: float = 1) -> Json:
    """Returns the bytes of a unit, by shape and system. `share` scales the amount of data."""
    results: Json = {}
    for shape in SHAPES:
        commands = [shape.command(number) for number in range(int(shape.commands * share))]
        results[shape.title] = {"payload": shape.payload}
        for system in shape.systems:
            with running(system, program, False) as server:
                empty = live_bytes(system, server)
                write_all(server, commands)
                added = bytes_after_checkpoint(system, server, empty) - empty
            results[shape.title][system] = added / (len(commands) * shape.units_per_command)
    return results


def render(results: Json) -> str:
    return table(["Bytes for each", "Payload", "Redis, memory", "CP", "AP"],
                 [[title, *(f"{x[each]:,.0f}" if x.get(each) else "-"
                            for each in ("payload", *SYSTEMS))] for title, x in results.items()])


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", nargs="?", default="build/capstan")
    options = parser.parse_args()
    prefer_downloaded_peers()
    require(options.program, "redis-server")
    print(render(measure(options.program)))


if __name__ == "__main__":
    main()
