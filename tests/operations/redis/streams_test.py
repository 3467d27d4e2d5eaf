"""Streams: replies as in Redis 7.0, blocking reads, durability and mode switches."""

import random
import re
import time
from collections import Counter
from contextlib import closing

from cluster import (AP_IN_CP, CP_IN_AP, DEFAULT_AP, DEFAULT_CP, Cluster, assert_equal,
                     cluster_case, eventually_equal, main, node_case, wait_until)
from resp_wire import Connection, redis_server

# Brackets enclose optional words, and a bar separates alternatives.
FORMS = 8 * ["xadd <key> <next> f v [g w]"] + 3 * [
    "xreadgroup group <group> <name> [count <n>] [noack] streams <key> >|>|<id>"] + """
xadd <key> [nomkstream] [maxlen <n>] [minid = <id>] <next>|<id> f v|x [odd]
xtrim <key> maxlen|minid [=] <n>|<id> [limit <n>]
xdel <key> <id> [<id>]
xlen|type|exists <key>
xrange|xrevrange <key> <end> <end> [count <n>]
xread [count <n>] streams <key> <key> <id>|$|0 <id>|0
xreadgroup group <group> <name> streams <key> <key> >|0 >|$
xsetid <key> <next>|<id> [entriesadded 500] [maxdeletedid <id>]
xgroup create <key> <group> $|0|<id> [mkstream] [entriesread <n>]
xgroup setid <key> <group> $|0|<id> [entriesread <n>]
xgroup createconsumer|delconsumer <key> <group> <name>
xack <key> <group> <id> [<id>]
xpending <key> <group>
xpending <key> <group> [idle 0|99999999] -|<end> +|<end> <n> [<name>]
xclaim <key> <group> <name> 0|0|99999999 <id> [<id>] [force] [justid] [retrycount <n>] [lastid <id>]
xautoclaim <key> <group> <name> 0|0|99999999 0|<end> [count <n>] [justid]
xinfo groups|stream <key>
xinfo stream <key> full [count <n>]
xinfo consumers <key> <group>""".strip().splitlines()
RARE = ["del|get|llen <key>", "rename <key> <key>", "copy <key> <key> replace", "sadd other m",
        "xgroup destroy <key> <group>", "set other v", "del a b", "xlen other", "hello 2|3"]


def command(rng, now):
    def recent():
        return f"{max(now - rng.randrange(6), 0)}{rng.choice(['', '-0', '-1', '-2'])}"

    slots = {"key": lambda: rng.choice("aaaaaab") if rng.random() < 0.98 else "other",
             "group": lambda: rng.choice("gggh"), "name": lambda: rng.choice("xyz"),
             "next": lambda: f"{now}{rng.choice(['-*', '-*', '-2', ''])}",
             "id": lambda: recent() if rng.random() < 0.98 else rng.choice(["x", "1-", "+", "0-0"]),
             "end": lambda: rng.choice(["-", "+", recent(), "(" + recent()]),
             "n": lambda: rng.choice("0 1 2 3 5 20 20 20 -1 x".split())}
    form = rng.choice(FORMS if rng.random() < 0.98 else RARE)
    form = re.sub(r"\[(.*?)\]", lambda part: part[1] * (rng.random() < 0.3), form)
    return [re.sub(r"<(\w+)>", lambda slot: slots[slot[1]](), rng.choice(word.split("|"))).encode()
            for word in form.split()]


def comparable(reply, name):
    """Removes times, the size of Redis's radix tree, and the text after an error's code."""
    kind, value = reply
    if not isinstance(value, list):
        return kind, value.split()[0] if kind == b"-" else kind == b":" and len(value) > 12 or value
    items = [comparable(item, name) for item in value]
    for i, (_, field) in enumerate(value[:-1]):
        if field in (b"idle", b"radix-tree-keys", b"radix-tree-nodes"):
            items[i + 1] = None
    if name == b"xpending" and [item[0] for item in value] == [b"$", b"$", b":", b":"]:
        items[2] = None
    return kind, items


@node_case(range(1, 21), on="cp", flags=["--durability=none"], sample=lambda seed: seed in (1, 11))
def random_commands_agree_with_redis(node, seed):
    rng, succeeded = random.Random(seed), Counter()
    with redis_server() as port, closing(Connection(port)) as redis, \
            closing(Connection(node.port)) as capstan:
        for now in range(1, 500):
            batch = [command(rng, now) for _ in range(20)] + [
                [b"xinfo", b"stream", key, b"full"] for key in (b"a", b"b")]
            for words, ours, theirs in zip(batch, capstan.pipeline(batch), redis.pipeline(batch)):
                name = words[0]
                succeeded[name] += ours[0] != b"-"
                assert name == b"hello" or comparable(ours, name) == comparable(theirs, name), (
                    f"{b' '.join(words)}\n  Capstan: {ours}\n  Redis:   {theirs}\n  in "
                    f"{b'; '.join(map(b' '.join, batch))}")
        fill = [[b"xadd", b"long", b"%d" % i, b"f", b"v"] for i in range(1, 751)] + [
            line.split() for line in (b"xtrim long maxlen ~ 700", b"xtrim long minid ~ 150",
                                      b"xtrim long maxlen ~ 0 limit 250", b"xtrim long maxlen ~ 0")]
        assert_equal(capstan.pipeline(fill)[750:], redis.pipeline(fill)[750:])
    names = [row[0] for row in node.redis("COMMAND") if row[0].startswith("x")]
    assert_equal([name for name in names if succeeded[name.encode()] < 10], [])


@node_case(on="cp")
def watch_sees_the_same_changes_as_in_redis(node):
    changes = """xgroup create s g 0 mkstream; xadd s 1 f v; xreadgroup group g c streams s >;
        xclaim s g d 0 1; xautoclaim s g e 0 0; xack s g 1; xgroup create s h 0; xgroup setid s h $;
        xgroup createconsumer s h c; xgroup delconsumer s h c; xgroup destroy s h; xsetid s 5;
        xadd s 6 f v; xdel s 6; xdel s 6; xtrim s maxlen 0; xadd s maxlen 0 7 f v; copy s t;
        rename t s; expire s 1000; del s"""
    with redis_server() as port, closing(Connection(port)) as redis, \
            closing(Connection(node.port)) as capstan:
        for change in changes.encode().split(b";"):
            batch = [[b"watch", b"s"], change.split(), [b"multi"], [b"exec"]]
            assert_equal((change, capstan.pipeline(batch)[3]), (change, redis.pipeline(batch)[3]))


def block(node, *words):
    def blocked():
        return node.redis("CLIENT", "LIST").count("flags=b")

    before, connection = blocked(), node.connect()
    connection.send_command(*words)
    eventually_equal(lambda: re.search(r"blocked_clients:(\d+)", node.redis("INFO"))[1],
                     str(before + 1))
    return connection


@cluster_case([DEFAULT_CP, CP_IN_AP])
def every_reader_and_one_consumer_get_a_new_entry(cluster, placement):
    n1, n2, _ = cluster.nodes
    key, quiet = placement.prefix + "s", placement.prefix + "quiet"
    n1.pipeline([("XADD", key, "*", "f", "old"), ("XGROUP", "CREATE", key, "g", "$")])
    assert_equal(n2.redis("XREAD", "BLOCK", 50, "STREAMS", key, "$"), None)
    readers = [block(node, "XREAD", "BLOCK", 0, "STREAMS", quiet, key, "$", "$")
               for node in (n1, n2, n2)]
    consumers = [block(node, "XREADGROUP", "GROUP", "g", node.name, "BLOCK", 0, "STREAMS", key, ">")
                 for node in (n1, n2)]
    added = n1.redis("XADD", key, "*", "f", "new")
    assert abs(int(added.split("-")[0]) / 1000 - time.time()) < 60, added
    expected = [[key, [[added, ["f", "new"]]]]]
    assert_equal([reader.read_response() for reader in readers], [expected] * 3)
    (_, owner, _, _), = wait_until(lambda: n1.redis("XPENDING", key, "g", "IDLE", 200, "-", "+", 9))
    n1.redis("DEL", key)
    replies = [consumer.read_response() for consumer in consumers]
    assert_equal(replies.pop(["n1", "n2"].index(owner)), expected)
    assert str(replies[0]).startswith("NOGROUP"), replies


@node_case([1, 3], on="cp")
def an_entry_wakes_one_consumer_of_each_group(node, count):
    def consume(group, name):
        return block(node, "XREADGROUP", "GROUP", group, name, "COUNT", count, "BLOCK", 0,
                     "STREAMS", "quiet", "s", ">", ">")

    def ids(consumer):
        return [int(entry[0].split("-")[0]) for entry in consumer.read_response()[0][1]]

    def writes():  # a write ID ends with the node's sequence number
        outcome = node.pipeline([("SET", "probe", 1), ("CAPSTAN", "OUTCOME")])[1]
        return int(outcome[3].split(":")[-1])

    node.pipeline(("XGROUP", "CREATE", key, group, "$", "MKSTREAM")
                  for key in ("quiet", "s") for group in "gh")
    other, consumers = consume("h", 0), [consume("g", i) for i in range(50)]
    before = writes()
    for i in range(1, 13):
        node.redis("XADD", "s", i, "f", "v")
        assert_equal(ids(consumers.pop(0)), [i])
    assert_equal((ids(other), writes() - before), ([1], 2 * 12 + 2))

    burst = [("MULTI",), *(("XADD", "s", i, "f", "v") for i in range(13, 19)), ("EXEC",)]
    for commands in burst, [("XGROUP", "SETID", "s", "g", 12)]:
        node.pipeline(commands)
        received = [i for _ in range(6 // count) for i in ids(consumers.pop(0))]
        assert_equal(sorted(received), list(range(13, 19)))
    node.redis("XGROUP", "DESTROY", "s", "g")
    assert_equal({str(each.read_response()).split()[0] for each in consumers}, {"NOGROUP"})


@node_case(["s", "t"], on="cp")
def a_reader_keeps_waiting_if_its_key_changes_type(node, key):
    reader = block(node, "XREAD", "BLOCK", 0, "STREAMS", "s", "t", "$", "$")
    node.redis("RPUSH", "s", "a")
    assert not reader.can_read(0.2)
    node.pipeline([("DEL", key), ("XADD", key, 1, "f", "v")])
    assert_equal(reader.read_response(), [[key, [["1-0", ["f", "v"]]]]])


@cluster_case([DEFAULT_CP, CP_IN_AP])
def a_stream_survives_everything_and_blocks_a_switch(cluster, placement):
    n1, _, n3 = cluster.nodes
    key = placement.prefix + "s"
    where = placement.prefix if placement.is_keyspace else "--default"
    n1.pipeline([*[("XADD", key, "*", "n", i) for i in range(3000)], ("EXPIRE", key, 10_000),
                 ("XGROUP", "CREATE", key, "g", 0),
                 ("XREADGROUP", "GROUP", "g", "c", "COUNT", 5, "STREAMS", key, ">")])
    reads = [("XINFO", "STREAM", key, "FULL"), ("XREVRANGE", key, "+", "-"), ("TYPE", key),
             ("PEXPIRETIME", key)]
    expected = n1.pipeline(reads)
    cluster.checkpoint()
    n3.wipe()
    cluster.start()
    cluster.crash_and_restart()
    eventually_equal(lambda: n3.pipeline(reads), expected)
    n3.cli("backup", str(cluster.directory / "backup"))
    with Cluster(cluster.mode, size=1, start=False) as restored:
        node, = restored.nodes
        restored.run("restore-backup", str(cluster.directory / "backup"), *node.serve_flags())
        restored.start()
        eventually_equal(lambda: node.pipeline(reads), expected)
    for flags in [["--dry-run"], []]:
        refused = n1.cli("switch-mode", where, "--mode=ap", *flags, check=False)
        assert refused.returncode != 0 and "is a stream" in refused.stdout + refused.stderr, refused
    n1.redis("PEXPIRE", key, 1)
    wait_until(lambda: n1.cli("switch-mode", where, "--mode=ap"), "the switch")
    assert_equal(n1.pipeline([("EXISTS", key), ("KEYS", key)]), [0, []])


@node_case([DEFAULT_AP, AP_IN_CP])
def ap_mode_refuses_streams(node, placement):
    key = placement.prefix + "s"
    add = ("XADD", key, "*", "f", "v")
    for commands in ([add], [("XREAD", "BLOCK", 0, "STREAMS", key, "$")],
                     [("MULTI",), ("INCR", key), add, ("EXEC",)]):
        assert "streams require CP mode" in str(node.pipeline(commands, check=False)[-1])
    assert_equal(node.redis("EXISTS", key), 0)


main()
