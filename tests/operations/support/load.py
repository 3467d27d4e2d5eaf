"""Background writers that account for the outcome of every write."""

import contextlib
import itertools
import threading
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor

from cluster import CALL_ERRORS, Refused, wait_until


class Load:
    """Adds unique elements to a set and increments a counter in every placement.

    An acknowledged write must be applied once, a failed write never, and a write with an unknown
    outcome at most once.
    """

    def __init__(self, placements):
        self._placements = placements
        self._numbers = itertools.count()
        self._writes = defaultdict(set)  # (key, outcome): the numbers of the writes

    @contextlib.contextmanager
    def on(self, *nodes):
        """Writes to the nodes until the block ends. They may stop and start meanwhile."""
        before, stop = self._acknowledged(), threading.Event()
        targets = list(itertools.product(nodes, self._placements))
        with ThreadPoolExecutor(len(targets)) as pool:
            writers = [pool.submit(self._write_until, stop, *target) for target in targets]
            try:
                wait_until(lambda: all(a > b for a, b in zip(self._acknowledged(), before)),
                           "an acknowledged write in every placement")
                yield
            finally:
                stop.set()
        for writer in writers:
            writer.result()

    def snapshot(self):
        return {slot: set(numbers) for slot, numbers in self._writes.copy().items()}

    def roll_back_to(self, snapshot):
        """Writes acknowledged after the snapshot may or may not be present from now on."""
        for placement in self._placements:
            for key in self._keys(placement):
                self._writes[key, "unknown"] |= self._writes[key, "ok"] - snapshot[key, "ok"]
                self._writes[key, "ok"] = snapshot[key, "ok"]

    def count(self, outcome):
        return sum(len(numbers) for (_, its), numbers in self._writes.items() if its == outcome)

    def verify(self, cluster):
        for placement in self._placements:
            wait_until(lambda: len({self._checked_state(node, placement)
                                    for node in cluster.running()}) == 1,
                       f"all nodes to hold the same background writes in {placement}")

    @staticmethod
    def _keys(placement):
        return placement.prefix + "load/set", placement.prefix + "load/counter"

    def _acknowledged(self):
        return [len(self._writes[key, "ok"]) for x in self._placements for key in self._keys(x)]

    def _write_until(self, stop, node, placement):
        elements, counter = self._keys(placement)
        while not stop.wait(0.05):
            with contextlib.suppress(*CALL_ERRORS):
                connection = node.connect(timeout=10)
                connection.connect()
                try:
                    while not stop.wait(0.02):
                        number = next(self._numbers)
                        self._write(connection, number, "SADD", elements, number)
                        self._write(connection, number, "INCRBY", counter, 1)
                finally:
                    connection.disconnect()

    def _write(self, connection, number, name, key, argument):
        outcome = "unknown"
        try:
            connection.send_command(name, key, argument)
            reply = connection.read_response()
            if not isinstance(reply, Refused):
                outcome = "ok"
            elif not str(reply).startswith("UNKNOWN"):
                outcome = "failed"
        finally:
            self._writes[key, outcome].add(number)

    def _checked_state(self, node, placement):
        elements, counter = self._keys(placement)
        present = frozenset(map(int, node.redis("SMEMBERS", elements)))
        lost = self._writes[elements, "ok"] - present
        assert not lost, f"{node} lacks {len(lost)} acknowledged elements: {sorted(lost)[:20]}"
        extra = present - self._writes[elements, "ok"] - self._writes[elements, "unknown"]
        assert not extra, f"{node} holds elements whose write failed: {sorted(extra)[:20]}"
        total = int(node.redis("GET", counter) or 0)
        least = len(self._writes[counter, "ok"])
        most = least + len(self._writes[counter, "unknown"])
        assert least <= total <= most, f"{node} counts {total}, expected {least} to {most}"
        return present, total
