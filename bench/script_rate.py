#!/usr/bin/python3
"""Compares a script of three commands with SET, on the leader of three CP nodes.

redis-benchmark uses 50 connections and 10,000 keys. The loads alternate, and each ratio comes from
one round. The exit code is 1 if the script reaches less than half of the rate without a pipeline.
"""

import argparse
import json
import statistics
import subprocess
import sys

from clusters import cluster
from servers import HOST
from tables import Json, ratio, spread, table

SCRIPT = """local old = redis.call('get', KEYS[1])
redis.call('set', KEYS[1], ARGV[1])
return {old, redis.call('incr', KEYS[2])}"""
ROUNDS, TARGET = 5, 0.5


def rate(port: str, pipeline: int, *command: str) -> float:
    output = subprocess.check_output(
        ["redis-benchmark", "-h", HOST, "-p", port, "-r", "10000", "-P", str(pipeline), "--csv",
         "-n", "20000" if pipeline == 1 else "60000", *command], text=True)
    return float(json.loads(f"[{output.splitlines()[-1]}]")[1])


def measure(program: str, rounds: int) -> Json:
    """Returns the rates of the script and of SET in each round, by pipeline length."""
    results: Json = {}
    with cluster("cp", program) as nodes:
        port = str(nodes[0].port)
        digest = subprocess.check_output(
            ["redis-cli", "-h", HOST, "-p", port, "SCRIPT", "LOAD", SCRIPT], text=True).strip()
        for pipeline in (1, 16) * rounds:
            rates = results.setdefault(str(pipeline), {"set": [], "script": []})
            rates["set"].append(rate(port, pipeline, "SET", "key:__rand_int__", "v"))
            rates["script"].append(
                rate(port, pipeline, "EVALSHA", digest, "2", "key:__rand_int__", "n", "v"))
    return results


def render(results: Json) -> str:
    return table(["Load", "Thousand scripts/s", "Script / `SET`"],
                 ([f"50 x {pipeline}", spread(x["script"], 1e-3), ratio(x["script"], x["set"])]
                  for pipeline, x in results.items()))


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program", nargs="?", default="build/capstan")
    results = measure(parser.parse_args().program, ROUNDS)
    print(render(results))
    pairs = zip(results["1"]["script"], results["1"]["set"])
    return 0 if statistics.median(script / plain for script, plain in pairs) >= TARGET else 1


if __name__ == "__main__":
    sys.exit(main())
