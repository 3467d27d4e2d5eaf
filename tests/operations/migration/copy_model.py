"""Helpers for `capstan copy-redis`: seeded data, an independent reader, and a damaging proxy."""

import contextlib
import socket
import subprocess
import threading

from cluster import DEADLINE, HOST, Cluster, assert_equal, free_port, options
from resp_wire import Connection, redis_server

FUTURE_MS = 4_000_000_000_000
LAST = 2**64 - 1
SIZES = [1, 1, 2, 3, 8, 9, 72, 128, 129, 300]  # around the limits of pages and small values
SCORES = [0, 1, -1, 0.1, 1e-300, 1e300, 2**53 + 2, "inf", "-inf", 1 / 3]


def _plain(reply):
    kind, value = reply
    assert kind != b"-", value
    if isinstance(value, list):
        return [_plain(item) for item in value]
    return int(value) if kind == b":" else value


def run(port, commands, database=0):
    """Returns the replies, none of which may be an error."""
    commands = [[x if isinstance(x, bytes) else str(x).encode() for x in command]
                for command in [("SELECT", database), *commands]]
    with contextlib.closing(Connection(port)) as connection:
        return [_plain(reply) for start in range(0, len(commands), 500)
                for reply in connection.pipeline(commands[start:start + 500])][1:]


def call(port, *command, database=0):
    return run(port, [command], database)[0]


def counter(port, field):
    """A number of INFO."""
    return int(call(port, "INFO").split(b"\n%b:" % field.encode())[1].split()[0])


def _word(rng):
    return rng.choice([b"", b"\r\n", b"\0", b"007", b"%d" % rng.randrange(-99, 99),
                       *[rng.randbytes(rng.choice([3, 20, 200]))] * 15])


def _stream(rng, key, size):
    ids = sorted({(rng.randrange(1, size + 1), rng.choice([0, 1, 10, LAST])) for _ in range(size)})
    ids = ["%d-%d" % x for x in ids + rng.choice([[], [(LAST, LAST)]])]
    groups = sorted({rng.choice([b"copy", _word(rng)]) for _ in range(rng.randrange(4))})
    for group in groups:
        yield "XGROUP", "CREATE", key, group, rng.choice([0, 0, ids[0]]), "MKSTREAM"
        yield "XGROUP", "CREATECONSUMER", key, group, "idle"
    if groups and rng.random() < 0.1:
        return
    for entry in ids:
        yield "XADD", key, entry, *(_word(rng) for _ in range(rng.choice([2, 6])))
    for group in groups * 2:
        yield ("XREADGROUP", "GROUP", group, _word(rng), "COUNT", rng.randint(1, size // 2 + 1),
               "STREAMS", key, ">")
        yield "XACK", key, group, rng.choice(ids)
        yield ("XCLAIM", key, group, "thief", 0, rng.choice(ids), "RETRYCOUNT", rng.randrange(9),
               "IDLE", rng.randrange(9) * 3_600_000)
    if rng.random() < 0.5:
        yield "XDEL", key, *rng.choices(ids, k=3)
    if rng.random() < 0.5:
        yield "XTRIM", key, "MAXLEN", rng.choice([0, size // 2])


def value(rng, key, kind, size):
    """Yields the commands that create one key."""
    if kind == "string":
        yield "SET", key, _word(rng) * size
    elif kind == "stream":
        yield from _stream(rng, key, size)
    else:
        name, element = {"hash": ("HSET", lambda: [_word(rng), _word(rng)]),
                         "list": ("RPUSH", lambda: [_word(rng)]),
                         "set": ("SADD", lambda: [_word(rng)]),
                         "zset": ("ZADD", lambda: [rng.choice(SCORES), _word(rng)])}[kind]
        for start in range(0, size, 500):
            yield name, key, *(x for _ in range(min(500, size - start)) for x in element())
    if rng.random() < 0.4:
        yield "PEXPIREAT", key, FUTURE_MS + rng.randrange(10**9)


def kinds(mode):
    return ["string", "hash", "list", "set", "zset"] + ["stream"] * (mode == "cp")


def data(rng, count, mode="cp", prefix=b"k"):
    for number in range(count):
        key = prefix + _word(rng) + b"/%d" % number
        yield from value(rng, key, rng.choice(kinds(mode)), rng.choice(SIZES))


def _pairs(items):
    return dict(zip(items[::2], items[1::2]))


def _stream_state(reply, now_ms):
    stream = {name: x for name, x in _pairs(reply).items() if not name.startswith(b"radix")}
    stream[b"groups"] = [_pairs(group) for group in stream[b"groups"]]
    for group in stream[b"groups"]:
        group[b"pending"] = [(entry, owner, round((now_ms - time) / 3_600_000), count)
                             for entry, owner, time, count in group[b"pending"]]
        group[b"consumers"] = [(x[b"name"], x[b"pel-count"])
                               for x in map(_pairs, group[b"consumers"])]
    return stream


def contents(port, database=0):
    """Maps each key to its type, expiry time and value."""
    keys, (seconds, _) = run(port, [("KEYS", "*"), ("TIME",)], database)
    readers = {
        b"string": (lambda key: ("GET", key), bytes),
        b"hash": (lambda key: ("HGETALL", key), _pairs),
        b"list": (lambda key: ("LRANGE", key, 0, -1), list),
        b"set": (lambda key: ("SMEMBERS", key), set),
        b"zset": (lambda key: ("ZRANGE", key, 0, -1, "WITHSCORES"),
                  lambda items: {member: float(x) for member, x in _pairs(items).items()}),
        b"stream": (lambda key: ("XINFO", "STREAM", key, "FULL", "COUNT", 0),
                    lambda reply: _stream_state(reply, int(seconds) * 1000)),
    }
    types = run(port, [("TYPE", key) for key in keys], database)
    expiries = run(port, [("PEXPIRETIME", key) for key in keys], database)
    values = run(port, [readers[kind][0](key) for key, kind in zip(keys, types)], database)
    return {key: (kind, expiry, readers[kind][1](reply))
            for key, kind, expiry, reply in zip(keys, types, expiries, values)}


def copy(source, target, *flags, code=0, env=None):
    """Each side is a port or a URL."""
    urls = [f"{HOST}:{side}" if isinstance(side, int) else side for side in (source, target)]
    done = subprocess.run([options.program, "copy-redis", *urls, *flags], env=env or {},
                          capture_output=True, text=True, timeout=10 * DEADLINE)
    assert done.returncode == code, f"exit code {done.returncode}: {done.stdout:.2000}{done.stderr}"
    return done


def problems(*arguments):
    rows = [line.split("\t") for line in copy(*arguments, code=1).stdout.split("\n")[:-1]]
    return {key: verdict for verdict, _database, key, _reason in rows}


def assert_holds(port, expected, database=0):
    actual = contents(port, database)
    for key in actual | expected:
        assert_equal((key, actual.get(key)), (key, expected.get(key)))


@contextlib.contextmanager
def server(system):
    if system == "redis":
        with redis_server() as port:
            yield port
    else:
        with Cluster(system, size=1) as cluster:
            yield cluster.nodes[0].port


class Proxy(contextlib.AbstractContextManager):
    """Relays the Redis commands of one connection to a port, and closes further connections.

    `edit` receives the number and the bytes of each command. It returns the bytes to send, or None
    to end the connection. Leaving the block waits until the server has finished those commands.
    """

    def __init__(self, port, edit=lambda _number, command: command):
        self.port, self.commands = free_port(), 0
        listener = socket.create_server((HOST, self.port))
        self._thread = threading.Thread(target=self._relay, args=(listener, port, edit),
                                        daemon=True)
        self._thread.start()

    def __exit__(self, error, *_):
        if not error:
            self._thread.join()

    def _relay(self, listener, port, edit):
        with listener:
            client = listener.accept()[0]
        with client, client.makefile("rb") as lines, socket.create_connection((HOST, port)) as peer:
            for end in client, peer:
                end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            replies = threading.Thread(target=self._return_replies, args=(peer, client))
            replies.start()
            with contextlib.suppress(OSError, ValueError):  # the client can exit within a command
                while parts := [lines.readline()]:
                    for _ in range(int(parts[0][1:])):
                        parts += [length := lines.readline(), lines.read(int(length[1:]) + 2)]
                    if (command := edit(self.commands, b"".join(parts))) is None:
                        break
                    self.commands += 1
                    peer.sendall(command)
            with contextlib.suppress(OSError):
                peer.shutdown(socket.SHUT_WR)
            replies.join()

    @staticmethod
    def _return_replies(peer, client):
        with contextlib.suppress(OSError):
            while chunk := peer.recv(1 << 16):
                with contextlib.suppress(OSError):
                    client.sendall(chunk)
