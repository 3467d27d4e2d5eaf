"""Every data type: how a numbered round of writes updates a key, and what the key then holds.

The updates commute, or the later one wins. One expected value therefore serves both modes, also
when a round is written to a replica that has missed earlier rounds.
"""

import json
from collections.abc import Callable
from dataclasses import dataclass


@dataclass(frozen=True)
class DataType:
    update: str  # a command with the placeholders KEY and # (the round)
    read: str
    decode: Callable  # normalises the reply to `read`
    expected: Callable  # takes the ascending rounds that updated the key
    undo: str = ""  # takes back the update of one round
    since: int = 1  # the cluster version that the type requires


def command(template, key, number=0):
    return template.replace("#", str(number)).replace("KEY", key).split(" ")


def _pairs(reply):
    return {name: int(value) for name, value in zip(reply[::2], reply[1::2])}


def _fields(rounds):
    return {f"e{number}": number for number in rounds}


def _elements(rounds):
    return sorted(_fields(rounds))


DATA_TYPES = {
    "string": DataType("SET KEY v\0\r\n#", "GET KEY", str, lambda rounds: f"v\0\r\n{rounds[-1]}"),
    "counter": DataType("INCRBY KEY #", "GET KEY", int, sum, "DECRBY KEY #"),
    "hash": DataType("HSET KEY e# #", "HGETALL KEY", _pairs, _fields, "HDEL KEY e#"),
    "hash_counter": DataType("HINCRBY KEY n #", "HGET KEY n", int, sum, "HINCRBY KEY n -#"),
    "set": DataType("SADD KEY e#", "SMEMBERS KEY", sorted, _elements, "SREM KEY e#"),
    "zset": DataType("ZADD KEY # e#", "ZRANGE KEY 0 -1 WITHSCORES", _pairs, _fields, "ZREM KEY e#"),
    "json": DataType('JSON.MERGE KEY $ {"a":{"e#":#}}', "JSON.GET KEY", json.loads,
                     lambda rounds: {"a": _fields(rounds)}, "JSON.DEL KEY $.a.e#"),
    "hyperloglog": DataType("PFADD KEY e#", "PFCOUNT KEY", int, len),  # exact for a few elements
    "multi_value": DataType("MV.SET KEY e#", "MV.GET KEY", lambda x: sorted(x[1:]), _elements),
    "flag": DataType("FLAG.ENABLE KEY", "FLAG.GET KEY", int, lambda _: 1),
    "max": DataType("MAX.SET KEY #", "MAX.GET KEY", int, max),
    "min": DataType("MIN.SET KEY #", "MIN.GET KEY", int, min),
    "remove_wins_set": DataType("RW.ADD KEY e#", "RW.MEMBERS KEY", sorted, _elements,
                                "RW.REM KEY e#"),
    "bounded": DataType("BOUNDED.ADD KEY #", "BOUNDED.GET KEY", lambda x: int(x[0]), sum),
    # Concurrent pushes have no fixed order. lists_test.py checks the order of the others.
    "list": DataType("RPUSH KEY e#", "LRANGE KEY 0 -1", sorted, _elements, "LREM KEY 0 e#",
                     since=2),
    "float_counter": DataType("INCRBYFLOAT KEY #.25", "GET KEY", float,
                              lambda rounds: sum(rounds) + len(rounds) / 4,
                              "INCRBYFLOAT KEY -#.25", since=2),
}


def types_of(cluster_version):
    return [name for name, kind in DATA_TYPES.items() if kind.since <= cluster_version]
