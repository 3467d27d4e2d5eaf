"""Random writes, and the states that they allow after a power loss at any position of a disk."""

import contextlib
import itertools
import math
import threading
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace

from cluster import Exited, Refused
from data_types import DATA_TYPES, DataType, command
from model import FAR_DEADLINE_MS

# A value of this type spans several blocks, and fills the WAL segments quickly.
LARGE = DataType("SET KEY " + "#," * 10_000, "GET KEY", str, lambda x: f"{x[-1]}," * 10_000)
STREAM = DataType("XADD KEY #-0 f v", "XRANGE KEY - +", lambda x: [entry for entry, _ in x],
                  lambda rounds: [f"{number}-0" for number in rounds])
SCRIPT = "return redis.call(ARGV[1], KEYS[1], unpack(ARGV, 2))"
BATCH = 8  # pipelined writes, each to another key
BATCHES_PER_GENERATION = 40  # later batches use new keys, so that no overwrite hides an old loss


@dataclass(frozen=True)
class State:
    rounds: tuple = ()  # as in data_types.py
    deadline: int = -2  # the reply to PEXPIRETIME
    sent: int = 0  # the positions of the write that led to this state
    acknowledged: int = 0


class History:
    def __init__(self, position, random):
        self._position, self._random = position, random
        self._types = {}
        self._states = defaultdict(lambda: [State()])
        self._batches = 0
        self._writer = None

    @contextlib.contextmanager
    def writing(self, node, with_scripts=False):
        """Writes to every placement until the block ends. No write may fail.

        `with_scripts` sends a quarter of the writes as scripts, and adds streams in CP mode.
        """
        stop = threading.Event()
        with ThreadPoolExecutor(1) as pool:
            self._writer = pool.submit(self._write_until, stop, node, with_scripts)
            try:
                yield
            finally:
                stop.set()
                self._writer.result()

    def batches(self):
        """Counts the acknowledged batches, while the writer runs."""
        if self._writer.done():
            raise Exited("the writer has failed")
        return self._batches

    def acknowledged(self, position):
        return sum(x.acknowledged <= position for key in self._states.values() for x in key[1:])

    def differences(self, node, position):
        """Each key must reflect its last acknowledged write, or a later one that had been sent."""
        deadlines = node.pipeline(("PEXPIRETIME", key) for key in self._types)
        values = node.pipeline(command(kind.read, key) for key, kind in self._types.items())
        found = []
        for (key, kind), deadline, value in zip(self._types.items(), deadlines, values):
            sent = [x for x in self._states[key] if x.sent <= position]
            last = max(index for index, x in enumerate(sent) if x.acknowledged <= position)
            allowed = [(x.deadline, kind.expected(x.rounds) if x.rounds else None)
                       for x in sent[last:]]
            actual = deadline, None if deadline == -2 else kind.decode(value)
            if actual not in allowed:
                found.append(f"{key} holds {actual!r:.100}, expected one of {allowed!r:.200}")
        return found

    def _write_until(self, stop, node, with_scripts):
        kinds = DATA_TYPES | {"large1": LARGE, "large2": LARGE}
        slots = list(itertools.product(node.cluster.placements, kinds))
        if with_scripts:
            kinds["stream"] = STREAM
            slots += [(each, "stream") for each in node.cluster.placements if each.mode == "cp"]
        connection, unknown = node.connect(), 0
        while not stop.is_set():
            generation = self._batches // BATCHES_PER_GENERATION + unknown
            keys = {f"{placement.prefix}load/{name}/{generation}": kinds[name]
                    for placement, name in self._random.sample(slots, BATCH)}
            self._types |= keys
            commands, states = zip(*(self._next_write(key) for key in keys))
            if with_scripts:
                commands = [["EVAL", SCRIPT, 1, key, name, *rest] if self._random.random() < 0.25
                            else [name, key, *rest] for name, key, *rest in commands]
            sent = self._position()
            connection.send_packed_command(connection.pack_commands(commands))
            for key, state in zip(keys, states):
                reply, position = connection.read_response(), self._position()
                if isinstance(reply, Refused):
                    if not str(reply).startswith("UNKNOWN"):
                        raise reply
                    position = math.inf  # a slow guest has timed out, so later writes use new keys
                    unknown += 1
                self._states[key].append(replace(state, sent=sent, acknowledged=position))
            self._batches += 1
        connection.disconnect()

    def _next_write(self, key):
        """Returns a command and the state after it."""
        kind, state, number = self._types[key], self._states[key][-1], len(self._states[key])
        deadline = state.deadline if state.rounds and not kind.update.startswith("SET ") else -1
        choices = 4 * [(command(kind.update, key, number),
                        State((*state.rounds, number), deadline))]
        if state.rounds:
            choices.append((["DEL", key], State()))
            deadline = FAR_DEADLINE_MS + 1000 * number
            choices.append((["PEXPIREAT", key, deadline], State(state.rounds, deadline)))
        if state.deadline > 0:
            choices.append((["PERSIST", key], State(state.rounds, -1)))
        if len(state.rounds) > 1 and kind.undo:
            choices.append((command(kind.undo, key, state.rounds[0]),
                            State(state.rounds[1:], state.deadline)))
        return self._random.choice(choices)
