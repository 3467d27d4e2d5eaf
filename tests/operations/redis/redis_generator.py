"""Generates random Redis commands on a few keys.

A form is a weight, the names of its commands and their arguments:

    <slot>    a random value of that kind      a|b      one of the alternatives
    [ ... ]   present half of the time         { ... }  repeated one to three times
    #         the number of repeats of the group that follows
"""

import itertools
import re

_FORMS = """
8 get|strlen <string>
3 getdel <string>
8 set <string> <value>
8 set <string> <value> [NX|XX] [GET] [<expiry>|KEEPTTL]
2 set <key> <value> [NX|XX] [GET] [<expiry>|KEEPTTL]
1 set <string> <value> {NX|XX|GET|KEEPTTL|<expiry>}
4 setnx|getset|append <string> <value>
2 setex <string> <seconds> <value>
2 psetex <string> <milliseconds> <value>
4 getex <string> [<expiry>|PERSIST]
3 getrange|substr <string> <index> <index>
3 setrange <string> <count> <value>
4 setbit <string> <bit_offset> <bit>
2 getbit <string> <bit_offset>
3 bitcount <string> [<index> <index> [BYTE|BIT]]
4 bitpos <string> <bit> [<index> [<index> [BYTE|BIT]]]
3 bitop AND|OR|XOR|NOT <string> {<string>}
6 bitfield <string> {[OVERFLOW WRAP|SAT|FAIL] SET|INCRBY <field> <field_offset> <integer>}
2 bitfield|bitfield_ro <string> [{GET <field> <field_offset>}]
4 mget {<string>|<key>}
2 mset|msetnx {<string> <value>}
3 incr|decr <counter>
3 incrby|decrby <counter> <integer>
6 incrbyfloat <counter> <float>
3 set <counter> <integer>|<float>
5 del|unlink {<key>}
3 exists|touch {<key>}
3 type|ttl|pttl|expiretime|pexpiretime|persist <key>
4 expire <key> <seconds> [<condition>]
4 pexpire <key> <milliseconds> [<condition>]
3 expireat <key> <time> [<condition>]
3 pexpireat <key> <time_ms> [<condition>]
2 rename|renamenx <key> <key>
2 rename <set> <set>
4 copy <key> <key> [REPLACE]
2 keys <pattern>
2 scan 0 [MATCH <pattern>] COUNT 10000 [TYPE string|STRING|hash|set|zset|list|stream]
2 memory USAGE <key> [SAMPLES 0|1|5]
9 hset|hmset <hash> {<member> <value>}
4 hsetnx <hash> <member> <value>
3 hget|hexists|hstrlen <hash> <member>
5 hmget|hdel <hash> {<member>}
2 hgetall|hkeys|hvals|hlen <hash>
3 hrandfield <hash> [<index> [WITHVALUES]]
5 hincrby <hash> <member> <integer>
5 hincrbyfloat <hash> <member> <float>
2 hscan <hash> 0 [MATCH <pattern>] COUNT 10000
20 sadd <set> {<member>}
5 srem|smismember <set> {<member>}
3 sismember <set> <member>
3 smembers|scard <set>
3 spop <set> [<count>]
3 srandmember <set> [<index>]
3 sinter|sunion|sdiff {<set>}
2 sinterstore|sunionstore|sdiffstore <set> {<set>}
3 sintercard # {<set>} [LIMIT <count>]
4 smove <set> <set> <member>
2 sscan <set> 0 [MATCH <pattern>] COUNT 10000
20 zadd <zset> {<float> <member>}
8 zadd <zset> [NX|XX] [GT|LT] [CH] {<float> <member>}
4 zadd <zset> [NX|XX|GT|LT] INCR <float> <member>
5 zincrby <zset> <float> <member>
4 zrem|zmscore <zset> {<member>}
3 zscore|zrank|zrevrank <zset> <member>
3 zcard <zset>
3 zpopmin|zpopmax <zset> [<count>]
3 zrandmember <zset> [<index> [WITHSCORES]]
4 zrange <zset> <index> <index> [REV] [WITHSCORES]
3 zrevrange <zset> <index> <index> [WITHSCORES]
4 zrange <zset> <bound> <bound> BYSCORE [REV] [LIMIT <index> <index>] [WITHSCORES]
3 zrangebyscore|zrevrangebyscore <zset> <bound> <bound> [WITHSCORES] [LIMIT <index> <index>]
2 zremrangebyrank <zset> <index> <index>
3 zcount|zremrangebyscore <zset> <bound> <bound>
2 zunion|zinter # {<zset>|<set>} [AGGREGATE SUM|MIN|MAX] [WITHSCORES]
2 zunion|zinter 2 <zset> <zset>|<set> WEIGHTS <float> <float> [AGGREGATE MIN|MAX] WITHSCORES
3 zdiff # {<zset>|<set>} [WITHSCORES]
1 zunionstore|zinterstore <zset> # {<zset>|<set>} [AGGREGATE SUM|MIN|MAX]
1 zunionstore|zinterstore <zset> 2 <zset> <zset> WEIGHTS <float> <float>
2 zdiffstore <zset> # {<zset>|<set>}
3 zintercard # {<zset>|<set>} [LIMIT <count>]
2 zscan <zset> 0 [MATCH <pattern>] COUNT 10000
6 zadd <lex> {0 <member>}
1 del <lex>
0.3 sadd <lex> <member>
2 zlexcount|zremrangebylex <lex> <lex_bound> <lex_bound>
3 zrangebylex|zrevrangebylex <lex> <lex_bound> <lex_bound> [LIMIT <index> <index>]
3 zrange <lex> <lex_bound> <lex_bound> BYLEX [REV] [LIMIT <index> <index>]
6 pfadd <hll> [{<member>|<integer>}]
3 pfcount {<hll>}
2 pfmerge <hll> [{<hll>}]
12 lpush|rpush <list> {<member>}
2 lpushx|rpushx <list> {<member>}
3 lpop|rpop <list> [<count>]
3 llen <list>
5 lrange <list> <index> <index>
2 ltrim <list> <index> <index>
3 lindex <list> <index>
3 lset|lrem <list> <index> <member>
5 linsert <list> BEFORE|AFTER <member> <member>
4 lpos <list> <member> [RANK <index>] [COUNT <count>] [MAXLEN <count>]
3 lmove <list> <list> LEFT|RIGHT LEFT|RIGHT
2 rpoplpush <list> <list>
2 lmpop # {<list>} LEFT|RIGHT [COUNT <count>]
0.5 blpop|brpop {<list>} 0.001
0.5 blmove <list> <list> LEFT|RIGHT LEFT|RIGHT 0.001
0.5 brpoplpush <list> <list> 0.001
0.5 blmpop 0.001 # {<list>} LEFT|RIGHT [COUNT <count>]
2 zmpop # {<zset>} MIN|MAX [COUNT <count>]
0.5 bzpopmin|bzpopmax {<zset>} 0.001
0.5 bzmpop 0.001 # {<zset>} MIN|MAX [COUNT <count>]
0.5 flushdb|flushall [SYNC|ASYNC]
1 ping [<value>]
1 echo <value>
2 select <database>
1 copy <key> <key> DB <database> [REPLACE]
0.5 time|info|unwatch
0.5 client SETNAME first|second
0.5 client GETNAME|ID
0.5 command COUNT
0.5 config GET maxmemory
0.5 slowlog LEN|GET|RESET
0.5 latency LATEST|RESET
0.5 wait 0 1
0.5 auth <value>
0.5 publish|spublish channel <value>
0.5 pubsub NUMSUB|SHARDNUMSUB channel
0.5 role
0.5 sentinel MASTER unknown
"""

# Each type has its own keys, which its commands use most of the time.
HOMES = {"string": [b"s1", b"s2"], "counter": [b"c"], "hash": [b"h", b"h\0"], "hll": [b"p1", b"p2"],
         "set": [b"a1", b"a2"], "zset": [b"z1", b"z2"], "list": [b"l1", b"l2"]}
KEYS = [key for keys in HOMES.values() for key in keys]
DATABASES = [b"0", b"1", b"10"]
# Deadlines from here on were given as absolute times, so both servers must report them exactly.
ABSOLUTE_SECONDS = 4_102_444_800

_MEMBERS = [b"a", b"b", b"c", b"ab", b"", b"\0", b"\xff\xff", b"1", b"10", b"m7", b"m599"]
_CHOICES = {
    "key": KEYS,
    # Redis defines lexicographic ranges only if all scores are equal.
    "lex": [b"lex"],
    "database": DATABASES,
    "member": _MEMBERS,
    "value": [b"", b"x", b"hello world", b"7", b"-3", b"1.5", b" 1", b"007", b"\0\r\n", b"v" * 300],
    "index": b"0 0 0 1 1 2 3 5 -1 -1 -1 -2 -3 -9 100 -100 550 -550".split(),
    "count": b"0 1 1 1 2 2 3 5 -1 550".split(),
    "bit": b"0 0 0 1 1 1 1 2".split(),
    "bit_offset": b"0 1 6 7 8 9 15 63 64 100 2399 2400 -1".split(),
    "field": b"u1 i1 u4 i5 u8 i8 u16 i16 u31 i32 u63 i63 i64 u64 i0".split(),
    "field_offset": b"0 0 0 1 3 7 8 13 100 #0 #1 #5 -1".split(),
    "integer": b"0 1 1 2 -1 -7 100 4611686018427387904 9223372036854775807 "
               b"-9223372036854775808".split(),
    "float": b"0 0 1 1 1 2 2 3 -1 -2 5.0 0.5 -1.5 0.1 1e3 -0 1e-20 -1e-20 1e18 inf -inf".split(),
    "bound": b"-inf -inf +inf +inf 0 1 (1 2 (2 -1.5 (0 100 (inf".split(),
    "lex_bound": [b"-", b"+"] * 4 + [x + member for x in (b"[", b"(") for member in _MEMBERS],
    "pattern": [b"*", b"*", b"a*", b"?1", b"[a-h]*", b"[^a]*", b"m5?", b"h\0", b"\\a", b"*1*"],
}
_INVALID = [b"junk", b"", b"+1x", b"nan", b"007"]
_LARGE_SIZES = (600, 4500)  # above the limits for an inline removal and for one chunk


class Generator:
    """Generates the commands in `names` that have a form."""

    def __init__(self, rng, names):
        self._rng = rng
        self._ttls = itertools.count(rng.randrange(1000))
        self._forms, weights = [], []
        for line in _FORMS.strip().splitlines():
            weight, commands, *tokens = re.findall(r"[][{}]|[^][{}\s]+", line)
            for name in commands.split("|"):
                if name in names:
                    self._forms.append((name.encode(), self._sequence(iter(tokens))))
                    weights.append(float(weight))
        self._weights = list(itertools.accumulate(weights))
        self.names = {name.decode() for name, _ in self._forms}
        fills = [fill for fill in [(b"hset", "hash"), (b"sadd", "set"), (b"zadd", "zset"),
                                   (b"rpush", "list"), (b"pfadd", "hll")]
                 if fill[0].decode() in names]
        self._large = itertools.cycle(itertools.product(_LARGE_SIZES, fills))

    def command(self):
        """Returns a list of bytes. About one command in 30 is malformed."""
        rng = self._rng
        name, make = rng.choices(self._forms, cum_weights=self._weights)[0]
        words = [name, *make()]
        if rng.random() < 0.03 and len(words) > 1 and words[:2] != [b"zadd", b"lex"]:
            position = rng.randrange(1, len(words))
            if words[1] == b"lex":  # another key can have unequal scores
                position = max(position, 2)
            words[position:position + rng.randrange(2)] = [rng.choice(_INVALID)]
        elif rng.random() < 0.005 and len(words) > 2:
            words.pop()
        return words

    def large_collection(self):
        """Returns commands that replace a key by a large collection, of each type in turn."""
        size, (name, kind) = next(self._large)
        key = self._rng.choice(HOMES[kind])
        words = [name, key]
        for i in range(size):
            member = b"m%d" % i
            words += {"hash": [member, b"%d" % i], "zset": [b"%d" % (i % 97), member]}.get(
                kind, [member])
        return [[b"del", key], words]

    def short_ttl(self, milliseconds):
        """Returns a command after which a random key expires soon."""
        key, ttl = self._rng.choice(KEYS), b"%d" % milliseconds
        return self._rng.choice([[b"pexpire", key, ttl]] * 5 + [
            [b"psetex", key, ttl, b"1"], [b"set", key, b"1", b"PX", ttl],
            [b"getex", key, b"PX", ttl]])

    def _sequence(self, tokens):
        """Compiles the tokens up to the closing bracket into a function that returns words."""
        rng, parts = self._rng, []
        for token in tokens:
            if token in ("]", "}"):
                break
            if token == "[":
                parts.append(lambda x=self._sequence(tokens): x() if rng.random() < 0.5 else [])
            elif token in ("{", "#"):
                if token == "#":
                    next(tokens)
                parts.append(self._repeated(self._sequence(tokens), counted=token == "#"))
            else:
                choices = [self._slot(choice) for choice in token.split("|")]
                parts.append(choices[0] if len(choices) == 1 else lambda x=choices: rng.choice(x)())
        return lambda: [word for part in parts for word in part()]

    def _repeated(self, make, counted):
        def repeat():
            count = self._rng.randint(1, 3)
            return [b"%d" % count] * counted + [word for _ in range(count) for word in make()]
        return repeat

    def _slot(self, token):
        rng, name = self._rng, token[1:-1]
        if not token.startswith("<"):
            return lambda: [token.encode()]
        if name in HOMES:
            return lambda: [rng.choice(HOMES[name] if rng.random() < 0.9 else KEYS)]
        if name in _CHOICES:
            return lambda: [rng.choice(_CHOICES[name])]
        if name == "condition":
            return lambda: rng.choices([b"NX", b"XX", b"GT", b"LT"], k=rng.choice([1, 1, 1, 2]))
        times = {b"EX": lambda: [b"%d" % self._ttl()],
                 b"PX": lambda: [b"%d" % (self._ttl() * 1000)],
                 b"EXAT": lambda: [b"%d" % self._deadline()],
                 b"PXAT": lambda: [b"%d" % (self._deadline() * 1000 + rng.choice([0, 499, 500]))]}
        if name == "expiry":
            return lambda: [option := rng.choice(list(times)), *times[option]()]
        return times[{"seconds": b"EX", "milliseconds": b"PX", "time": b"EXAT",
                      "time_ms": b"PXAT"}[name]]

    def _ttl(self):
        """Seconds. Recent TTLs are hours apart, so their order does not depend on the clocks."""
        if self._rng.random() < 0.1:
            return self._rng.choice([0, -1])
        return 10_000 * (1 + next(self._ttls) * 61_803 % 100_003)

    def _deadline(self):
        return 1 if self._rng.random() < 0.1 else ABSOLUTE_SECONDS + self._rng.randrange(4)
