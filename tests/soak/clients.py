"""Runs the clients whose writes the model checks.

A client reads the whole key before each write, so no write hides the loss of an earlier one. In CP
mode, it draws a node for each step. In AP mode, it changes its node only after an audit.
"""

import collections
import contextlib
import copy
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from cluster import CALL_ERRORS
from connections import READS, Pool
from model import now_ms
from write_model import ACKNOWLEDGED, FAILED, Key, SharedCounter, Violation

KEYS_PER_KIND, FIELDS, QUEUE_MAX = 6, 12, 20
LONG_TTL_MS, SHORT_TTL_MS = 900_000, 15_000  # a partition outlasts the short one


def draw_write(rng, kind, value, ttl):
    """Returns the commands of one transaction. The sizes of the values do not grow over time."""
    text, field = f"{rng.getrandbits(48):x}", f"f{rng.randrange(FIELDS)}"
    amount, renew = rng.randrange(1, 1000), ("PEXPIRE", ttl)
    if kind == "object":
        return [("CAS", value if rng.random() < 0.8 else "outdated", text)]
    if rng.random() < 0.05:
        return [("DEL",)]
    return rng.choice({
        "string": [[("SET", text)], [("APPEND", text)]],
        "counter": [[("INCRBY", amount)], [("INCRBY", -amount)]],
        "queue": [[("LPOP",)]] + [[("RPUSH", text)]] * (2 if len(value or ()) < QUEUE_MAX else 0),
        "board": [[("ZADD", amount, field)], [("ZINCRBY", amount, field)], [("ZREM", field)]],
        "session": [[("HSET", field, text), renew]] * 3 + [[renew], [("HDEL", field), renew]],
    }[kind])


class Clients:
    def __init__(self, site, rng, rate):
        self._site, self._rng, self._pause = site, rng, len(site.hosts) / rate
        self._is_cp = site.mode == "cp"
        objects = ["object"] if self._is_cp else []
        self._keys = [[Key(f"soak/model/{client}/{kind}/{number}", kind)
                       for kind in [*READS, *objects] for number in range(KEYS_PER_KIND)]
                      for client in range(len(site.hosts))]
        self._shared = [SharedCounter(f"soak/model/shared/{kind}", kind, self._is_cp)
                        for kind in ["counter", *objects]]
        self._lock = threading.Lock()
        self.problems = []
        self.outcomes, self.errors = collections.Counter(), collections.Counter()

    def save(self):
        return copy.deepcopy((self._keys, self._shared))

    def restore(self, saved):
        self._keys, self._shared = saved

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
            runs = [threads.submit(self._run, host, keys, ttl, self._rng.random(), stop)
                    for host, keys in zip(self._site.hosts, self._keys)]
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

    @contextlib.contextmanager
    def _reporting(self, keys, key):
        """Records a violation. A new key replaces the affected one, so that the run continues."""
        try:
            yield
        except Violation as violation:
            self.problems.append(str(violation))
            if key in keys:
                keys[keys.index(key)] = Key(key.name + "+", key.kind)

    def _run(self, home, keys, ttl, seed, stop):
        rng, due = random.Random(seed), time.monotonic()
        with contextlib.closing(Pool(self._site.tls)) as pool:
            while not stop.wait(max(due - time.monotonic(), 0)):
                due = max(due + self._pause, time.monotonic())
                host = rng.choice(self._site.hosts) if self._is_cp else home
                key = rng.choice([key for key in keys if not key.pending] + self._shared * 3)
                try:
                    with self._reporting(keys, key):
                        if key in self._shared:
                            self._increment(pool.connection(host, key), host, key)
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

    def _write(self, connection, host, key, commands):
        outcome, replies = connection.write(key, commands)
        self._count(self.outcomes, outcome)
        if outcome not in ACKNOWLEDGED:
            self._count(self.errors, f"{host}: {replies!s:.200}")
        return outcome, replies

    def _update(self, pool, host, key, rng, ttl):
        connection = pool.connection(host, key)
        commands = draw_write(rng, key.kind, self._read(connection, host, key), ttl)
        if self._is_cp and key.kind != "object":  # a node that serves reads refuses few writes
            host = rng.choice(self._site.hosts)
            connection = pool.connection(host, key)
        start = now_ms()
        key.wrote(host, commands, *self._write(connection, host, key, commands), start, now_ms())

    def _increment(self, connection, host, counter):
        if counter.kind == "counter":
            outcome, replies = self._write(connection, host, counter, [("INCRBY", 1)])
            counter.incremented(outcome, replies[0] if outcome in ACKNOWLEDGED else None)
        else:
            value, _ = connection.read(counter)
            total = int(value or 0) + 1
            outcome, replies = self._write(connection, host, counter, [("CAS", value, str(total))])
            counter.incremented(FAILED if replies == [False] else outcome, total)
