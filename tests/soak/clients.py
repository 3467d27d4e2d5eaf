"""Runs the clients of one keyspace, whose writes the model checks.

A client reads the whole key before each write, so no write hides the loss of an earlier one. It
draws a node for each step if the level of its keyspace allows that. Otherwise it changes its node
only after an audit.
"""

import collections
import contextlib
import copy
import itertools
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from cluster import CALL_ERRORS
from connections import Pool
from model import now_ms
from write_model import ACKNOWLEDGED, FAILED, Key, SharedCounter, SharedSession, Violation

KEYS_PER_KIND, FIELDS, QUEUE_MAX, SESSIONS_PER_CLIENT = 6, 12, 20, 3
LONG_TTL_MS, SHORT_TTL_MS = 900_000, 15_000  # a partition outlasts the short one


def draw_write(rng, kind, value, ttl, has_conditions):
    """Returns the commands of one transaction. The sizes of the values do not grow over time."""
    text, field = f"{rng.getrandbits(48):x}", f"f{rng.randrange(FIELDS)}"
    amount, renew = rng.randrange(1, 1000), ("PEXPIRE", ttl)
    if kind == "object":
        return [("CAS", value if rng.random() < 0.8 else "outdated", text)]
    if rng.random() < 0.05:
        return [("DEL",)]
    if kind == "stream":
        number = int(value[-1][0].partition("-")[0]) + 1 if value else 1
        return [("XADD", "MAXLEN", QUEUE_MAX, f"{number}-0", "text", text)]
    return rng.choice({
        "string": [[("SET", text)], [("APPEND", text)]] + [[("SETNX", text)]] * has_conditions,
        "cached": [[("SET", text * 170)]],
        "counter": [[("INCRBY", amount)], [("INCRBY", -amount)]],
        "queue": [[("LPOP",)]] + [[("RPUSH", text)]] * (2 if len(value or ()) < QUEUE_MAX else 0),
        "board": [[("ZADD", amount, field)], [("ZINCRBY", amount, field)], [("ZREM", field)]],
        "session": [[("HSET", field, text), renew]] * 3 + [[renew], [("HDEL", field), renew]],
    }[kind])


class Clients:
    def __init__(self, site, keyspace, rng, rate):
        self._site, self.keyspace, self._rng = site, keyspace, rng
        self._pause = len(site.hosts) / rate
        self._keys = [[Key(f"{keyspace.prefix}{client}/{kind}/{number}", kind)
                       for number, kind in enumerate(keyspace.kinds * KEYS_PER_KIND)]
                      for client in range(len(site.hosts))]
        is_cp = keyspace.mode == "cp"
        self._shared = [SharedCounter(f"{keyspace.prefix}shared/{kind}", kind, is_cp)
                        for kind in ("counter", "object") if kind in keyspace.kinds]
        self._sessions = []
        self._lock = threading.Lock()
        self.problems = []
        self.outcomes, self.errors = collections.Counter(), collections.Counter()

    def save(self):
        return copy.deepcopy((self._keys, self._shared, self._sessions))

    def restore(self, saved):
        self._keys, self._shared, self._sessions = saved

    def acknowledged(self):
        return sum(self.outcomes[outcome] for outcome in ACKNOWLEDGED)

    @contextlib.contextmanager
    def running(self, ttl):
        """Counts the outcomes and errors from zero. Two sessions in three get the given TTL."""
        self.outcomes.clear()
        self.errors.clear()
        self._rng.shuffle(self._keys)
        stop = threading.Event()
        with ThreadPoolExecutor(len(self._keys)) as threads:
            runs = [threads.submit(self._run, number, ttl, self._rng.random(), stop)
                    for number in range(len(self._keys))]
            try:
                yield
            finally:
                stop.set()
        for run in runs:
            run.result()

    def audit(self):
        """Compares every key on every node with the model, once. The nodes must have converged."""
        with contextlib.closing(Pool(self._site.tls)) as pool:
            for keys in self._keys:
                for key in list(keys):
                    key.settle(now_ms())
                    with self._reporting(keys, key):
                        for host in self._site.hosts:
                            self._read(pool.connection(host, key), host, key)
            for counter in self._shared:
                with self._reporting([], counter):
                    counter.audit([int(pool.connection(host, counter).read(counter)[0] or 0)
                                   for host in self._site.hosts])
            for session, host in itertools.product(self._sessions, self._site.hosts):
                with self._reporting([], session):
                    start = now_ms()
                    value, _ = pool.connection(host, session).read(session)
                    session.audit(host, value, start, now_ms())

    def create_sessions(self, ttl):
        """Replaces the shared sessions. The nodes must converge before the clients run."""
        count = len(self._keys) * SESSIONS_PER_CLIENT if "session" in self.keyspace.kinds else 0
        commands = [("DEL",), ("HSET", *itertools.chain(*SharedSession.FIELDS)), ("PEXPIRE", ttl)]
        self._sessions = []
        with contextlib.closing(Pool(self._site.tls)) as pool:
            for number in range(count):
                key = Key(f"{self.keyspace.prefix}shared/session/{number}", "session")
                host, start = self._rng.choice(self._site.hosts), now_ms()
                outcome, replies = pool.connection(host, key).write(key, commands)
                assert outcome in ACKNOWLEDGED, f"{key.name}: {replies}"
                self._sessions.append(SharedSession(key.name, ttl, start, now_ms()))

    @contextlib.contextmanager
    def _reporting(self, keys, key):
        """Records a violation. A new key replaces the affected one, so that the run continues."""
        try:
            yield
        except Violation as violation:
            self.problems.append(str(violation))
            if key in keys:
                keys[keys.index(key)] = Key(key.name + "+", key.kind)

    def _run(self, number, ttl, seed, stop):
        rng, due = random.Random(seed), time.monotonic()
        home, keys = self._site.hosts[number], self._keys[number]
        with contextlib.closing(Pool(self._site.tls, self.keyspace.level == "session")) as pool:
            while not stop.wait(max(due - time.monotonic(), 0)):
                due = max(due + self._pause, time.monotonic())
                host = rng.choice(self._site.hosts) if self.keyspace.roams else home
                key = rng.choice([key for key in keys if not key.pending] + self._shared * 3
                                 + self._sessions * 2)
                try:
                    with self._reporting(keys, key):
                        if key in self._shared:
                            self._increment(pool.connection(host, key), host, key)
                        elif key in self._sessions:
                            self._slide(pool.connection(host, key), host, number, rng)
                        else:
                            self._update(pool, host, key, rng,
                                         ttl if keys.index(key) % 3 else LONG_TTL_MS)
                except CALL_ERRORS as error:  # no write was sent
                    self._count(self.errors, f"{host}: {error!r:.200}")

    def _count(self, counter, name):
        with self._lock:
            counter[name] += 1

    @staticmethod
    def _read(connection, host, key):
        start = now_ms()
        value, deadline = connection.read(key)
        key.read(host, value, deadline, start, now_ms())
        return value

    def _write(self, connection, host, key, commands, **how):
        outcome, replies = connection.write(key, commands, **how)
        self._count(self.outcomes, outcome)
        if outcome not in ACKNOWLEDGED:
            self._count(self.errors, f"{host}: {replies!s:.200}")
        return outcome, replies

    def _update(self, pool, host, key, rng, ttl):
        connection = pool.connection(host, key)
        has_conditions, how = self.keyspace.has_conditions, {}
        commands = draw_write(rng, key.kind, self._read(connection, host, key), ttl, has_conditions)
        if key.kind != "object":
            how["as_script"] = has_conditions and rng.random() < 0.25
            if self.keyspace.mode == "cp":  # a node that serves reads refuses few writes
                host = rng.choice(self._site.hosts)
                connection = pool.connection(host, key)
        start = now_ms()
        key.wrote(host, commands, *self._write(connection, host, key, commands, **how), start,
                  now_ms())

    def _slide(self, connection, host, number, rng):
        """Usually renews a session of this client. Otherwise removes from any session."""
        if rng.random() < 0.04:
            session = rng.choice(self._sessions)
            command = rng.choice([("DEL",), ("HDEL", SharedSession.REMOVABLE[0])])
        else:
            session = rng.choice(self._sessions[number::len(self._keys)])
            command = "PEXPIRE", session.ttl
        start = now_ms()
        outcome, replies = self._write(connection, host, session, [command])
        session.wrote(command[0], outcome, replies[0] if outcome in ACKNOWLEDGED else None, start,
                      now_ms())

    def _increment(self, connection, host, counter):
        if counter.kind == "counter":
            outcome, replies = self._write(connection, host, counter, [("INCRBY", 1)])
            counter.incremented(outcome, replies[0] if outcome in ACKNOWLEDGED else None)
        else:
            value, _ = connection.read(counter)
            total = int(value or 0) + 1
            outcome, replies = self._write(connection, host, counter, [("CAS", value, str(total))])
            counter.incremented(FAILED if replies == [False] else outcome, total)
