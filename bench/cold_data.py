#!/usr/bin/python3
"""Measures one node whose keys and values are four times as large as its memory limit.

The node runs in a memory cgroup. It first receives every key once, in random order, as pipelines of
64 SETs on 16 connections. The latency of a put is that of its pipeline. Three rounds then read
1,000 hot keys at 2,000/s, alone and beside each of three streams on 16 connections. Two streams
read uniformly from all keys, at the same rate and as fast as they can. The third is a control that
reads hot keys as fast as it can.
"""

import argparse
import array
import contextlib
import random
import selectors
import sys
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from clusters import generate, metrics, require
from memory_cgroup import limited_launcher
from servers import PATIENCE, Client, Server, running
from tables import Json, ratio, spread, table

MEMORY_MIB, DATA_FACTOR, READ_SECONDS, ROUNDS = 256, 4, 3, 3
CONNECTIONS, PIPELINE, HOT_KEYS, HOT_RATE = 16, 64, 1000, 2000
# The keys are those that `capstan bench` reads.
SET, PAYLOAD_BYTES = b"*3\r\n$3\r\nSET\r\n$16\r\n%016d\r\n$256\r\n" + b"x" * 256 + b"\r\n", 272
OK = b"+OK\r\n"


def loop_faults(node: Server) -> int:
    """The major page faults of the main thread, which runs the event loop."""
    return int(Path(f"/proc/{node.pid}/task/{node.pid}/stat").read_text().split(")")[-1].split()[9])


def insert(node: Server, keys: Sequence[int]) -> Json:
    batches = (keys[at:at + PIPELINE] for at in range(0, len(keys), PIPELINE))
    began, faults, longest = time.monotonic(), loop_faults(node), 0.0
    with selectors.DefaultSelector() as selector, contextlib.ExitStack() as sockets:
        def send_next(client: Client) -> None:
            if batch := next(batches, None):
                selector.register(client.socket, selectors.EVENT_READ,
                                  (client, time.monotonic(), bytearray(OK * len(batch))))
                client.socket.sendall(b"".join([SET % key for key in batch]))

        for client in [Client(node.port) for _ in range(CONNECTIONS)]:
            sockets.enter_context(client.socket)
            send_next(client)
        while selector.get_map():
            if not (events := selector.select(PATIENCE)):
                sys.exit(f"no SET was answered for {PATIENCE} s")
            for event, _ in events:
                client, sent, expected = event.data
                if not (received := client.socket.recv(4096)):
                    raise ConnectionError("the server closed the connection")
                if not expected.startswith(received):
                    sys.exit(f"a SET did not succeed: {received.replace(OK, b'')[:200]!r}")
                del expected[:len(received)]
                if not expected:
                    longest = max(longest, time.monotonic() - sent)
                    selector.unregister(client.socket)
                    send_next(client)
    result = {"per_second": len(keys) / (time.monotonic() - began), "longest_ms": 1000 * longest,
              "faults": loop_faults(node) - faults}
    print("  {per_second:,.0f} puts/s, longest {longest_ms:.0f} ms, {faults:,} major faults"
          .format(**result), file=sys.stderr)
    return result


def read_round(program: str, node: Server, keys: int, seconds: float, protocol: str,
               seed: int) -> Json:
    def read(duration: float, *load: str) -> Json:
        result = generate(program, node.port, "--op=get", f"--duration={1000 * duration:.0f}ms",
                          f"--protocol={protocol}", *load)[-1]
        if result["not_found"]:
            sys.exit(f"{result['not_found']} reads did not find an inserted key")
        return result

    hot = [f"--keys={HOT_KEYS}", "--clients=4", "--inflight=64"]
    read(seconds / 6, *hot, "--warmup=0s")  # a closed loop brings the hot keys into memory
    hot += [f"--rate={HOT_RATE}", "--warmup=500ms"]
    result, faults = {"alone": read(seconds, *hot)}, loop_faults(node)
    streams = {"paced": [f"--keys={keys}", f"--rate={HOT_RATE}", f"--seed={2 * seed}"],
               "flood": [f"--keys={keys}", f"--seed={2 * seed + 1}"],
               "control": [f"--keys={HOT_KEYS}"]}
    with ThreadPoolExecutor() as pool:
        for name, load in streams.items():
            stream = pool.submit(read, seconds + 0.2, *load, f"--clients={CONNECTIONS}",
                                 "--warmup=500ms")
            result[name] = {**read(seconds, *hot), "stream": stream.result()}
    return {**result, "faults": loop_faults(node) - faults}


def measure(program: str, modes: Sequence[str], memory_mib: int = MEMORY_MIB,
            factor: float = DATA_FACTOR, seconds: float = READ_SECONDS,
            protocol: str = "grpc") -> Json:
    count = max(HOT_KEYS, int(factor * (memory_mib << 20) / PAYLOAD_BYTES))
    keys = array.array("L", range(count))
    random.Random(1).shuffle(keys)
    runs = {}
    for mode in modes:
        print(f"{mode}: {count:,} keys in {memory_mib} MiB", file=sys.stderr)
        with (limited_launcher(memory_mib << 20) as launcher,
              running(mode, program, synced=True, launcher=launcher) as node):
            try:
                fifths = [insert(node, keys[part::5]) for part in range(5)]
            except ConnectionError as error:
                sys.exit(f"{error}; the node may have exceeded its limit of {memory_mib} MiB")
            rounds = [read_round(program, node, count, seconds, protocol, seed + 1)
                      for seed in range(ROUNDS)]
            runs[mode] = {"fifths": fifths, "rounds": rounds, "metrics": metrics(node.port)}
    return {"keys": count, "memory_mib": memory_mib, "runs": runs}


def render(results: Json) -> str:
    def fifths(run: Json, field: str = "per_second") -> list[float]:
        return [each[field] for each in run["fifths"]]

    def p99(run: Json, phase: str) -> list[float]:
        return [each[phase]["latency"]["p99_us"] / 1000 for each in run["rounds"]]

    rows: dict[str, Callable[[Json], str]] = {
        "Thousand puts/s by fifth": lambda x: ", ".join(f"{y / 1000:.0f}" for y in fifths(x)),
        "Last fifth / first": lambda x: f"{fifths(x)[-1] / fifths(x)[0]:.0%}",
        "Longest put, ms": lambda x: f"{max(fifths(x, 'longest_ms')):,.0f}",
        "Hot p99 alone, ms": lambda x: spread(p99(x, "alone")),
        "Factor beside 2,000 cold reads/s": lambda x: ratio(p99(x, "paced"), p99(x, "alone")),
        "Factor beside peak cold reads": lambda x: ratio(p99(x, "flood"), p99(x, "alone")),
        "Factor beside peak hot reads": lambda x: ratio(p99(x, "control"), p99(x, "alone")),
        "Peak cold reads, thousand/s":
            lambda x: spread([y["flood"]["stream"]["per_second"] for y in x["rounds"]], 1e-3),
        "Major faults of the loop: puts / reads":
            lambda x: f"{sum(fifths(x, 'faults')):,} / {sum(y['faults'] for y in x['rounds']):,}",
    }
    runs = results["runs"]
    return table([f"{results['keys']:,} keys in {results['memory_mib']} MiB",
                  *map(str.upper, runs)],
                 ([label, *map(cell, runs.values())] for label, cell in rows.items()))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", nargs="?", default="build/capstan")
    parser.add_argument("--modes", default="cp,ap")
    parser.add_argument("--memory-mib", type=int, default=MEMORY_MIB)
    parser.add_argument("--factor", type=float, default=DATA_FACTOR, help="data size / memory")
    parser.add_argument("--protocol", choices=["grpc", "resp"], default="grpc", help="of the reads")
    options = parser.parse_args()
    modes = options.modes.split(",")
    if not set(modes) <= {"cp", "ap"}:
        parser.error("--modes accepts cp, ap or cp,ap")
    if options.memory_mib < 128 or not options.factor > 0:
        parser.error("--memory-mib must be at least 128, and --factor must be positive")
    require(options.program)
    print(render(measure(options.program, modes, options.memory_mib, options.factor,
                         protocol=options.protocol)))


if __name__ == "__main__":
    main()
