#!/usr/bin/python3
"""The regression gate for the user-space instructions and heap allocations of the fastest paths.

Each load runs on a new node under Callgrind, with a sync before every reply. It keeps 32 requests
open on each of 8 connections, and uses 10,000 existing keys and values of 256 bytes. The Redis
commands are those of `redis-benchmark -r 10000`. A figure is the lowest of three windows, which
excludes a checkpoint that the timer starts. bench/command_costs.py measures all commands.

With --check, the exit code is 1 if a count is more than 10 % above its value in instructions.json.
"""

import argparse
import contextlib
import json
import platform
import random
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

import callgrind
from servers import HOST, Client, Server, running

CONNECTIONS, PIPELINE, KEYS, VALUE = 8, 32, 10_000, "x" * 256
WINDOWS, ROUNDS_PER_WINDOW, SECONDS_PER_WINDOW = 3, 40, 3
COMMANDS = {
    "SET": "SET key:{key:012} {value}",
    "GET": "GET key:{key:012}",
    "INCR": "INCR counter:{key:012}",
    "HSET": "HSET myhash element:{key:012} {value}",
    "ZADD": "ZADD myzset {score} element:{key:012}",
}
RECORDED, TOLERANCE = Path(__file__).with_suffix(".json"), 1.1


@dataclass(frozen=True)
class Cost:
    instructions: float
    allocations: float


def read_profile(text: str) -> Cost:
    events = callgrind.count_events(text)
    return Cost(events["instructions"], events["allocations"])


@dataclass(frozen=True)
class ProfiledServer:
    server: Server
    directory: Path

    def cost(self, write_keys: Callable[[], object], window: Callable[[], int]) -> Cost:
        """`window` runs operations and returns their number.

        A checkpoint moves the keys to LMDB, where they cost more, so each window gets them again.
        """
        costs = []
        for number in range(1, WINDOWS + 1):
            write_keys()
            self.control("zero")
            operations = window()
            self.control("dump")
            total = read_profile((self.directory / f"profile.{number}").read_text())
            costs.append(Cost(round(total.instructions / operations),
                              round(total.allocations / operations, 2)))
        return Cost(min(x.instructions for x in costs), min(x.allocations for x in costs))

    def control(self, action: str) -> None:
        """Timers run meanwhile and are counted, so this avoids the slower callgrind_control."""
        subprocess.run(["vgdb", f"--pid={self.server.pid}", action], check=True,
                       capture_output=True)


@dataclass(frozen=True)
class Bench:
    program: str
    profiles: Path

    @contextlib.contextmanager
    def profiled(self, name: str, kind: str, flags: Sequence[str] = ()) -> Iterator[ProfiledServer]:
        directory = self.profiles / name
        directory.mkdir(parents=True, exist_ok=True)
        launcher = [*callgrind.LAUNCHER, f"--callgrind-out-file={directory}/profile"]
        with running(kind, self.program, synced=True, launcher=launcher, flags=flags) as server:
            yield ProfiledServer(server, directory)

    def command(self, name: str) -> Cost:
        with self.profiled(f"ap-{name}", "ap") as node:
            load = CommandLoad(node.server.port)
            return node.cost(lambda: load.write_all_keys("SET" if name == "GET" else name),
                             lambda: load.window(name))

    def peer_apply(self) -> Cost:
        """The cost of a SET on the AP replica that receives it from its origin."""
        with running("ap", self.program, synced=True, flags=["--name=origin"]) as origin:
            flags = ["--name=peer", f"--join={HOST}:{origin.port}"]
            with self.profiled("ap-apply", "ap", flags) as peer:
                load = CommandLoad(origin.port, waits_for_peer=True)
                return peer.cost(lambda: load.write_all_keys("SET"), lambda: load.window("SET"))

    def grpc(self, operation: str) -> Cost:
        def window(*flags: str) -> int:
            output = subprocess.check_output(
                [self.program, "bench", f"--endpoints={HOST}:{node.server.port}", "--json",
                 f"--op={operation}", f"--clients={CONNECTIONS}", f"--inflight={PIPELINE}",
                 f"--keys={KEYS}", f"--value-bytes={len(VALUE)}", "--warmup=0s",
                 f"--duration={SECONDS_PER_WINDOW}s", *flags])
            return int(json.loads(output.splitlines()[-1])["ok"])

        with self.profiled(f"cp-{operation}", "cp") as node:
            return node.cost(lambda: window("--preload"), window)

    def cost(self, name: str) -> Cost:
        if name in COMMANDS:
            return self.command(name)
        return self.peer_apply() if name == "apply" else self.grpc(name)


class CommandLoad:
    """Fills the pipelines of all connections, and then reads all replies."""

    def __init__(self, port: int, waits_for_peer: bool = False) -> None:
        self.clients = [Client(port) for _ in range(CONNECTIONS)]
        self.waits_for_peer = waits_for_peer
        self.random = random.Random(1)

    def write_all_keys(self, name: str) -> None:
        self.run(name, range(KEYS))

    def window(self, name: str) -> int:
        operations = ROUNDS_PER_WINDOW * CONNECTIONS * PIPELINE
        self.run(name, self.random.choices(range(KEYS), k=operations))
        return operations

    def run(self, name: str, keys: Sequence[int]) -> None:
        commands = [COMMANDS[name].format(key=key, value=VALUE, score=self.random.randrange(KEYS))
                    for key in keys]
        batches = [commands[at:at + PIPELINE] for at in range(0, len(commands), PIPELINE)]
        for at in range(0, len(batches), CONNECTIONS):
            pipelines = list(zip(self.clients, batches[at:at + CONNECTIONS]))
            for client, batch in pipelines:
                client.send(*batch)
            for client, batch in pipelines:
                for _ in batch:
                    client.read()
                if self.waits_for_peer:  # a peer that lags would catch up by anti-entropy
                    client.call("WAIT 1 0")


def measure(bench: Bench, names: Sequence[str]) -> None:
    print("| Operation | Instructions | Allocations |\n|-|-|-|")
    for name in names:
        cost = bench.cost(name)
        print(f"| {name} | {cost.instructions:,} | {cost.allocations:.1f} |", flush=True)


def has_regressed(cost: Cost, recorded: Cost) -> bool:
    return (cost.instructions > TOLERANCE * recorded.instructions
            or cost.allocations > TOLERANCE * recorded.allocations)


def record(bench: Bench, names: Sequence[str]) -> None:
    counts = json.loads(RECORDED.read_text())
    for name in names:
        counts.setdefault(platform.machine(), {})[name] = asdict(bench.cost(name))
    RECORDED.write_text(json.dumps(counts, indent=2) + "\n")


def check(bench: Bench, names: Sequence[str]) -> bool:
    counts = json.loads(RECORDED.read_text()).get(platform.machine())
    if counts is None:
        print(f"skipped: {RECORDED.name} has no counts for {platform.machine()}")
        print(f"0 passed, 0 failed, {len(names)} skipped")
        return True
    failed = 0
    for name in names:
        cost, recorded = bench.cost(name), Cost(**counts[name])
        regressed = has_regressed(cost, recorded)
        failed += regressed
        print(f"{'FAILED' if regressed else 'ok'} {name}: {cost}, recorded {recorded}", flush=True)
    print(f"{len(names) - failed} passed, {failed} failed, 0 skipped")
    return failed == 0


def main() -> None:
    loads = [*COMMANDS, "apply", "put", "get"]
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", nargs="?", default="build/capstan")
    parser.add_argument("--loads", nargs="+", choices=loads, default=loads,
                        help="Redis commands in AP mode; apply: a SET on an AP peer; "
                             "put and get: gRPC in CP mode")
    parser.add_argument("--profiles", type=Path, help="keep the profiles in this directory")
    action = parser.add_mutually_exclusive_group()
    action.add_argument("--check", action="store_true", help="compare with the recorded counts")
    action.add_argument("--record", action="store_true", help="replace the recorded counts")
    options = parser.parse_args()
    for needed in (options.program, "valgrind"):
        if not shutil.which(needed):
            parser.error(f"{needed} was not found")

    with tempfile.TemporaryDirectory() as temporary:
        bench = Bench(options.program, (options.profiles or Path(temporary)).resolve())
        if options.check:
            sys.exit(0 if check(bench, options.loads) else 1)
        (record if options.record else measure)(bench, options.loads)


if __name__ == "__main__":
    main()
