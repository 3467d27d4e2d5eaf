"""Compares every collection with Redis while it grows and shrinks across the layout's thresholds.

The thresholds come from the source, so the test follows a changed value.
"""

import random
import re
import time
from contextlib import closing, contextmanager
from pathlib import Path

from cluster import MODES, eventually_equal, main, node_case
from resp_wire import Connection, redis_server


def constants(path, *names):
    text = (Path(__file__).parents[3] / path).read_text().replace("'", "")
    return [int(re.search(rf"\b{name} = (\d+)[,;]", text)[1]) for name in names]


# A narrow element takes about 10 bytes, so these counts fill one page and two levels of pages.
PAGE_BYTES, = constants("core/util/limits.h", "kCpPageBytes")
COUNTS = [1, *range(PAGE_BYTES // 40, PAGE_BYTES // 4, PAGE_BYTES // 40), (PAGE_BYTES // 10) ** 2,
          *constants("datatypes/key_removal.h", "kInlineRemovalRows"),
          *constants("datatypes/data_elements.h", "kRowsAtOnce")]
BYTES = [PAGE_BYTES, PAGE_BYTES // 2,
         *constants("core/storage/lmdb_records.h", "kPrefix"),
         *constants("cp/state/now_row.h", "kInlineValueBytesMax"),
         *constants("datatypes/counted_tree.cc", "kNodeBytesMax", "kSplitBytesMax"),
         *constants("core/storage/sorted_run.h", "kRunRecordBytesMax")]
# A row adds less than 64 bytes to its member or value.
WIDTHS = sorted({size + extra for size in BYTES for extra in range(-64, 2)})

# By type: how to add and remove an element, queries, and how to read all. {m} is a member, {n} its
# number, {s} its score and {i} a random index.
FORMS = {
    "list": ("rpush {k} {m}", "lpop {k}",
             "lindex {k} {i}; lpos {k} {m}; linsert {k} after {m} x; lrem {k} -1 x; "
             "rpoplpush {k} {k}; llen {k}", "lrange {k} 0 -1"),
    "hash": ("hset {k} {m} {m}", "hdel {k} {m}", "hget {k} {m}; hlen {k}", "hgetall {k}"),
    "set": ("sadd {k} {m}", "srem {k} {m}", "sismember {k} {m}; scard {k}", "smembers {k}"),
    "zset": ("zadd {k} {s} {m}", "zrem {k} {m}",
             "zrank {k} {m}; zrevrange {k} {i} {i}; zcount {k} 10 {s}; zadd {k} {i} {m}",
             "zrange {k} 0 -1 withscores"),
    "stream": ("xadd {k} {n} f {m}", "xdel {k} {n}", "xrevrange {k} {n} - count 3; xlen {k}",
               "xrange {k} - +")}


def normalized(name, reply):
    kind, items = reply
    if kind == b"*" and name == b"hgetall":
        return sorted(zip(items[::2], items[1::2]))
    return sorted(items) if kind == b"*" and name == b"smembers" else reply


@contextmanager
def both_servers(node):
    def send(lines):
        commands = [command.encode().split() for line in lines for command in line.split("; ")]
        with closing(Connection(node.port)) as capstan:
            for first in range(0, len(commands), 500):
                batch = commands[first:first + 500]
                for words, *replies in zip(batch, capstan.pipeline(batch), redis.pipeline(batch)):
                    ours, theirs = (normalized(words[0], reply) for reply in replies)
                    assert replies[1][0] != b"-", f"{words!r:.200}: {theirs}"
                    assert ours == theirs, f"{words!r:.200}: {ours!r:.300} != {theirs!r:.300}"

    with redis_server() as port, closing(Connection(port)) as redis:
        yield send


@node_case(MODES, ["narrow", "wide"])
def collections_grow_and_shrink(node, mode, width):
    rng, live, last = random.Random(1), [], 0
    kinds = [kind for kind in FORMS if mode == "cp" or kind != "stream"]
    sizes = sorted({count + extra for count in COUNTS for extra in (-1, 0, 1)
                    if width == "narrow" or count < 1000})

    def lines(form, numbers, prefix=""):
        return [FORMS[kind][form].format(
            k=prefix + kind, n=n, s=n * 7 % 101, i=rng.randint(-len(live) - 1, len(live)),
            m=str(n).rjust(WIDTHS[n % len(WIDTHS)] if width == "wide" else 0, "p"))
            for kind in kinds for n in numbers]

    with both_servers(node) as send:
        for step, size in enumerate([*sizes, *reversed(sizes), 200]):
            rng.shuffle(live)
            added = range(last + 1, last + 1 + size - len(live))
            send(lines(0, added) + lines(1, live[size:]))
            live, last = [*live[:size], *added], last + len(added)
            send(f"pexpiretime {k}; pexpireat {k} {2 ** 42 + step}" for k in kinds)
            if size == sizes[-1]:
                node.cluster.checkpoint()
                node.cluster.crash_and_restart()
            send(lines(2, live[:3]) + lines(3, [0]))
            if step >= len(sizes) or size > 5000:
                continue
            # A deleted or expired collection of this size must leave nothing to its successor.
            for removal in "del copy-{}", "pexpire copy-{} 1":
                send(f"copy {k} copy-{k} replace; {removal.format(k)}" for k in kinds)
                eventually_equal(lambda: node.redis("EXISTS", *(f"copy-{k}" for k in kinds)), 0)
                time.sleep(0.002)  # for Redis
                send(lines(0, [1], "copy-") + lines(3, [0], "copy-"))


@node_case(MODES)
def list_positions_become_long(node, _mode):
    """Inserts into one gap lengthen the positions, until an end of the list is full of bytes."""
    with both_servers(node) as send:
        send(["rpush l a 0 z"])
        send(f"linsert l {'after' if i % 2 else 'before'} {i} {i + 1}; lrem l 1 {i - 60}"
             for i in range(1000))
        send(["lpop l; rpop l; lindex l 3; lrange l 0 -1"] * 35)


@node_case(on="ap")
def a_sorted_run_hides_older_rows(node):
    def value(number, letter):
        return letter * (WIDTHS[number // 10 % len(WIDTHS)] if number % 10 == 1 else 900)

    with both_servers(node) as send:
        for lines in ([f"hset h {i} {value(i, 'a')}" for i in range(20_000)],
                      [f"hset h {i} {value(i, 'b')}" for i in range(1, 20_000, 4)],
                      [f"hdel h {i}" for i in range(0, 20_000, 3)]):
            send(lines)
            node.cluster.checkpoint()
            send(["hgetall h"])
        node.cluster.crash_and_restart()
        send(f"hget h {i}" for i in range(20_000))
    with open(node.data / "base.lmdb", "rb") as file:
        assert b"manifest" in file.read(64 << 20), "no run was written"


main()
