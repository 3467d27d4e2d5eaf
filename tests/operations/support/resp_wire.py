"""A RESP client that keeps the wire type of every reply, and a private Redis server."""

import os
import shutil
import socket
import subprocess
import tempfile
from contextlib import contextmanager

from cluster import DEADLINE, HOST, Skip, free_port, wait_until

_AGGREGATES = {b"*": 1, b"~": 1, b">": 1, b"%": 2}  # replies for each counted item


class Connection:
    """A reply is (type byte, value). The value is bytes, a list of replies, or None for a null."""

    def __init__(self, port, host=HOST, tls=None, timeout=DEADLINE):
        self._socket = socket.create_connection((host, port), timeout)
        if tls:
            self._socket = tls.wrap_socket(self._socket, server_hostname=host)
        self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._input = self._socket.makefile("rb")

    def close(self):
        self._input.close()
        self._socket.close()

    def at_end(self):
        return self._input.read(1) == b""

    def read(self):
        line = self._input.readline()
        if not line:
            raise ConnectionError("the server closed the connection")
        kind, text = line[:1], line[1:-2]
        if kind == b"_" or (text == b"-1" and kind != b":" and kind != b","):
            return kind, None
        if kind == b"$" or kind == b"=":
            return kind, self._input.read(int(text) + 2)[:-2]
        if kind in _AGGREGATES:
            return kind, [self.read() for _ in range(int(text) * _AGGREGATES[kind])]
        return kind, text

    def pipeline(self, commands):
        """Sends commands, which are lists of bytes, and returns one reply for each."""
        self._socket.sendall(b"".join(
            b"*%d\r\n" % len(words) + b"".join([b"$%d\r\n%b\r\n" % (len(x), x) for x in words])
            for words in commands))
        return [self.read() for _ in commands]

    def call(self, *words):
        return self.pipeline([words])[0]


@contextmanager
def redis_server(*arguments):
    """Runs Redis 7.0 on a free port without persistence, and yields the port."""
    # Debian's redis-server package adds a system service and a link to this program, which is in
    # redis-tools. The program is the server when it runs under the name redis-server.
    program = shutil.which("redis-server") or shutil.which("redis-check-rdb")
    if not program:
        raise Skip("Redis is not installed")
    port = free_port()
    with tempfile.TemporaryDirectory(prefix="capstan-redis-") as directory:
        link = f"{directory}/redis-server"
        os.symlink(program, link)
        process = subprocess.Popen(
            ["setpriv", "--pdeathsig=KILL", link, "--bind", HOST, "--port", str(port), "--dir",
             directory, "--save", "", "--hz", "500", "--slowlog-log-slower-than", "-1",
             *map(str, arguments)],
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL)
        try:
            connection = wait_until(lambda: Connection(port), "Redis to start")
            about = connection.call(b"info", b"server")[1]
            connection.close()
            if b"redis_version:7.0." not in about:
                raise Skip("the installed Redis is not version 7.0")
            yield port
        finally:
            process.kill()
            process.wait()
