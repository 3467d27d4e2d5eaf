"""A proxy that passes the Redis protocol through unchanged and records each command and reply."""

import contextlib
import io
import socket
import socketserver
import threading
from dataclasses import dataclass

import programs  # noqa: F401 (makes the following modules importable)
from cluster import HOST, free_port
from resp_wire import Connection


@dataclass(frozen=True)
class Call:
    words: list  # of bytes
    reply: tuple  # as Connection.read() returns it

    @property
    def command(self):
        return self.words[0].decode().upper()

    @property
    def value(self):
        return self.reply[1]

    def errors(self):
        """The texts of the reply's errors, including those in the array of EXEC."""
        replies = self.value if isinstance(self.value, list) else [self.reply]
        return [text.decode(errors="replace") for kind, text in replies if kind == b"-"]


class _Forwarder(io.RawIOBase):
    """Forwards a chunk when its reader asks for the next one.

    A message is therefore recorded before its receiver has it, and a pipeline stays in one piece.
    """

    def __init__(self, source, target):
        self._source, self._target, self._chunk = source, target, b""

    def readable(self):
        return True

    def readinto(self, buffer):
        self._target.sendall(self._chunk)
        self._chunk = self._source.recv(len(buffer))
        buffer[:len(self._chunk)] = self._chunk
        return len(self._chunk)


class _Messages(Connection):
    """Iterates over one direction of a connection, until it closes."""

    def __init__(self, source, target):
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._input = io.BufferedReader(_Forwarder(source, target), 1 << 16)

    def __iter__(self):
        with contextlib.suppress(OSError):
            while True:
                yield self.read()


class Recorder(socketserver.ThreadingTCPServer):
    """A context manager that appends a Call to `calls` for each reply of the server at `port`."""

    daemon_threads = True
    request_queue_size = 128

    def __init__(self, port, calls):
        self.port, self._server_port, self._calls = free_port(), port, calls
        super().__init__((HOST, self.port), None)

    def __enter__(self):
        threading.Thread(target=self.serve_forever, args=[0.1], daemon=True).start()
        return self

    def __exit__(self, *exception):
        self.shutdown()
        self.server_close()

    def finish_request(self, client, _address):
        commands, answered, client_left = [], 0, threading.Event()

        def record(reply):
            # A server can refuse a command before it has read all of it.
            words = commands[answered] if answered < len(commands) else [b"(incomplete)"]
            if not client_left.is_set():
                self._calls.append(Call(words, reply))

        def pass_requests():
            for _, words in _Messages(client, server):
                commands.append([word for _, word in words])
            client_left.set()
            with contextlib.suppress(OSError):
                server.shutdown(socket.SHUT_RDWR)

        with socket.create_connection((HOST, self._server_port)) as server:
            threading.Thread(target=pass_requests, daemon=True).start()
            for reply in _Messages(server, client):
                if reply[0] != b">":
                    record(reply)
                    answered += 1
            if answered < len(commands):
                record((b"-", b"CLOSED the server closed the connection without a reply"))
