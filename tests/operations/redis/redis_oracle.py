"""Decides whether a reply of Capstan agrees with Redis.

Capstan runs a command first. `expect` then returns the commands that bring Redis to the same state,
and a check of their replies. Redis thus skips a refused command, and removes the members that
Capstan has popped at random.
"""

import re

from redis_generator import ABSOLUTE_SECONDS

CLOCK_TOLERANCE_SECONDS = 300  # between the two executions of a command; TTLs are hours apart
_SCRATCH = b"scratch"
_REFUSAL = re.compile(rb"ERR (refused: |\S+ is not allowed in a transaction|a key is required"
                      rb"|.* supports only )")


def is_error(reply):
    return reply[0] == b"-"


def is_refusal(reply):
    return is_error(reply) and bool(_REFUSAL.match(reply[1]))


def _leaves(reply):
    if isinstance(reply[1], list):
        return [leaf for item in reply[1] for leaf in _leaves(item)]
    return [] if reply[1] is None else [reply[1]]


def _shape(reply):
    kind, value = reply
    return kind, [_shape(item) for item in value] if isinstance(value, list) else value is None


def _groups(items, size):
    return sorted(zip(*[iter(items)] * size))


def _equal(ours, theirs):
    """The texts of errors may differ, and an invalid argument may hide another error."""
    if is_error(ours) and is_error(theirs):
        return ours[1].split()[0] in (b"ERR", theirs[1].split()[0])
    return ours == theirs


def _same_scores(ours, theirs):
    """Capstan has no negative zero. Whether Redis keeps one depends on the size of the set."""
    if isinstance(ours[1], list) and isinstance(theirs[1], list):
        return (ours[0] == theirs[0] and len(ours[1]) == len(theirs[1])
                and all(x == y or _same_scores(x, y) for x, y in zip(ours[1], theirs[1])))
    return ours == theirs or (ours, theirs[1]) == ((theirs[0], b"0"), b"-0")


def _unordered(size):
    return lambda ours, theirs: (ours[0] == theirs[0]
                                 and _groups(ours[1], size) == _groups(theirs[1], size))


def _same_shape(ours, theirs):
    return _shape(ours) == _shape(theirs)


def _same_time(per_second, absolute):
    def compare(ours, theirs):
        mine, other = int(ours[1]), int(theirs[1])
        exact = other < 0 or (absolute and other >= ABSOLUTE_SECONDS * per_second)
        tolerance = 0 if exact else CLOCK_TOLERANCE_SECONDS * per_second
        return ours[0] == theirs[0] and abs(mine - other) <= tolerance
    return compare


def _same_scan(size):
    return lambda ours, theirs: (ours[0] == theirs[0] and ours[1][0] == theirs[1][0]
                                 and _unordered(size)(ours[1][1], theirs[1][1]))


def _same_zscan(ours, theirs):
    """Redis prints a large score in ZSCAN with or without an exponent, by the size of the set."""
    def scores(reply):
        return [(member, float(score)) for member, score in _groups(_leaves(reply[1][1]), 2)]
    return (_same_shape(ours, theirs) and ours[1][0] == theirs[1][0]
            and scores(ours) == scores(theirs))


def _same_hello(ours, theirs):
    def without_values(reply):
        fields = dict(_groups(reply[1], 2))
        return reply[0], fields | {(b"$", b"id"): None, (b"$", b"version"): None}
    return without_values(ours) == without_values(theirs)


def _table(*rows):
    return {name.encode(): value for names, value in rows for name in names.split()}


_COMPARISONS = _table(
    ("keys hkeys hvals smembers sinter sunion sdiff", _unordered(1)), ("hgetall", _unordered(2)),
    ("scan sscan", _same_scan(1)), ("hscan", _same_scan(2)), ("zscan", _same_zscan),
    ("ttl", _same_time(1, False)), ("pttl", _same_time(1000, False)),
    ("expiretime", _same_time(1, True)), ("pexpiretime", _same_time(1000, True)),
    ("time info memory command", _same_shape), ("hello", _same_hello))
_ALL_ELEMENTS = {b"srandmember": [b"smembers"], b"hrandfield": [b"hgetall"],
                 b"zrandmember": [b"zrange", b"0", b"-1", b"WITHSCORES"]}


def _expect_sample(words, ours):
    """The reply has Redis's shape, and holds elements that are distinct if the count says so."""
    name, *options = _ALL_ELEMENTS[words[0]]
    stored_size, size = 1 if name == b"smembers" else 2, 2 if len(words) == 4 else 1

    def check(theirs, everything):
        if not _same_shape(ours, theirs):
            return False
        values = [b"0" if name == b"zrange" and x == b"-0" else x for x in _leaves(everything)]
        stored = {group[:size] for group in _groups(values, stored_size)}
        drawn = _groups(_leaves(ours), size)
        may_repeat = len(words) > 2 and words[2].startswith(b"-")
        return stored.issuperset(drawn) and (may_repeat or len(set(drawn)) == len(drawn))
    return [words, [name, words[1], *options]], check


def _expect_pop(words, ours):
    """Redis pops from a copy for the shape, and must hold every member that Capstan returned."""
    members = _leaves(ours)
    commands = [[b"copy", words[1], _SCRATCH], [b"spop", _SCRATCH, *words[2:]], [b"del", _SCRATCH]]
    if members:
        commands.append([b"srem", words[1], *members])
    return commands, lambda _copied, theirs, _deleted, removed=(b":", b"0"): (
        _same_shape(ours, theirs) and removed == (b":", b"%d" % len(members)))


def _expect_estimate(words, ours):
    """The servers hash differently. Both are exact for a few elements, and within 1% on average."""
    def check(theirs, estimate):
        if is_error(theirs) or ours[0] != theirs[0]:
            return False
        count, mine = int(estimate[1]), int(ours[1])
        if count < 100:
            return ours == theirs
        return mine in (0, 1) if words[0] == b"pfadd" else abs(mine - count) <= 0.05 * count
    # With one key, Redis's PFCOUNT writes a cache, which aborts transactions that watch the key.
    count = [b"pfcount", words[1], *(words[1:2] if words[0] == b"pfadd" else words[1:])]
    return [words if words[0] == b"pfadd" else count, count], check


def _expect_error(words, ours):
    """Capstan is stricter than Redis, which reads an empty bound as 0, takes any number as a
    cursor, and ignores the options of GETEX and of a scan if the key is missing.
    """
    if b"" in words and ours[1] == b"ERR min or max is not a float":
        return [], lambda: True
    if ours[1].startswith(b"ERR invalid cursor") and words[1 if words[0] == b"scan" else 2] != b"0":
        return [], lambda: True
    if words[0] in (b"getex", b"hscan", b"sscan", b"zscan") and ours[1].startswith(b"ERR"):
        return ([[b"exists", words[1]], words],
                lambda exists, theirs: exists[1] == b"0" or is_error(theirs))
    return [words], lambda theirs: _equal(ours, theirs)


def expect(words, ours):
    """Returns commands for Redis, and a predicate that takes their replies as arguments."""
    name = words[0]
    if is_refusal(ours):
        return [], lambda: True
    if is_error(ours):
        return _expect_error(words, ours)
    if name == b"spop":
        return _expect_pop(words, ours)
    if name in (b"pfadd", b"pfcount"):
        return _expect_estimate(words, ours)
    if name in _ALL_ELEMENTS:
        return _expect_sample(words, ours)
    if words[:2] == [b"memory", b"USAGE"]:  # Redis reports an expired key until it is accessed
        return [[b"exists", words[2]], words], lambda _, theirs: _same_shape(ours, theirs)
    if name.endswith(b"scan"):  # COUNT is a hint, and Redis must finish in one call too
        words = [b"1000000" if word == b"10000" else word for word in words]
    compare = _COMPARISONS.get(name, _same_scores if name.startswith((b"z", b"bz")) else _equal)
    if words == [b"client", b"ID"]:
        compare = _same_shape
    return [words], lambda theirs: not is_error(theirs) and compare(ours, theirs)
