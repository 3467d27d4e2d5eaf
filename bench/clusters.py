"""Starts three-node clusters of Capstan or etcd, and runs the load generator."""

import contextlib
import http.client
import json
import os
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from servers import HOST, PATIENCE, accepts_writes, free_port
from tables import Json

ROOT = Path(__file__).resolve().parent.parent


def prefer_downloaded_peers() -> None:
    """Puts the programs of `tools/packages.sh bench` first on PATH."""
    directories = sorted(ROOT.glob("build/peers/*/usr/bin"))
    os.environ["PATH"] = os.pathsep.join([*map(str, directories), os.environ["PATH"]])


def require(*programs: str) -> None:
    for program in programs:
        if not shutil.which(program):
            sys.exit(f"{program} was not found. ./run builds Capstan, and "
                     "`sh tools/packages.sh bench` installs the other programs.")


def version(program: str) -> str:
    """Returns the product and its version, such as "Redis 8.8.0"."""
    output = subprocess.check_output([program, "--version"], text=True)
    found = re.search(r"\d+\.\d+\S*", output)
    if not found:
        sys.exit(f"{program} --version printed no version: {output!r}")
    return f"{output.split()[0]} {found[0]}"


def metrics(port: int) -> dict[str, float]:
    with contextlib.closing(http.client.HTTPConnection(HOST, port, timeout=PATIENCE)) as connection:
        connection.request("GET", "/metrics")
        text = connection.getresponse().read().decode()
    return {name: float(value) for name, value in re.findall(r"(?m)^(\w\S*) (\S+)$", text)}


def generate(program: str, port: int, *flags: str) -> list[Json]:
    """Runs `capstan bench` against one node. The last item is the result, after any intervals."""
    done = subprocess.run([program, "bench", f"--endpoints={HOST}:{port}", "--json", *flags],
                          stdout=subprocess.PIPE, text=True)
    if done.returncode != 0:
        sys.exit(f"{' '.join(done.args)} exited with code {done.returncode}\n{done.stdout}")
    return [json.loads(line) for line in done.stdout.splitlines()]


@dataclass(frozen=True)
class Node:
    port: int
    directory: Path
    process: subprocess.Popen[bytes]


def serve_command(system: str, program: str, name: str, ports: dict[str, int]) -> list[str]:
    if system != "etcd":
        return [program, "serve", f"--mode={system}", f"--listen={HOST}:{ports[name]}",
                "--join=" + ",".join(f"{each}={HOST}:{port}" for each, port in ports.items())]
    client = f"http://{HOST}:{ports[name]}"
    peers = {each: f"http://{HOST}:{port + 1}" for each, port in ports.items()}
    return ["etcd", f"--listen-client-urls={client}", f"--advertise-client-urls={client}",
            f"--listen-peer-urls={peers[name]}", f"--initial-advertise-peer-urls={peers[name]}",
            "--initial-cluster=" + ",".join(f"{each}={url}" for each, url in peers.items()),
            "--quota-backend-bytes=8000000000", "--logger=zap"]


def is_ready(system: str, port: int) -> bool:
    if system != "etcd":
        return accepts_writes(port)
    try:
        return metrics(port).get("etcd_server_has_leader") == 1
    except OSError:
        return False


@contextlib.contextmanager
def cluster(system: str, program: str, flags: Sequence[str] = ()) -> Iterator[list[Node]]:
    """Yields the nodes of a new "cp", "ap" or "etcd" cluster. A leader comes first."""
    ports = {f"n{i}": free_port() for i in (1, 2, 3)}
    with tempfile.TemporaryDirectory() as directory, contextlib.ExitStack() as stack:
        nodes = []
        for name, port in ports.items():
            data = Path(directory, name)
            with data.with_suffix(".log").open("w") as log:
                process = stack.enter_context(subprocess.Popen(
                    [*serve_command(system, program, name, ports), f"--name={name}",
                     f"--data-dir={data}", *flags], stdout=log, stderr=log))
            stack.callback(process.kill)
            nodes.append(Node(port, data, process))
        deadline = time.monotonic() + PATIENCE
        for node in nodes:
            while not is_ready(system, node.port):
                if node.process.poll() is not None or time.monotonic() > deadline:
                    sys.exit(f"{system} did not start:\n"
                             + node.directory.with_suffix(".log").read_text()[-2000:])
                time.sleep(0.1)
        time.sleep(3)  # the nodes fill their spare WAL segments
        leads = "etcd_server_is_leader" if system == "etcd" else "capstan_is_leader"
        yield sorted(nodes, key=lambda node: -metrics(node.port).get(leads, 0))
