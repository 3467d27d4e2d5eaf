"""Starts a Capstan node or a redis-server for a benchmark, and sends it Redis commands."""

import contextlib
import itertools
import os
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

HOST = "127.0.0.1"
PATIENCE = 120  # seconds, for a start or a reply
_port_pairs = itertools.count(os.getpid())


class Refused(Exception):
    """An error reply."""


class Client:
    def __init__(self, port: int) -> None:
        self.socket = socket.create_connection((HOST, port), timeout=PATIENCE)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.replies = self.socket.makefile("rb")

    def send(self, *commands: str) -> None:
        """Writes the commands at once. Spaces separate their arguments."""
        request = ""
        for words in map(str.split, commands):
            request += f"*{len(words)}\r\n" + "".join(f"${len(x)}\r\n{x}\r\n" for x in words)
        self.socket.sendall(request.encode())

    def read(self) -> object:
        line = self.replies.readline().decode().rstrip()
        if not line:
            raise ConnectionError("the server closed the connection")
        kind, text = line[0], line[1:]
        if kind == "-":
            raise Refused(text)
        if kind == "$" and text != "-1":
            return self.replies.read(int(text) + 2)[:-2]
        if kind == "*":
            return [self.read() for _ in range(int(text))]
        return text

    def call(self, command: str) -> object:
        self.send(command)
        return self.read()

    def seconds(self, *commands: str) -> float:
        began = time.perf_counter()
        for command in commands:
            self.call(command)
        return time.perf_counter() - began


@dataclass(frozen=True)
class Server:
    port: int
    pid: int


def free_port() -> int:
    """Returns a free port whose successor, the peer port, is free too.

    Both are below the ephemeral range, so no client takes them while the server starts.
    """
    while True:
        port = 30_000 + 2 * (next(_port_pairs) % 1_000)
        with (contextlib.suppress(OSError), socket.create_server((HOST, port)),
              socket.create_server((HOST, port + 1))):
            return port


def cpu_seconds(pid: int) -> float:
    """The user and system time of all threads of a process."""
    with open(f"/proc/{pid}/stat") as stat:
        ticks = stat.read().rpartition(")")[2].split()[11:13]
    return sum(map(int, ticks)) / os.sysconf("SC_CLK_TCK")


def cpu_when_idle(servers: Sequence[Server]) -> float:
    """Waits until the servers use less than a tenth of a core. Returns their CPU seconds."""
    deadline, before = time.monotonic() + PATIENCE, -1.0
    while (used := sum(cpu_seconds(server.pid) for server in servers)) - before > 0.025:
        if time.monotonic() > deadline:
            sys.exit(f"the servers are still busy {PATIENCE} s after the load")
        before = used
        time.sleep(0.25)
    return used


def accepts_writes(port: int) -> bool:
    try:
        return Client(port).call("SET ready 1") == "OK"
    except (OSError, Refused):
        return False


@contextlib.contextmanager
def running(kind: str, program: str, synced: bool, launcher: Sequence[str] = (),
            flags: Sequence[str] = ()) -> Iterator[Server]:
    """Yields a new server that accepts writes. `kind` is "redis", "cp" or "ap".

    With `synced`, the server syncs each write before its reply. `launcher` must not fork.
    """
    port = free_port()
    with tempfile.TemporaryDirectory() as directory:
        if kind == "redis":
            command = ["redis-server", "--bind", HOST, "--port", str(port), "--save", "",
                       "--dir", directory]
            if synced:
                command += ["--appendonly", "yes", "--appendfsync", "always",
                            "--auto-aof-rewrite-percentage", "0"]
        else:
            command = [program, "serve", f"--mode={kind}", f"--listen={HOST}:{port}",
                       f"--data-dir={directory}/data",
                       f"--durability={'sync' if synced else 'none'}"]
        command = [*launcher, *command, *flags]
        with subprocess.Popen(command, stdout=subprocess.DEVNULL,
                              stderr=subprocess.DEVNULL) as process:
            try:
                deadline = time.monotonic() + PATIENCE
                while not accepts_writes(port):
                    if process.poll() is not None or time.monotonic() > deadline:
                        sys.exit(f"{kind} did not start: {' '.join(command)}")
                    time.sleep(0.05)
                yield Server(port, process.pid)
            finally:
                process.kill()
