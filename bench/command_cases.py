"""The cases of bench/command_costs.py: each data command of the server's table, at each size.

A form names its key by type, such as <hash>, and the case creates that key first. <hash2> is a
second key with the same contents, and <absent> is a key that does not exist. Each request on a
collection gets another element: <old> exists, <new> does not, and <n> is the position of <old>,
counted from 1. Braces repeat their contents with 8 keys or elements.
"""

import hashlib
import json
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from servers import Client

TTL_SECONDS = 2
REPEATS = 8
SCRIPTS = {
    "limiter": "redis.call('incr',KEYS[1]);return(redis.call('expire',KEYS[1],86400))",
    "reader": "return(redis.call('get',KEYS[1]))",
}

# Commands on one value, or on a few elements.
POINT = """
get|getdel|strlen|del|unlink|exists|touch|type <string>
get|ttl|pttl|expiretime|pexpiretime|persist|del <volatile>
set|getset|append <string> <value>
set|setnx <absent> <value>
set <absent> <value> EX <ttl>
set <volatile> <value> EX 86400
setex <absent> <ttl> <value>
psetex <absent> <ttl>000 <value>
getex <volatile> EX 90000
expire <volatile> 90000
expire <string> <ttl>
pexpire <string> <ttl>000
expireat <string> 4000000000
pexpireat <string> 4000000000000
getrange|substr <string> 2 9
setrange <string> 2 patch
setbit <string> 9 1
getbit <string> 9
bitcount <string>
bitpos <string> 1
bitop NOT <absent> <string>
bitfield <string> INCRBY u8 8 1
bitfield_ro <string> GET u8 8
rename|renamenx <string> <absent>
copy <string> <absent> REPLACE
memory USAGE <string>
incr|decr <counter>
incrby|decrby <counter> 5
incrbyfloat <counter> 1.5
hset|hmset <hash> <old> <value>
hset|hsetnx <hash> <new> <value>
hget|hexists|hstrlen|hdel <hash> <old>
hlen|hrandfield <hash>
hincrby <totals> <old> 5
hincrbyfloat <totals> <old> 1.5
lpush|rpush|lpushx|rpushx <list> <value>
lpop|rpop|llen <list>
blpop|brpop <list> 1
lindex <list> -<n>
lset <list> -<n> <value>
ltrim <list> 1 -1
lmove <list> <list2> LEFT RIGHT
blmove <list> <list2> LEFT RIGHT 1
rpoplpush <list> <list2>
brpoplpush <list> <list2> 1
lmpop 1 <list> LEFT
blmpop 1 1 <list> LEFT
sadd <set> <new>
srem|sismember <set> <old>
scard|spop|srandmember <set>
smove <set> <absent> <old>
zadd <zset> <n>.5 <new>
zadd|zincrby <zset> 7.5 <old>
zrem|zscore|zrank|zrevrank <zset> <old>
zcard|zpopmin|zpopmax|zrandmember <zset>
bzpopmin|bzpopmax <zset> 1
zmpop 1 <zset> MIN
bzmpop 1 1 <zset> MIN
zrange|zrevrange <zset> 0 9 WITHSCORES
zrangebyscore <zset> <n> +inf LIMIT 0 10
zrevrangebyscore <zset> <n> -inf LIMIT 0 10
zcount <zset> -inf <n>
zremrangebyrank <zset> 0 0
zremrangebyscore <zset> <n> <n>
zrangebylex <words> [<old> + LIMIT 0 10
zrevrangebylex <words> [<old> - LIMIT 0 10
zlexcount <words> - [<old>
zremrangebylex <words> [<old> [<old>
pfadd <hll> <new>
json.set|json.merge <json> $.<old> 7
json.get|json.mget|json.del|json.forget|json.clear|json.type <json> $.<old>
json.numincrby <json> $.<old> 5
mv.get <mv>
mv.set <mv> <value>
flag.enable <absent>
flag.disable|flag.get <flag>
max.set <max> 200
max.get <max>
min.set <min> 50
min.get <min>
rw.add <rw> <new>
rw.rem|rw.has <rw> <old>
bounded.add|bounded.take <bounded> 1
bounded.get <bounded>
xadd <stream> * field <value>
xadd <stream> MAXLEN ~ <elements> * field <value>
xlen <stream>
xrange <stream> <n> + COUNT 10
xrevrange <stream> <n> - COUNT 10
xread COUNT 10 STREAMS <stream> 0
xdel <stream> <n>-1
xsetid <stream> 1000000-1
xgroup CREATE <stream> <new> 0
xreadgroup GROUP group worker COUNT 1 STREAMS <stream> >
xinfo STREAM <stream>
xack <pending> group <n>-1
xpending <pending> group - + 10
xclaim <pending> group other 0 <n>-1
xautoclaim <pending> group other 0 <n> COUNT 1
eval <limiter> 1 <counter>
evalsha <limiter_sha> 1 <counter>
eval_ro <reader> 1 <string>
evalsha_ro <reader_sha> 1 <string>
"""

# Commands on many keys or elements. They get fewer requests.
BULK = """
mget {<string>}
mset {<string> <value>}
msetnx {<absent> <value>}
hset <absent> {<new> <value>}
hmget <hash> {<old>}
smismember <set> {<old>}
zmscore <zset> {<old>}
hgetall|hkeys|hvals <hash>
hscan <hash> 0 COUNT 100
lrange <list> 0 99
lpos <names> <old>
lrem <names> 1 <old>
linsert <names> BEFORE <old> <new>
smembers <set>
sscan <set> 0 COUNT 100
sinter|sunion <set> <set2>
sdiff <set> <absent>
sintercard 2 <set> <set2>
sinterstore|sunionstore <absent> <set> <set2>
sdiffstore <absent> <set> <absent2>
zrange <zset> 0 -1
zscan <zset> 0 COUNT 100
zunion|zinter|zintercard 2 <zset> <zset2>
zdiff 2 <zset> <absent>
zunionstore|zinterstore <absent> 2 <zset> <zset2>
zdiffstore <absent> 2 <zset> <absent2>
copy <hash> <absent> REPLACE
pfcount <hll>
pfmerge <absent> <hll> <hll2>
json.get|json.objkeys|json.objlen <json> $
rw.members|rw.card <rw>
"""

# Commands that use up a collection, so that each request needs its own.
CONSUMING = """
del|unlink <hash>
del <list>
del <set>
del <zset>
del <stream>
expire <hash> <ttl>
rename <hash> <absent>
xtrim <stream> MAXLEN 10
rw.clear <rw>
"""

# Commands on all keys. They run once, on a server that has only 256 strings.
GLOBAL = """
keys *
scan 0 COUNT 100
flushdb|flushall SYNC
"""

VALUES = {
    "string": "set <key> <value>",
    "volatile": "set <key> <value> EX 86400",
    "counter": "incrby <key> 100",
    "mv": "mv.set <key> <value>",
    "flag": "flag.enable <key>",
    "max": "max.set <key> 100",
    "min": "min.set <key> 100",
    "bounded": "bounded.add <key> 100",
}
# Here braces repeat for every element, and a semicolon separates commands.
_STREAM = "{xadd <key> <n>-1 field <value>;} xgroup CREATE <key> group 0"
COLLECTIONS = {
    "hash": "hset <key> {<old> <value>}",
    "totals": "hset <key> {<old> <n>}",
    "list": "rpush <key> {<value>}",
    "names": "rpush <key> {<old>}",
    "set": "sadd <key> {<old>}",
    "zset": "zadd <key> {<n> <old>}",
    "words": "zadd <key> {0 <old>}",
    "hll": "pfadd <key> {<old>}",
    "json": "json.set <key> $ <document>",
    "rw": "rw.add <key> {<old>}",
    "stream": _STREAM,
    "pending": _STREAM + "; xreadgroup GROUP group worker STREAMS <key> >",
}
FIXTURES = VALUES | COLLECTIONS
SLOT, GROUP = re.compile(r"<(\w+)>"), re.compile(r"\{(.*?)\}")


@dataclass(frozen=True)
class Size:
    name: str
    value_bytes: int
    elements: int  # a power of two
    collections: int
    bulk_requests: int
    point_requests: int = 256


SIZES = SMALL, WIDE, LONG = (Size("small", 16, 32, 16, 32), Size("wide", 1024, 32, 16, 32),
                             Size("long", 16, 1024, 1, 2))


def element(n: int) -> dict[str, object]:
    return {"n": n, "old": f"element_{n:06}_a", "new": f"element_{n:06}_b"}


def fill(template: str, slots: dict[str, object]) -> str:
    return SLOT.sub(lambda slot: str(slots.get(slot[1], slot[0])), template)


@dataclass(frozen=True)
class Case:
    form: str
    table: str  # POINT, BULK, CONSUMING or GLOBAL
    size: Size
    writes: bool

    @property
    def command(self) -> str:
        return self.form.split()[0]

    @property
    def count(self) -> int:
        if self.table == GLOBAL:
            return 1
        return self.size.point_requests if self.table == POINT else self.size.bulk_requests

    def types(self) -> list[str]:
        slots = (slot.removesuffix("2") for slot in SLOT.findall(self.form))
        return [slot for slot in slots if slot in FIXTURES]

    def differs_from_small(self) -> bool:
        if self.size == LONG:
            return any(kind in COLLECTIONS for kind in self.types())
        return any("<value>" in text for text in (self.form, *map(FIXTURES.__getitem__,
                                                                  self.types())))

    def key(self, slot: str, number: int) -> str:
        """Reads share their keys, and each write has its own."""
        owner = self.size.name + (self.form if self.writes else "")
        if slot.removesuffix("2") in COLLECTIONS and self.table != CONSUMING:
            number %= self.size.collections
        return f"{hashlib.sha1(owner.encode()).hexdigest()[:6]}:{slot}:{number:04}"

    def request(self, number: int) -> str:
        def slots(key: int, turn: int) -> dict[str, object]:
            keys = {slot: self.key(slot, key) for slot in SLOT.findall(self.form)
                    if slot.removesuffix("2") in (*FIXTURES, "absent")}
            return element(1 + (turn + 1) * 397 % self.size.elements) | keys

        repeats = range(number * REPEATS, (number + 1) * REPEATS)
        form = GROUP.sub(lambda group: " ".join(fill(group[1], slots(i, i)) for i in repeats),
                         self.form)
        digests = {f"{name}_sha": hashlib.sha1(text.encode()).hexdigest()
                   for name, text in SCRIPTS.items()}
        return fill(form, {**slots(number, number // self.size.collections), **SCRIPTS, **digests,
                           "ttl": TTL_SECONDS, "elements": self.size.elements,
                           "value": f"v{number}".ljust(self.size.value_bytes, "y")})

    def requests(self) -> list[str]:
        return [self.request(number) for number in range(self.count)]

    def warm_up(self) -> list[str]:
        """One further request, which builds any index that the command needs."""
        return [] if self.table == GLOBAL else [self.request(self.count)]

    def setup(self, existing: set[str]) -> Iterator[str]:
        """The commands that create the keys which are not in `existing`. Adds them to it."""
        text = " ".join(self.requests() + self.warm_up())
        if self.table == GLOBAL:
            text = " ".join(self.key("string", i) for i in range(self.size.point_requests))
        if "_sha>" in self.form:
            yield from (f"script LOAD {script}" for script in SCRIPTS.values())
        elements = [element(n + 1) for n in range(self.size.elements)]
        slots: dict[str, object] = {
            "value": "x" * self.size.value_bytes,
            "document": json.dumps({x["old"]: x["n"] for x in elements}, separators=(",", ":"))}
        templates: dict[str, str] = {}
        for key, kind in re.findall(r"\b(\w{6}:([a-z]+)2?:\d+)", text):
            if kind == "absent" or key in existing:
                continue
            if kind not in templates:
                templates[kind] = fill(GROUP.sub(
                    lambda group: " ".join(fill(group[1], x) for x in elements), FIXTURES[kind]),
                    slots)
            existing.add(key)
            yield from templates[kind].replace("<key>", key).split(";")


def data_commands(client: Client) -> dict[str, bool]:
    """Maps each data command in Capstan's command table to whether it writes."""
    table: Any = client.call("COMMAND")
    return {name.decode(): "write" in flags for name, _, flags, *_ in table
            if flags or name.endswith(b"scan")}  # a cursor belongs to the connection layer


def cases_of(commands: dict[str, bool], sizes: Sequence[Size] = SIZES) -> list[Case]:
    """Raises ValueError if a command has no form."""
    forms = [(name, f"{name} {arguments}", table) for table in (GLOBAL, POINT, BULK, CONSUMING)
             for names, arguments in (line.split(" ", 1) for line in table.strip().splitlines())
             for name in names.split("|")]
    if missing := commands.keys() - {name for name, _, _ in forms}:
        raise ValueError(f"bench/command_cases.py has no form for {', '.join(sorted(missing))}")
    cases = [Case(form, table, size, commands[name])
             for name, form, table in forms if name in commands for size in sizes]
    return [case for case in cases if case.size.name == SMALL.name or case.differs_from_small()]
