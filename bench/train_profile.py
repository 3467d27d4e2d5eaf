#!/usr/bin/python3
"""Sends typical loads to a CP and an AP cluster on loopback, and stops the nodes cleanly.

  bench/train_profile.py build/capstan_counting --generator build/capstan

A program that was compiled with -fprofile-generate writes its profile when it exits. The build of
the package runs this script (cmake/Profile.cmake). The compiler favours the code that runs here, so
a new kind of request belongs here too.
"""

import argparse
import subprocess
import sys
from collections.abc import Sequence

import command_rates
import pipeline_load
from clusters import Node, cluster, generate, require
from servers import PATIENCE, Client, Refused, Server

REQUESTS, SECONDS = 16_000, 2.0
# The flags of `capstan bench`. The application kubernetes is left out, so that it can show the gain
# on a load that the compiler has not seen.
GENERATED = [
    "--op=put --clients=16 --inflight=64",
    "--op=get --clients=16 --inflight=64",
    "--op=mixed --clients=64",
    "--op=mixed --clients=64 --protocol=resp",
    "--app=sessions --session-ttl=1s",
    "--app=queue",
    "--app=leaderboard",
]


def send_commands(mode: str, nodes: Sequence[Node], requests: int) -> None:
    servers = [Server(node.port, node.process.pid) for node in nodes]
    Client(servers[0].port).call(f"SCRIPT LOAD {command_rates.SCRIPT}")
    for family, loads in command_rates.FAMILIES.items():
        if mode == "cp" or family not in command_rates.CP_ONLY:
            for load in loads:
                command_rates.run_durably(load, servers, requests, pipeline_load.PING)


def stop(nodes: Sequence[Node]) -> None:
    for node in nodes:
        node.process.terminate()
    for node in nodes:
        if node.process.wait(PATIENCE) != 0:
            sys.exit(f"a node exited with code {node.process.returncode}:\n"
                     + node.directory.with_suffix(".log").read_text()[-2000:])


def train(program: str, generator: str, scale: float) -> None:
    for mode in command_rates.MODES:
        with cluster(mode, program) as nodes:
            send_commands(mode, nodes, int(REQUESTS * scale))
            for flags in GENERATED:
                generate(generator, nodes[0].port, *flags.split(), f"--keys={int(20_000 * scale)}",
                         f"--duration={int(SECONDS * scale * 1000)}ms")
            stop(nodes)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("program", help="the program of the nodes")
    parser.add_argument("--generator", required=True,
                        help="a program without counters, for `capstan bench`")
    parser.add_argument("--smoke", action="store_true", help="send a tenth of each load")
    options = parser.parse_args()
    require(options.program, options.generator)
    try:
        train(options.program, options.generator, 0.1 if options.smoke else 1)
    except (Refused, OSError, subprocess.TimeoutExpired) as error:
        sys.exit(f"the training failed: {error}")


if __name__ == "__main__":
    main()
