"""A client that keeps sessions and leases alive on one AP node, and the model of what must remain.

A renewal is in time if its acknowledgement arrives before the earliest deadline that the previous
renewals can have set. An entry whose renewals were all in time must hold every acknowledged write
and no refused one. An entry that missed a deadline has no guarantee, and leaves the model.
"""

import contextlib
import itertools
import math
import threading
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from cluster import CALL_ERRORS, Refused, assert_equal, eventually_equal, wait_until

MARGIN = 0.2  # seconds by which a node's time may differ from the client's


@dataclass(frozen=True)
class Kind:
    write: str  # adds the number # to KEY; BIT is 2 to the power of that number
    read: str
    decode: Callable  # turns the reply into the sorted numbers


def _numbers(reply):
    return sorted(map(int, reply))


KINDS = {
    "string": Kind("APPEND KEY #,", "GET KEY", lambda x: _numbers((x or "").split(",")[:-1])),
    "hash": Kind("HSET KEY # v", "HKEYS KEY", _numbers),
    "set": Kind("SADD KEY #", "SMEMBERS KEY", _numbers),
    "zset": Kind("ZADD KEY # #", "ZRANGE KEY 0 -1", _numbers),
    "list": Kind("RPUSH KEY #", "LRANGE KEY 0 -1", _numbers),
    "counter": Kind("INCRBY KEY BIT", "GET KEY",
                    lambda x: [bit for bit in range(64) if int(x or 0) >> bit & 1]),
}


def words(template, key, number=0):
    text = template.replace("#", str(number)).replace("BIT", str(1 << number))
    return text.replace(" KEY", " " + key).split()


class Entry:
    """A session or a lease. Its contents are the numbers of the writes that it holds."""

    def __init__(self, key):
        self.key = key
        self.numbers = itertools.count()
        self.on_home = set()  # the renewing node must always show these writes
        self.acknowledged = set()  # every node must show these after an outage
        self.possible = set()  # also the writes with an unknown outcome
        self.alive_until = math.inf  # the earliest possible deadline
        self.gone_after = math.inf  # the latest one
        self.persists = False

    def record(self, write, on_home):
        """Calls write(number), and notes its outcome."""
        self.possible.add(number := next(self.numbers))
        try:
            write(number)
        except CALL_ERRORS as error:
            if isinstance(error, Refused) and "Not applied" in str(error):
                self.possible.remove(number)
            return "refused" if number not in self.possible else "unknown"
        self.acknowledged.add(number)
        if on_home:
            self.on_home.add(number)
        return "acknowledged"

    def check(self, node, contents, required):
        assert required <= set(contents) <= self.possible and len(set(contents)) == len(contents), (
            f"{self.key} holds {contents} on {node}, expected {sorted(required)} and at most "
            f"{sorted(self.possible)}")

    def expire(self):
        self.on_home, self.acknowledged, self.possible = set(), set(), set()


class Session(Entry):
    def __init__(self, kind, number):
        super().__init__(f"session/{kind}/{number}")
        self.kind, self.is_string = KINDS[kind], kind == "string"

    def write(self, node, on_home):
        return self.record(lambda x: node.redis(*words(self.kind.write, self.key, x)), on_home)

    def read(self, node):
        return self.kind.decode(node.redis(*words(self.kind.read, self.key)))

    def renew(self, node, ttl):
        if self.is_string:
            node.redis("GETEX", self.key, *(["PERSIST"] if self.persists else ["EX", ttl]))
        else:
            node.redis(*(["PERSIST", self.key] if self.persists else ["EXPIRE", self.key, ttl]))
        return math.inf if self.persists else ttl

    def visit(self, node):
        """The requests of a client that reaches a node which has missed the renewals."""
        for refused in ("SETNX", self.key, "other"), ("LSET", self.key, 1000, "other"):
            assert isinstance(node.redis(*refused, check=False), Refused), refused
        if self.is_string:  # a write would replace the whole value
            node.redis("GETEX", self.key, check=False)
            return "refused"
        return self.write(node, on_home=False)


class Service(Entry):
    """A lease with two keys."""

    def __init__(self, node, number, ttl):
        super().__init__(f"service/{number}")
        self.ttl, self.grants_again = ttl, number % 2 == 1
        self.alive_until = time.time() + ttl
        self.lease = node.api("lease_grant", ttl=ttl)["lease"]
        for _ in range(2):
            self.record(lambda x: self.put(node, x), on_home=True)

    def put(self, node, number):
        node.api("put", key=f"{self.key}/{number}", value="up", lease=self.lease)

    def read(self, node):
        values = node.redis("MGET", f"{self.key}/0", f"{self.key}/1")
        assert set(values) <= {"up", None}, values
        return [number for number, value in enumerate(values) if value]

    def renew(self, node, _ttl):
        node.api("lease_keep_alive", lease=self.lease)
        return self.ttl

    def visit(self, node):
        """The service registers again with the same lease. Either reply is right."""
        assert isinstance(node.redis("SETNX", f"{self.key}/0", "other", check=False), Refused)
        try:
            if self.grants_again:
                node.api("lease_grant", lease=self.lease, ttl=self.ttl)
            else:
                self.put(node, 1)
        except Refused as error:
            assert '"invalid"' not in str(error), error
            return "refused"
        return "acknowledged"


class Application:
    """A context manager whose thread renews all live entries on the home node."""

    def __init__(self, home, rng):
        self.counts = Counter()
        self._home, self._rng, self._ttl = home, rng, 3
        self._numbers = itertools.count()
        self._live, self._abandoned = [], []
        self._at_start = 0  # the live entries when the outage began
        self._old_deadline = 0  # no absent node knows a later one
        self._lock, self._stop = threading.Lock(), threading.Event()
        self._pool = ThreadPoolExecutor(1)
        self._renewer = self._pool.submit(self._renew_until_stopped)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._stop.set()
        self._pool.shutdown()
        self._renewer.result()

    def double_the_ttl(self):
        self._ttl *= 2
        assert self._ttl <= 24, f"the renewals were never in time: {self.counts}"

    def prepare(self, home):
        """Moves to a new home node, and creates entries. All nodes must be connected."""
        with self._lock:
            for entry in self._live:
                entry.persists = False
            self._renew(self._live)
            self._replicate()
            self._home = home
        for kind in [*KINDS, None]:
            prefix = f"session/{kind}/" if kind else "service/"
            while sum(entry.key.startswith(prefix) for entry in self._live) < 5:
                number = next(self._numbers)
                entry = Session(kind, number) if kind else Service(home, number, self._ttl)
                if kind:
                    entry.write(home, on_home=True)
                with self._lock:
                    self._live.append(entry)
                    self._renew([entry])
        with self._lock:
            self._abandon_one_of_each_kind()  # every node knows their last deadline
            self._replicate()

    def begin_outage(self):
        self._old_deadline = time.time() + self._ttl
        with self._lock:
            for entries in self._by_kind():
                entries[0].persists = isinstance(entries[0], Session)
            self._renew(self._live)
            self._abandon_one_of_each_kind()  # the absent nodes miss their last renewal
            self._at_start = len(self._live)
        for session in [entry for entry in self._live if isinstance(entry, Session)]:
            with self._lock:
                session.write(self._home, on_home=True)

    def outlast_the_old_deadlines(self):
        latest = max([self._old_deadline, *(entry.gone_after for entry in self._abandoned)])
        time.sleep(max(0, latest + MARGIN - time.time()))
        for entry in self._abandoned:
            entry.expire()
            contents = wait_until(lambda: [entry.read(self._home)], "a read")[0]
            entry.check(self._home, contents, set())

    def visit(self, node):
        """Writes to a node that has missed the renewals. Some abandoned sessions start again."""
        for entry in self._rng.sample(live := list(self._live), len(live)):
            self.counts[f"{entry.visit(node)} visits"] += 1
        for entry in self._abandoned:
            if isinstance(entry, Session) and not entry.possible and self._rng.random() < 0.5:
                outcome = entry.write(self._rng.choice([node, self._home]), on_home=False)
                self.counts[f"{outcome} restarts"] += 1

    def verify(self, nodes):
        """Waits until the nodes match the model. Returns whether most entries are still in it."""
        for node, entry in itertools.product(nodes, [*self._live, *self._abandoned]):
            def matches():
                if self._renewer.done():
                    return True  # its error is raised below
                if entry in self._live or entry in self._abandoned:
                    entry.check(node, entry.read(node), entry.acknowledged)
                return True
            wait_until(matches, f"{node} to match the model")
        if self._renewer.done():
            self._renewer.result()
        with self._lock:
            for entry in self._live:
                entry.on_home = set(entry.acknowledged)
            self.counts.update(survived=len(self._live), expired=len(self._abandoned))
            self._abandoned = []
            return 2 * len(self._live) > self._at_start

    def abandon_all(self, nodes):
        with self._lock:
            entries, self._live = self._live, []
            for entry in entries:
                entry.persists = False
                wait_until(lambda: entry.renew(self._home, 1), "the last renewal")
        for node, entry in itertools.product(nodes, entries):
            eventually_equal(lambda: entry.read(node), [], f"{entry.key} to expire on {node}")
        for node in nodes:
            eventually_equal(lambda: node.api("leases")["leases"], [], f"the leases on {node}")

    def _by_kind(self):
        """The live entries of each kind, oldest first."""
        kinds = {}
        for entry in self._live:
            kinds.setdefault(entry.key.rsplit("/", 1)[0], []).append(entry)
        return kinds.values()

    def _abandon_one_of_each_kind(self):
        for entries in self._by_kind():
            if entry := next((x for x in entries if x.gone_after < math.inf), None):
                self._live.remove(entry)
                self._abandoned.append(entry)

    def _replicate(self):
        assert_equal(self._home.redis("WAIT", 2, 0), 2)

    def _renew_until_stopped(self):
        while not self._stop.wait(0.4):
            with self._lock:
                self._renew(self._live)

    def _renew(self, entries):
        for entry in list(entries):
            sent, contents = time.time(), None
            entry.gone_after = math.inf
            if not entry.persists:  # a renewal can also end a PERSIST
                entry.alive_until = min(entry.alive_until, sent + self._ttl)
            with contextlib.suppress(*CALL_ERRORS):
                ttl = entry.renew(self._home, self._ttl)
                contents = entry.read(self._home)
            if time.time() > entry.alive_until - MARGIN:
                self._live.remove(entry)
                self.counts["late"] += 1
            elif contents is not None:
                entry.check(self._home, contents, entry.on_home)
                entry.alive_until, entry.gone_after = sent + ttl, time.time() + ttl
                self.counts["renewals"] += 1
