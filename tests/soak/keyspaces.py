"""Describes the keyspaces of a soak test, and what their clients may do and expect."""

from typing import NamedTuple

TYPES = "string", "counter", "queue", "board", "session"
CACHE_QUOTA = 128 << 10


class Keyspace(NamedTuple):
    name: str
    mode: str | None  # None if the test switches it
    level: str | None = None
    local_conditions: bool = False
    evicts: bool = False

    @property
    def prefix(self):
        return f"soak/{self.name}/"

    @property
    def is_linearizable(self):
        return self.mode == "cp" and not self.level

    @property
    def is_always_available(self):
        return self.mode == "ap" and not self.level and not self.evicts

    @property
    def roams(self):
        """Whether a client sees its own writes on every node."""
        return self.mode == "cp" or self.level is not None

    @property
    def has_conditions(self):
        """Whether it accepts `SET NX` and scripts that write."""
        return self.mode == "cp" or self.local_conditions

    @property
    def kinds(self):
        if self.evicts:
            return ["cached"] * 8
        return [*TYPES, *(["object", "stream"] if self.is_linearizable else [])]

    def commands(self, default_mode):
        """The commands that create it."""
        level = f"--consistency={self.level}" if self.level else ""
        yield f"keyspace create {self.prefix} --mode={self.mode or default_mode} {level}"
        if self.local_conditions:
            yield f"keyspace set {self.prefix} --conditions=local"
        if self.evicts:
            yield f"keyspace set {self.prefix} --quota={CACHE_QUOTA} --eviction=allkeys-lru"


SWITCHED = Keyspace("switched", None)


def default(mode):
    return Keyspace("model", mode)


def others(mode):
    return [Keyspace("other", "cp" if mode == "ap" else "ap"), SWITCHED,
            Keyspace("quorum", "ap", "quorum"), Keyspace("session", mode, "session"),
            Keyspace("conditions", "ap", local_conditions=True),
            Keyspace("cache", mode, evicts=True)]
