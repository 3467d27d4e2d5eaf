#!/usr/bin/python3
"""Compares `capstan copy-redis` with `redis-cli --pipe`, from Redis into one new Capstan node.

The pipe reads a prepared file: the source's rewritten AOF. The copy also reads the source and
verifies the target. The exit code is 1 if it takes more than twice as long.
"""

import argparse
import contextlib
import re
import statistics
import subprocess
import sys
import time
from pathlib import Path

from clusters import prefer_downloaded_peers, require
from servers import HOST, Client, cpu_seconds, running
from tables import Json, ratio, spread, table

VALUE = "v" * 32
KINDS = {"string": f"SET key:%d {VALUE}", "ttl": f"SET key:%d {VALUE} EX 86400",
         "hash": f"HSET key:%d a 1 b 2 c {VALUE}"}
ROUNDS, KEYS, TARGET = 3, 1_000_000, 2


def pipe(port: int) -> list[str]:
    return ["redis-cli", "-h", HOST, "-p", str(port), "--pipe"]


def fill(port: int, kind: str, keys: int) -> Path:
    """Returns the AOF."""
    subprocess.run(pipe(port), input="".join(KINDS[kind] % n + "\r\n" for n in range(keys)),
                   text=True, check=True, stdout=subprocess.DEVNULL)
    client = Client(port)
    client.seconds("DEL ready", "CONFIG SET aof-use-rdb-preamble no", "BGREWRITEAOF")
    while "aof_rewrite_in_progress:0" not in str(client.call("INFO persistence")):
        time.sleep(0.1)
    setting = client.call("CONFIG GET dir")
    assert isinstance(setting, list)
    return next(Path(setting[1].decode()).glob("*/*.base.aof"))


def timed(command: list[str], stdin: Path) -> tuple[float, int]:
    """Returns the seconds and the peak resident KiB. rusage would include this process's memory."""
    began, peak = time.perf_counter(), 0
    with (stdin.open("rb") as file,
          subprocess.Popen(command, stdin=file, stdout=subprocess.DEVNULL) as process):
        while process.poll() is None:
            status = Path(f"/proc/{process.pid}/status").read_text()
            peak = max([peak, *map(int, re.findall(r"VmHWM:\s*(\d+)", status))])
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(0.05)
    if process.returncode != 0:
        sys.exit(f"{' '.join(command)} exited with code {process.returncode}")
    return time.perf_counter() - began, peak


def measure(program: str, rounds: int = ROUNDS, keys: int = KEYS, kind: str = "string") -> Json:
    results: Json = {"cp": {}, "ap": {}}
    with running("redis", program, synced=False) as source:
        aof = fill(source.port, kind, keys)
        for mode in list(results) * rounds:
            for tool in "pipe", "copy":
                with running(mode, program, synced=True) as target:
                    time.sleep(3)  # the node fills its spare WAL segments
                    cpu = cpu_seconds(target.pid)
                    seconds, peak = timed(pipe(target.port) if tool == "pipe" else [
                        program, "copy-redis", "--quiet", f"{HOST}:{source.port}",
                        f"{HOST}:{target.port}"], aof)
                    cpu = cpu_seconds(target.pid) - cpu
                for name, value in (tool, seconds), (f"{tool}_kib", peak), (f"{tool}_cpu", cpu):
                    results[mode].setdefault(name, []).append(value)
    return results


def render(results: Json) -> str:
    return table(["Target", "Pipe, s", "Copy, s", "Copy / pipe", "Node's CPU time, copy / pipe",
                  "Copy's memory, MiB"],
                 ([mode.upper(), spread(x["pipe"]), spread(x["copy"]), ratio(x["copy"], x["pipe"]),
                   ratio(x["copy_cpu"], x["pipe_cpu"]), spread(x["copy_kib"], 1 / 1024)]
                  for mode, x in results.items()))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", nargs="?", default="build/capstan")
    parser.add_argument("--rounds", type=int, default=ROUNDS)
    parser.add_argument("--keys", type=int, default=KEYS)
    parser.add_argument("--kind", choices=KINDS, default="string")
    flags = parser.parse_args()
    prefer_downloaded_peers()
    require(flags.program, "redis-server", "redis-cli")
    results = measure(flags.program, flags.rounds, flags.keys, flags.kind)
    print(render(results))
    return int(any(statistics.median(a / b for a, b in zip(x["copy"], x["pipe"])) > TARGET
                   for x in results.values()))


if __name__ == "__main__":
    sys.exit(main())
