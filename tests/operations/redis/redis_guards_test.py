"""Expired keys, refused commands, blocked clients and the conflict tools, through Redis clients."""

import json
import time

from cluster import (DEFAULT_AP, MODES, Refused, assert_equal, cluster_case, eventually_equal, main,
                     node_case, wait_until)


@node_case(MODES)
def no_read_returns_a_key_that_waits_for_deletion(node, _mode):
    node.pipeline(("MSET", *(word for i in range(at, at + 1000) for word in (f"k{i}", "v")))
                  for at in range(0, 20_000, 1000))
    deadline = int(time.time() * 1000) + 4000
    node.pipeline([*(("PEXPIREAT", f"k{i}", deadline) for i in range(20_000)),
                   ("SET", "token", "secret", "PXAT", deadline + 1)])
    time.sleep(max(0, (deadline + 2) / 1000 - time.time()))
    reads = [("GET", "token"), ("MGET", "token"), ("STRLEN", "token"), ("EXISTS", "token")]
    assert_equal(node.pipeline(reads), [None, [None], 0, 0])
    assert "kvs" not in node.json("/v3/kv/range", {"key": "dA==", "range_end": "dQ=="})


@node_case(MODES)
def a_refused_select_stops_the_commands_that_follow(node, _mode):
    node.redis("SET", "k", "database 0")
    replies = node.pipeline([("SELECT", 16), ("FLUSHDB",), ("SET", "k", "1"), ("GET", "k"),
                             ("BLPOP", "l", 1), ("PING",), ("SELECT", 0), ("GET", "k")],
                            check=False)
    assert all(isinstance(reply, Refused) for reply in replies[:5]), replies
    assert_equal(replies[5:], ["PONG", "OK", "database 0"])
    assert node.redis("CLIENT", "ID") < node.redis("CLIENT", "ID")


@node_case(on="ap")
def a_refused_watch_aborts_its_transaction(node):
    transaction = [("MULTI",), ("INCR", "k"), ("EXEC",)]
    replies = node.pipeline([("WATCH", "k"), *transaction, *transaction], check=False)
    assert str(replies[3]).startswith("EXECABORT"), replies
    assert_equal(replies[6], [1])


def blocked(node, *command):
    def count():
        return int(node.redis("INFO", "clients").split("blocked_clients:")[1].split()[0])
    before, connection = count(), node.connect()
    connection.send_command(*command)
    wait_until(lambda: count() > before, "the client to block")
    return connection


@node_case(MODES)
def blocked_clients_are_served_first(node, _mode):
    for _ in range(10):
        waiter = blocked(node, "BLPOP", "k", 0)
        assert_equal(node.pipeline([("RPUSH", "k", "v"), ("LPOP", "k")]), [1, None])
        assert_equal(waiter.read_response(), ["k", "v"])
    movers = [blocked(node, "BLMOVE", source, target, "LEFT", "LEFT", 0)
              for source, target in ("ab", "bc")]
    replies = node.pipeline([("RPUSH", "a", "v"), *(("LRANGE", key, 0, -1) for key in "abc")])
    assert_equal(replies, [1, [], [], ["v"]])
    assert_equal([mover.read_response() for mover in movers], ["v", "v"])


@node_case(MODES)
def a_very_long_number_is_read_exactly(node, _mode):
    node.redis("SET", "f", "1." + "0" * 1_400_000 + "1")
    replies = node.pipeline([("MULTI",), *[("INCRBYFLOAT", "f", "inf")] * 100, ("EXEC",)],
                            check=False)
    assert_equal(len(replies[-1]), 100)
    node.kill()
    node.start()
    eventually_equal(lambda: node.redis("INCRBYFLOAT", "f", "1.5"), "2.5")


def split(cluster):
    first, second = cluster.nodes[:2]
    cluster.partition(first)
    wait_until(lambda: first.status()["reachable"] == 1, "the partition")
    return first, second


@cluster_case(on=DEFAULT_AP)
def the_heal_report_accounts_for_a_reset_counter_after_a_restart(cluster):
    first, _ = split(cluster)
    cluster.partition(*cluster.others(first))
    first.pipeline([("INCR", "k"), ("DEL", "k"), ("SET", "k", 1)])
    first.restart()
    cluster.heal()
    cluster.wait_converged()
    eventually_equal(lambda: first.cli("heal-report", check=False).returncode, 0, seconds=10)


@cluster_case(on=DEFAULT_AP)
def the_conflict_tools_use_the_names_of_the_client(cluster):
    cluster.nodes[0].redis("JSON.SET", "doc", "$", '{"a":{"b":0}}')
    cluster.wait_converged()
    first, second = split(cluster)
    for node, value in ((first, 1), (second, 2)):
        node.pipeline([("HSET", "cart", "f", value), ("JSON.SET", "doc", "$.a.b", value),
                       ("SET", "session", value, "EX", 500 * value)])
    cluster.heal()
    cluster.wait_converged()
    conflicts = json.loads(first.cli("conflicts", "--json").stdout)["conflicts"]
    assert_equal(sorted((lost["key"], lost.get("field", "")) for lost in conflicts),
                 [("cart", "f"), ("doc", "$.a.b"), ("session", "")])
    assert "doc path $.a.b" in first.cli("conflicts").stdout
    assert "lost  f  1" in second.cli("explain", "cart").stdout
    field = next(lost["loser_id"] for lost in conflicts if lost["key"] == "cart")
    assert "use HSET" in second.cli("restore", field, "--json", check=False).stderr
    second.cli("restore", next(lost["loser_id"] for lost in conflicts if lost["key"] == "session"))
    assert_equal(second.redis("GET", "session"), "1")
    assert 300 < second.redis("TTL", "session") <= 500


@node_case(on="ap")
def text_of_an_error_does_not_abort_a_transaction(node):
    for path in ("$..other", "$..AP mode"):
        replies = node.pipeline([["MULTI"], ["JSON.SET", "doc", path, "1"], ["SET", "k", path],
                                 ["EXEC"]], check=False)
        assert path in str(replies[-1]), replies
        assert_equal(node.redis("GET", "k"), path)


main(jobs=2)
