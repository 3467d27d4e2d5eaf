#!/usr/bin/python3
"""Compares a script of three commands with SET, on the leader of three CP nodes.

redis-benchmark uses 50 connections and 10,000 keys. The loads alternate, and each ratio comes from
one round. The exit code is 1 if the script reaches less than half of the rate without a pipeline.
"""

import argparse
import contextlib
import json
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator

from servers import HOST, PATIENCE, Client, accepts_writes, free_port

SCRIPT = """local old = redis.call('get', KEYS[1])
redis.call('set', KEYS[1], ARGV[1])
return {old, redis.call('incr', KEYS[2])}"""
ROUNDS, TARGET = 5, 0.5


@contextlib.contextmanager
def leader_port(program: str) -> Iterator[str]:
    ports = {f"n{i}": free_port() for i in (1, 2, 3)}
    members = ",".join(f"{name}={HOST}:{port}" for name, port in ports.items())
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as nodes:
        for name, port in ports.items():
            nodes.callback(nodes.enter_context(subprocess.Popen(
                [program, "serve", "--mode=cp", f"--name={name}", f"--listen={HOST}:{port}",
                 f"--data-dir={directory}/{name}", f"--join={members}"],
                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)).kill)
        deadline = time.monotonic() + PATIENCE
        while not all(map(accepts_writes, ports.values())):
            if time.monotonic() > deadline:
                sys.exit("the cluster did not start")
            time.sleep(0.1)
        time.sleep(3)  # the nodes fill their spare WAL segments
        address = Client(ports["n1"]).call("SENTINEL GET-MASTER-ADDR-BY-NAME mymaster")
        assert isinstance(address, list)
        yield address[1].decode()


def rate(port: str, pipeline: int, *command: str) -> float:
    output = subprocess.check_output(
        ["redis-benchmark", "-h", HOST, "-p", port, "-r", "10000", "-P", str(pipeline), "--csv",
         "-n", "20000" if pipeline == 1 else "60000", *command], text=True)
    return float(json.loads(f"[{output.splitlines()[-1]}]")[1])


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", nargs="?", default="build/capstan")
    medians = []
    with leader_port(parser.parse_args().program) as port:
        digest = subprocess.check_output(
            ["redis-cli", "-h", HOST, "-p", port, "SCRIPT", "LOAD", SCRIPT], text=True).strip()
        for pipeline in (1, 16):
            rounds = [(rate(port, pipeline, "SET", "key:__rand_int__", "v"),
                       rate(port, pipeline, "EVALSHA", digest, "2", "key:__rand_int__", "n", "v"))
                      for _ in range(ROUNDS)]
            ratios = [script / plain for plain, script in rounds]
            medians.append(statistics.median(ratios))
            print(f"pipeline {pipeline}: {statistics.median(x for _, x in rounds):,.0f} scripts/s, "
                  f"{medians[-1]:.2f} of SET ({min(ratios):.2f} to {max(ratios):.2f})")
    return 0 if medians[0] >= TARGET else 1


if __name__ == "__main__":
    sys.exit(main())
