"""The notification mask, sharded pub/sub, and other options that a client can observe."""

import json
import re
import time
from contextlib import closing

from cluster import MODES, assert_equal, cluster_case, eventually_equal, main, node_case
from resp_wire import Connection, redis_server

MASK = "notify-keyspace-events"
WRITES = b"""set s 1; set s 2; incr n; expire s 999; persist s; get s; hget none f; mget s none
    rpush l a b; lpop l; sadd a m n; srem a m; hset h f 1; hincrby h f 1; zadd z 1 m; pfadd p a
    del s n; set brief 1 px 20"""


def mask_of(node, **keywords):
    return node.redis("CONFIG", "GET", MASK, **keywords)[1]


def notifications(port, mask, database, writes, expected_count=0):
    with closing(Connection(port)) as writer, closing(Connection(port)) as subscriber:
        writer.pipeline([[b"flushall"], [b"select", database],
                         [b"config", b"set", MASK.encode(), mask.encode()]])
        subscriber.pipeline([[b"psubscribe", b"__key*"], [b"psubscribe", b"__keyspace@1__:s*"],
                             [b"subscribe", b"__keyevent@0__:keymiss"],
                             [b"subscribe", b"__keyevent@1__:expired"]])
        for line in re.split(b"[;\n]", writes):
            writer.call(*line.split())
        while b"expires=1" in writer.call(b"info", b"keyspace")[1]:
            time.sleep(0.005)
        messages = [*(subscriber.read() for _ in range(expected_count)), subscriber.call(b"ping")]
        while messages[-1][1][0][1] != b"pong":
            messages.append(subscriber.read())
        return sorted(tuple(word for _, word in message) for _, message in messages[:-1])


@node_case(MODES, [0, 1], flags=["--durability=none"])
def each_flag_selects_the_same_events_as_in_redis(node, mode, database):
    assert_equal(mask_of(node), "AKE")
    writes = WRITES + b"; xadd x 1 f v; xgroup create x g 0" * (mode == "cp")
    with redis_server() as port, closing(Connection(port)) as redis:
        for mask in ["", "A", "KE", "KA", "EA", *("KE" + flag for flag in "g$lshzxetdnm")]:
            scenario = mask, b"%d" % database, writes
            expected = notifications(port, *scenario)
            assert_equal((mask, notifications(node.port, *scenario, len(expected))),
                         (mask, expected))
            assert_equal(mask_of(node).encode(),
                         redis.call(b"config", b"get", MASK.encode())[1][1][1])


@cluster_case(MODES, auth=True)
def the_mask_spreads_and_a_plain_user_sets_only_its_own(cluster, _mode):
    n1, n2, n3 = cluster.nodes
    n1.api("user_add", user="app", password="app")
    app = {"login": ("app", "app")}
    assert "NOAUTH" in str(n1.redis("CONFIG", "SET", MASK, "", login=False, check=False))
    n1.redis("CONFIG", "SET", MASK, "Kg", **app)
    eventually_equal(lambda: (mask_of(n2, **app), mask_of(n2)), ("gK", "AKE"))
    n2.redis("CONFIG", "SET", MASK, "Em")
    eventually_equal(lambda: mask_of(n3, **app), "Em")
    for node in cluster.nodes:
        node.restart()
        eventually_equal(lambda: mask_of(node), "Em")
    subscriber = n3.connect()
    subscriber.send_command("PSUBSCRIBE", "__keyevent@0__:*")
    subscriber.read_response()
    eventually_equal(lambda: n1.pipeline([("SET", "k", 1), ("GET", "none")])
                     and subscriber.can_read(0.1), True)
    assert_equal(subscriber.read_response()[2:], ["__keyevent@0__:keymiss", "none"])


@node_case([2, 3], on="cp")
def sharded_pubsub_has_the_replies_of_redis(node, protocol):
    def replies(port):
        with closing(Connection(port)) as subscriber, closing(Connection(port)) as publisher:
            subscriber.call(b"hello", b"%d" % protocol)
            steps = b"subscribe a; ssubscribe a; ssubscribe b; unsubscribe; sunsubscribe b"
            return [*subscriber.pipeline([step.split() for step in steps.split(b";")]),
                    publisher.call(b"spublish", b"a", b"text"), subscriber.read(),
                    publisher.call(b"pubsub", b"shardchannels"),
                    *subscriber.pipeline([[b"sunsubscribe"], [b"sunsubscribe"], [b"get", b"k"]]),
                    publisher.call(b"pubsub", b"shardnumsub", b"a")]

    with redis_server() as port:
        assert_equal(replies(node.port), replies(port))


@node_case(on="cp")
def names_and_formats_are_kept(node):
    name = "n" * 1000
    line = node.pipeline([("CLIENT", "SETNAME", name), ("CLIENT", "SETINFO", "LIB-NAME", "lib"),
                          ("CLIENT", "SETINFO", "LIB-VER", "1.2"), ("CLIENT", "INFO")])[-1]
    assert {f"name={name}", "lib-name=lib", "lib-ver=1.2"} <= set(line.split()), line
    document = {"a": [1, [], {}, {"b": '[{",:\\'}], "c": {"d": None}}
    node.redis("JSON.SET", "d", "$", json.dumps(document))
    assert_equal(node.redis("JSON.GET", "d", "SPACE", " ", "INDENT", "\t", "NEWLINE", "\n"),
                 json.dumps(document, indent="\t"))
    assert "16 MiB" in str(node.redis("JSON.GET", "d", "INDENT", " " * 10**6, check=False))


@node_case(on="cp")
def info_has_the_word_size(node):
    assert "\r\narch_bits:64\r\n" in node.redis("INFO", "server")


@node_case(on="cp")
def run_id_changes_with_a_restart(node):
    def run_id():
        return re.search(r"run_id:([0-9a-f]{40})\r", node.redis("INFO", "server"))[1]

    first = run_id()
    assert_equal(run_id(), first)
    node.restart()
    assert run_id() != first


main(jobs=2)
