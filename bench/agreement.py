#!/usr/bin/env python3
"""Checks that `capstan bench` agrees with redis-benchmark and h2load within 15%.

The generators take turns on a CP leader, with the same requests and concurrency. The default run
takes about a minute and needs an idle machine. Debian packages: redis-tools, nghttp2-client.

The nodes share one core and the generator has another, so that the nodes limit the rate. On shared
cores, the generator that needs less CPU time would measure a higher rate.
"""

import argparse
import contextlib
import json
import os
import re
import resource
import shutil
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from dataclasses import dataclass
from http.client import HTTPConnection
from pathlib import Path

TOLERANCE = 0.15
HOST, PORT = "127.0.0.1", 25300
KEY, VALUE = b"0" * 16, b"v" * 100
CORES = sorted(os.sched_getaffinity(0))


@dataclass
class Load:
    tool: str
    op: str
    clients: int
    inflight: int


@dataclass
class Sample:
    per_second: float
    cpu_us: float  # of the generator, per request


def run(*command: object) -> tuple[str, float]:
    """Returns the output and the CPU time in microseconds."""
    before = sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2])
    output = subprocess.check_output(list(map(str, command)), text=True, timeout=120)
    return output, 1e6 * (sum(resource.getrusage(resource.RUSAGE_CHILDREN)[:2]) - before)


def leads(address: str) -> bool:
    with contextlib.suppress(OSError), contextlib.closing(HTTPConnection(address)) as connection:
        connection.request("GET", "/api/v1/status")
        return bool(json.load(connection.getresponse())["status"]["role"] == "leader")
    return False


@contextlib.contextmanager
def fresh_cluster(program: str, nodes: int) -> Iterator[Path]:
    """Starts a CP cluster whose leader listens on PORT."""
    addresses = [f"{HOST}:{PORT + 10 * i}" for i in range(nodes)]
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
        log = Path(directory, "log")
        out = stack.enter_context(log.open("a"))
        os.sched_setaffinity(0, CORES[:1])  # child processes inherit it
        for i, address in enumerate(addresses, 1):
            node = stack.enter_context(subprocess.Popen(
                [program, "serve", "--mode=cp", f"--name=n{i}", f"--listen={address}",
                 f"--join={','.join(addresses)}", f"--data-dir={directory}/n{i}",
                 "--config=/dev/null", f"--election-timeout={'500ms' if i == 1 else '10s'}"],
                stdout=out, stderr=out))
            stack.callback(node.kill)
        os.sched_setaffinity(0, CORES[-1:])
        deadline = time.monotonic() + 30
        while not leads(addresses[0]):
            if time.monotonic() > deadline:
                sys.exit(f"the cluster did not start:\n{log.read_text()}")
            for address in addresses[1:]:  # only the leader accepts this
                subprocess.run([program, "members", "lead", "n1", f"--endpoints={address}"],
                               capture_output=True, check=False)
            time.sleep(0.05)
        yield Path(directory)


def capstan_bench(program: str, load: Load, seconds: float) -> Sample:
    # h2load repeats one request body, so all generators use one key.
    output, _ = run(program, "bench", f"--endpoints={HOST}:{PORT}", f"--op={load.op}", "--keys=1",
                    f"--protocol={'grpc' if load.tool == 'h2load' else 'resp'}", "--preload",
                    f"--clients={load.clients}", f"--inflight={load.inflight}", "--warmup=50ms",
                    f"--value-bytes={len(VALUE)}", f"--duration={seconds}s", "--json", "--leader")
    result = json.loads(output)
    return Sample(result["per_second"], 1e6 * result["generator_cpu_seconds"] / result["ok"])


def redis_benchmark(load: Load, requests: int) -> Sample:
    command = ["SET", KEY.decode(), VALUE.decode()] if load.op == "put" else ["GET", KEY.decode()]
    output, cpu = run("redis-benchmark", "-h", HOST, "-p", PORT, "-c", load.clients,
                      "-P", load.inflight, "-n", requests, "--csv", *command)
    return Sample(float(output.splitlines()[-1].split('"')[3]), cpu / requests)


def h2load(load: Load, requests: int, directory: Path) -> Sample:
    message = bytes([0x0a, len(KEY)]) + KEY  # protobuf field 1
    if load.op == "put":
        message += bytes([0x12, len(VALUE)]) + VALUE  # field 2
    body = directory / "body"
    body.write_bytes(len(message).to_bytes(5, "big") + message)
    method = "Put" if load.op == "put" else "Range"
    output, cpu = run("h2load", "-c", load.clients, "-m", load.inflight, "-n", requests, "-d", body,
                      "-H", "content-type: application/grpc", "-H", "te: trailers",
                      "-H", "grpc-timeout: 5S", f"http://{HOST}:{PORT}/etcdserverpb.KV/{method}")
    # A gRPC error has HTTP status 200 too, but no body.
    found = re.search(r"([\d.]+) req/s.* 0 failed.*\((\d+)\) data", output, re.DOTALL)
    if not found or int(found[2]) < 20 * requests:
        sys.exit(f"requests failed:\n{output}")
    return Sample(float(found[1]), cpu / requests)


def agrees(program: str, load: Load, nodes: int, rounds: int, seconds: float) -> bool:
    ours, theirs = [], []
    with fresh_cluster(program, nodes) as directory:
        capstan_bench(program, load, seconds)  # warm-up
        for _ in range(rounds):
            ours.append(capstan_bench(program, load, seconds))
            requests = max(load.clients, int(ours[-1].per_second * seconds))
            theirs.append(h2load(load, requests, directory) if load.tool == "h2load"
                          else redis_benchmark(load, requests))
    ratio = statistics.median(a.per_second / b.per_second for a, b in zip(ours, theirs))
    row = f"{load.tool:15} {load.op} {load.clients:2} x {load.inflight:<2}"
    for samples in ours, theirs:
        row += f" {statistics.median(sample.per_second for sample in samples):10.0f}"
        row += f" {statistics.median(sample.cpu_us for sample in samples):7.2f}"
    within = abs(ratio - 1) <= TOLERANCE
    print(f"{row} {ratio:6.2f} {'ok' if within else 'DIFFERS'}", flush=True)
    return within


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", nargs="?", default="build/capstan")
    parser.add_argument("--nodes", type=int, default=3)
    parser.add_argument("--rounds", type=int, default=7)
    parser.add_argument("--seconds", type=float, default=0.4, help="length of one run")
    args = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    tools = "redis-benchmark", "h2load"
    for program in args.program, *tools:
        if not shutil.which(program):
            parser.error(f"{program} was not found")
    print(f"{'tool':15} {'load':11}  capstan/s  CPU us     tool/s  CPU us  ratio")
    results = [agrees(args.program, Load(tool, op, *shape), args.nodes, args.rounds, args.seconds)
               for tool in tools for op in ("put", "get") for shape in ((50, 1), (16, 64))]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
