"""Fills the templates of api_samples with extreme sizes, counts, depths and repeats."""

import json

from api_samples import KEY_SLOTS, Values

KIB, MIB = 1 << 10, 1 << 20
REQUEST_LIMIT = 3 * MIB // 2
INTEGERS = (0, 1, -1, 2, 1000, -1000, MIB, -MIB, REQUEST_LIMIT - 1, 2**29 - 1, 2**31 - 1, -2**31,
            2**32, 2**53 + 1, 2**62, -2**62, 2**63 - 1, -2**63)
FLOATS = ("0", "-0", "1e308", "-1e308", "5e-324", "1e4932", "1e999999999", "inf", "-inf", "nan",
          "0." + "1" * 5000)
LARGE_STRINGS = 120  # of 100 KB each


def large_data(prefix):
    """Maps each large key to the Redis commands that create it."""
    def fill(command, slot, *batches):
        key = f"{prefix}large/{slot}"
        return {key: [(command, key, *batch) for batch in batches]}

    members = [f"{i:0100}" for i in range(5000)] + ["a" * 30_000, "member"]
    data = (fill("SET", "string", [b"\1" * MIB])
            | fill("HSET", "hash", ["field", "v" * MIB], [x for m in members for x in (m, m)])
            | fill("SADD", "set", members)
            | fill("ZADD", "zset", [x for pair in enumerate(members) for x in pair])
            | fill("RPUSH", "list", ["v" * MIB], members)
            | fill("PFADD", "hll", members)
            | fill("RW.ADD", "rw", members)
            | fill("MV.SET", "mv", ["v" * 500_000], ["w" * 500_000])
            | fill("JSON.SET", "json",
                   ["$", json.dumps({"n": 1, "a": "v" * 500_000} | dict.fromkeys(members[:2000]))]))
    for i in range(LARGE_STRINGS):
        data |= fill("SET", f"strings/{i}", ["v" * 100_000])
    return data


class ExtremeValues(Values):
    """The values of one request.

    Every request uses boundary numbers. A `heavy` one also uses the large keys, and sizes and
    counts up to and beyond the server's limits. Other requests keep sizes 500 times smaller.
    """

    def __init__(self, prefix, rng, heavy, **slots):
        super().__init__(prefix + ("large/" if heavy else "small/"), **slots)
        self.rng, self.heavy = rng, heavy
        self._room = rng.choice([REQUEST_LIMIT] * 5 + [5 * MIB]) if heavy else 4 * KIB
        self._ordinary = False
        self._suffix = b""  # makes the names in a repeated group distinct

    def size(self, limit):
        """Returns a size near `limit`, or one of any smaller order of magnitude."""
        if not self.heavy:
            limit = max(limit // 500, 4)
        return self.rng.choice([limit + self.rng.randint(-1, 1), limit * 9 // 10, limit // 4,
                                int(limit ** self.rng.random()), int(limit ** self.rng.random())])

    def _filler(self, limit):
        return self.rng.choice([b"a", b"a", b"\0", b"\xff", b'"', b"9"]) * self.size(limit)

    def nested_json(self):
        opening, closing = self.rng.choice([("[", "]"), ('{"a":', "}")])
        depth = self.rng.choice([self.size(200_000), self.rng.randint(100, 130)])
        return opening * depth + "1" + closing * depth

    def wide_json(self):
        count = self.size(100_000)
        if self.rng.random() < 0.5:
            return "[" + "{}," * 4 * count + "1]"
        return json.dumps({"k" * self.size(60_000): dict.fromkeys(range(count), 1)})

    def _extreme(self, slot, ordinary):
        choice = self.rng.choice
        if slot in KEY_SLOTS:  # a long key, or one of another type
            return choice([ordinary, self.slots[choice(KEY_SLOTS)],
                           ordinary + self._filler(choice([32 * KIB, 64 * KIB]) - len(ordinary))])
        match slot:
            case "number" | "count" | "start" | "stop" | "cursor" | "revision":
                return choice(INTEGERS)
            case "ttl" | "time" | "time_ms":
                return choice(INTEGERS)
            case "id" | "lease":
                return choice([1, 2**63 - 1, ordinary])
            case "float":
                return choice(FLOATS)
            case "value":
                return self._filler(REQUEST_LIMIT)
            case "field" | "numeric_field" | "member":
                return self._filler(64 * KIB)
            case "pattern" | "key_pattern" | "channel":
                part = choice([b"*a", b"*", b"?", b"a", b"[a-z]", b"[", b"\\"])
                return ordinary + part * self.size(100_000) + b"b"
            case "path":
                return b"$" + choice([b".a", b"[0]", b'["a"]']) * self.size(200_000)
            case "document":
                return choice([self.nested_json, self.wide_json])().encode()
            case "name" | "user" | "role" | "password":
                return choice("a\né") * self.size(choice([256, KIB, MIB]))
            case "keyspace":
                return b"k" * choice([KIB, KIB + 1, 64 * KIB])
        return ordinary

    def value(self, slot):
        value = self.slots[self.rng.choice(KEY_SLOTS) if slot == "key" else slot]
        if self._suffix and slot in ("field", "member", "string", "channel"):
            value += self._suffix
        elif not self._ordinary and self._room > 0 and self.rng.random() < 0.6:
            value = self._extreme(slot, value)
        self._room -= len(value) if isinstance(value, bytes | str) else 8
        return value

    def repeats(self, make):
        if self._ordinary:
            return [make()]
        count = self.size(self.rng.choice([128, 4096, 65_536]))
        before = self._room
        first = make()
        each = before - self._room + 8
        count = max(1, min(count, before // each))
        if self.rng.random() < 0.7:
            self._room = before - count * each
            return [first] * count
        groups, self._ordinary = [first], True
        for i in range(count - 1):
            self._suffix = b"%d" % i
            groups.append(make())
        self._suffix, self._ordinary = b"", False
        return groups
