"""Tracks the states that a key may have after its writes. Times are in ms since the epoch."""

import collections
import math
from typing import Any, NamedTuple

from model import CLOCK_TOLERANCE_MS

OUTCOMES = OK, OK_LOCAL, FAILED, UNKNOWN = "ok", "ok-local", "failed", "unknown"
ACKNOWLEDGED = OK, OK_LOCAL


class Violation(Exception):
    """The cluster has broken a guarantee. Polling does not retry after this error."""


class State(NamedTuple):
    """A value, and the bounds of its deadline. Hashes and sorted sets are sorted pairs."""

    value: Any = None
    earliest: float = math.inf
    latest: float = math.inf


def execute(value, name, *arguments):
    """Returns the new value and the reply of Redis. CAS stands for an etcd transaction."""
    match name, *arguments:
        case "SET", text:
            return text, "OK"
        case "SETNX", text:
            return (text, 1) if value is None else (value, 0)
        case "XADD", "MAXLEN", length, entry, _, text:
            return (*(value or ()), (entry, text))[-length:], entry
        case "APPEND", text:
            return (value or "") + text, len((value or "") + text)
        case "CAS", expected, text:
            return (text, True) if value == expected else (value, False)
        case "INCRBY", amount:
            total = int(value or 0) + amount
            return str(total), total
        case ("DEL",):
            return None, int(value is not None)
        case "PEXPIRE", _:
            return value, int(value is not None)
        case "RPUSH", job:
            return (*(value or ()), job), len(value or ()) + 1
        case ("LPOP",):
            return (value[1:] or None, value[0]) if value else (None, None)
    fields = dict(value or ())
    match name, *arguments:
        case ("HSET", field, text) | ("ZADD", text, field):
            reply = int(field not in fields)
            fields[field] = str(text)
        case "ZINCRBY", amount, field:
            reply = fields[field] = str(int(fields.get(field, 0)) + amount)
        case "HDEL" | "ZREM", field:
            reply = int(fields.pop(field, None) is not None)
        case _:
            raise ValueError(f"the model lacks the command {name}")
    return tuple(sorted(fields.items())) or None, reply


def _transact(state, commands, start, end):
    replies = []
    for command in commands:
        value, reply = execute(state.value, *command)
        replies.append(reply)
        if value is None or command[0] == "SET":
            state = State(value)
        elif command[0] == "PEXPIRE":
            state = State(value, start + command[1] - CLOCK_TOLERANCE_MS,
                          end + command[1] + CLOCK_TOLERANCE_MS)
        else:
            state = state._replace(value=value)
    return state, replies


class Key:
    """A key with one writer. After an unknown outcome, it takes no write until settle()."""

    def __init__(self, name, kind):
        self.name, self.kind = name, kind
        self.pending = None  # the commands and start time of a write with an unknown outcome
        self._states = {State()}
        self._history = collections.deque(maxlen=12)

    def wrote(self, node, commands, outcome, replies, start, end):
        """Records a transaction. Its commands omit the key."""
        assert not self.pending and outcome in OUTCOMES
        self._history.append(f"{start}..{end} {node}: {commands} was {outcome}: {replies}")
        if outcome == UNKNOWN:
            self.pending = commands, start
        elif outcome in ACKNOWLEDGED:
            results = [_transact(state, commands, start, end)
                       for state in self._possible(start, end)]
            self._narrow({state for state, expected in results if expected == replies})

    def settle(self, now):
        """Ends the time in which the pending write can apply. The next read decides its outcome."""
        if self.pending:
            (commands, start), self.pending = self.pending, None
            self._states |= {_transact(state, commands, start, now)[0]
                             for state in self._possible(start, now)}

    def read(self, node, value, deadline, start, end):
        """Checks the whole value. The deadline of a key without a TTL is infinite."""
        assert not self.pending
        self._history.append(f"{start}..{end} {node}: read {value}, deadline {deadline}")
        self._narrow({state for state in self._possible(start, end)
                      if state.value == value and state.earliest <= deadline <= state.latest})

    def _possible(self, start, end):
        """The states that a request between these times can find."""
        may_be_evicted = self.kind == "cached"
        return ({state for state in self._states if start <= state.latest}
                | {State() for state in self._states if state.earliest <= end or may_be_evicted})

    def _narrow(self, states):
        if not states:
            raise Violation("\n  ".join([f"{self.name}: the last reply contradicts {self._states}",
                                         *self._history]))
        self._states = states


class SharedCounter:
    """A key that all clients increment by one, also on both sides of a partition."""

    def __init__(self, name, kind, linearizable):
        self.name, self.kind, self._linearizable = name, kind, linearizable
        self._base = 0
        self._increments = []  # (outcome, result); threads only append

    def incremented(self, outcome, result):
        self._increments.append((outcome, result))

    def audit(self, totals):
        """Checks the totals of all nodes while no client writes."""
        increments, self._increments = self._increments, []
        results = [result for outcome, result in increments if outcome in ACKNOWLEDGED]
        least = self._base + len(results)
        most = least + sum(outcome == UNKNOWN for outcome, _ in increments)
        possible = range(self._base + 1, totals[0] + 1)
        self._base = totals[0]
        if len(set(totals)) > 1 or not least <= totals[0] <= most:
            raise Violation(f"{self.name}: the nodes hold {totals}, expected {least} to {most}")
        for result, count in collections.Counter(results).items():
            if result not in possible or (self._linearizable and count > 1):
                raise Violation(f"{self.name}: {count} increments returned {result}, "
                                f"while the counter covered {possible}")


class SharedSession:
    """A hash with a sliding TTL. One client renews it, and any client may delete it or one field.

    The clients can be on different sides of a partition. The rules are those of "Expiry and
    deletion" in docs/consistency.md.
    """

    kind = "session"
    FIELDS = KEPT, REMOVABLE = ("id", "1"), ("role", "admin")

    def __init__(self, name, ttl, start, end):
        self.name, self.ttl = name, ttl
        # Threads only append. The creation counts as the first renewal.
        self._writes = [("PEXPIRE", OK, 1, start, end)]

    def wrote(self, command, outcome, reply, start, end):
        if outcome != FAILED:
            self._writes.append((command, outcome, reply, start, end))

    def _times(self, command, certain):
        """The times of the writes that had an effect. Unless `certain`, unknown ones count too."""
        return [(start, end if outcome != UNKNOWN else math.inf)
                for name, outcome, reply, start, end in self._writes if name == command
                and (not certain if outcome == UNKNOWN else reply == 1 or name == "DEL")]

    def audit(self, node, value, start, end):
        """Checks the fields that a node returned between these times, while no client writes."""
        earliest = max(time for time, _ in self._times("PEXPIRE", True)) - CLOCK_TOLERANCE_MS
        latest = max(time for _, time in self._times("PEXPIRE", False)) + CLOCK_TOLERANCE_MS
        allowed = []
        if self._times("DEL", False) or earliest + self.ttl <= end:
            allowed.append(None)
        if not self._times("DEL", True) and start <= latest + self.ttl:
            allowed += [(self.KEPT,)] if self._times("HDEL", False) else []
            allowed += [] if self._times("HDEL", True) else [self.FIELDS]
        if value not in allowed:
            removals = [write for write in self._writes if write[0] != "PEXPIRE"]
            raise Violation(f"{self.name}: {node} holds {value} at {start}, expected one of "
                            f"{allowed}; removals {removals[:4]}, last writes {self._writes[-4:]}")
