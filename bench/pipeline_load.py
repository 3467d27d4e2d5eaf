"""Sends pipelines that end with a barrier command, which redis-benchmark cannot do.

Each connection sends a pipeline, and waits for the barrier's reply before it sends the next. The
requests are encoded beforehand and the replies are not parsed, so the generator needs little CPU.
"""

import contextlib
import re
import selectors
import socket
import time
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from servers import HOST, PATIENCE, Refused


@dataclass(frozen=True)
class Barrier:
    command: str
    reply: re.Pattern[bytes]


# The primary and one replica have synced all earlier writes, which is a majority as in CP mode.
WAITAOF = Barrier("WAITAOF 1 1 0", re.compile(rb"\*2\r\n:1\r\n:[12]\r\n\Z"))
PING = Barrier("PING", re.compile(rb"\+PONG\r\n\Z"))
ERROR = re.compile(rb"(?:\A|\n)-([A-Z]+ [^\r]*)\r")


def encode(commands: Iterable[Sequence[str]]) -> bytes:
    return "".join(f"*{len(words)}\r\n" + "".join(f"${len(x)}\r\n{x}\r\n" for x in words)
                   for words in commands).encode()


def rate(port: int, pipelines: Sequence[Sequence[Sequence[str]]], barrier: Barrier,
         connections: int) -> float:
    """Returns the commands per second, without the barriers. Raises Refused after an error."""
    unsent = [encode([*commands, barrier.command.split()]) for commands in reversed(pipelines)]
    with contextlib.ExitStack() as stack:
        selector = stack.enter_context(selectors.DefaultSelector())
        replies: dict[socket.socket, bytes] = {}
        for _ in range(min(connections, len(unsent))):
            connection = stack.enter_context(socket.create_connection((HOST, port)))
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            selector.register(connection, selectors.EVENT_READ, connection)
            replies[connection] = b""
        began, unanswered = time.perf_counter(), len(unsent)
        for connection in replies:
            connection.sendall(unsent.pop())
        while unanswered:
            if not (ready := selector.select(PATIENCE)):
                raise TimeoutError(f"no reply within {PATIENCE} s")
            for key, _ in ready:
                connection = key.data
                if not (received := connection.recv(1 << 16)):
                    raise ConnectionError("the server closed the connection")
                text = replies[connection] = replies[connection] + received
                if b"-" in text and (error := ERROR.search(text)):
                    raise Refused(error[1].decode())
                if barrier.reply.search(text[-16:]):
                    replies[connection], unanswered = b"", unanswered - 1
                    if unsent:
                        connection.sendall(unsent.pop())
        seconds = time.perf_counter() - began
    return sum(map(len, pipelines)) / seconds
