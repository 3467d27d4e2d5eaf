"""Measures the CPU time that three CP nodes and three etcd nodes spend on lists of keys."""

import contextlib
import statistics
import subprocess
from collections.abc import Sequence

from clusters import cluster, generate
from servers import HOST, Server, cpu_when_idle
from tables import Json, number, ratio, table

KEYS, VALUE_BYTES, ROUNDS = 50_000, 2000, 3
READS: dict[str, tuple[list[str], int]] = {"The first page of 500": (["--limit=500"], 30),
                                           "The whole range": ([], 3)}


def cpu_ms(servers: Sequence[Server], flags: Sequence[str], repeats: int) -> float:
    before = cpu_when_idle(servers)
    for _ in range(repeats):
        subprocess.run(["etcdctl", f"--endpoints={HOST}:{servers[0].port}", "--command-timeout=60s",
                        "--write-out=protobuf", "get", "", "--prefix", *flags], check=True,
                       stdout=subprocess.DEVNULL)
    return (cpu_when_idle(servers) - before) / repeats * 1000


def measure(program: str, rounds: int = ROUNDS, keys: int = KEYS) -> Json:
    results: Json = {read: {"cp": [], "etcd": []} for read in READS}
    with contextlib.ExitStack() as stack:
        systems = {}
        for system in "cp", "etcd":
            nodes = stack.enter_context(cluster(system, program))
            generate(program, nodes[0].port, "--preload", f"--keys={keys}", "--op=get",
                     f"--value-bytes={VALUE_BYTES}", "--warmup=50ms", "--duration=50ms")
            systems[system] = [Server(node.port, node.process.pid) for node in nodes]
        for read in list(READS) * rounds:
            for system, servers in systems.items():
                results[read][system].append(cpu_ms(servers, *READS[read]))
    return results


def render(results: Json) -> str:
    return table(["Read", "CP, CPU ms", "CP / etcd"],
                 ([read, number(statistics.median(x["cp"])), ratio(x["cp"], x["etcd"])]
                  for read, x in results.items()))
