"""Redis values of up to 8 MiB work by default, and a limit applies all of a request or nothing."""

from cache_support import MIB
from cluster import (AP_IN_CP, DEFAULT_AP, DEFAULT_CP, PLACEMENTS, Refused, assert_equal,
                     cluster_case, eventually_equal, main)

LIMIT = 8 * MIB
DEFAULTS = [DEFAULT_CP, DEFAULT_AP]
# A write of VALUE, and the read that returns it.
FORMS = [("SET KEY VALUE", "GET KEY"), ("SETEX KEY 1000 VALUE", "GET KEY"),
         ("SET KEY VALUE NX", "GET KEY"), ("APPEND KEY VALUE", "GET KEY"),
         ("HSET KEY f VALUE", "HGET KEY f"), ("RPUSH KEY VALUE", "LINDEX KEY 0"),
         ("EVAL redis.call('set',KEYS[1],ARGV[1]) 1 KEY VALUE",
          "EVAL_RO return(redis.call('get',KEYS[1])) 1 KEY")]


def words(form, key, value=None):
    return [{"KEY": key, "VALUE": value}.get(word, word) for word in form.split()]


def value_of(number):
    return (f"{number}-0123456789" * MIB)[:LIMIT]


def assert_stored(cluster, placement):
    for number, (_, read) in enumerate(FORMS):
        for node in cluster.nodes:
            eventually_equal(lambda: node.redis(*words(read, f"{placement.prefix}{number}"))
                             == value_of(number), True, f"{read} on {node}")


@cluster_case(PLACEMENTS, sample=lambda placement: placement in DEFAULTS,
              flags=["--conditions=local"])
def the_largest_value_reaches_every_replica(cluster, placement):
    cluster.nodes[2].stop()
    wait_for = cluster.running()
    eventually_equal(lambda: wait_for[0].redis("SET", placement.prefix + "probe", 1), "OK")
    for number, (write, _) in enumerate(FORMS):
        wait_for[number % 2].redis(*words(write, f"{placement.prefix}{number}", value_of(number)))
    cluster.start()
    assert_stored(cluster, placement)
    cluster.crash_and_restart()
    assert_stored(cluster, placement)


@cluster_case(on=AP_IN_CP, flags=["--conditions=local"], sample=lambda: False)
def it_survives_both_switches_and_a_backup(cluster):
    node = cluster.nodes[0]
    for number, (write, _) in enumerate(FORMS):
        node.redis(*words(write, f"a/{number}", value_of(number)))
    for mode in "cp", "ap":
        node.cli("switch-mode", "a/", f"--mode={mode}")
        assert_stored(cluster, AP_IN_CP)
    node.cli("backup", cluster.directory / "backup")
    for each in cluster.nodes:
        each.wipe()
        cluster.run("restore-backup", cluster.directory / "backup", *each.serve_flags())
    cluster.start()
    assert_stored(cluster, AP_IN_CP)


# Redis runs each of these. The key "big" has the largest value.
BEYOND_LIMIT = [("APPEND", "big", "x"), ("SETRANGE", "big", LIMIT, "x"),
                ("SETBIT", "big", 8 * LIMIT, 1), ("BITFIELD", "big", "SET", "u8", f"#{LIMIT}", 1),
                ("SET", "k" * 100_000, 1), ("SADD", "set", "m" * 2 * MIB)]


@cluster_case(DEFAULTS, size=1, flags=["--conditions=local"])
def a_limit_applies_nothing_of_a_transaction_or_script(cluster, _placement):
    node, = cluster.nodes
    node.redis("SET", "big", value_of(0))
    for command in BEYOND_LIMIT:
        script = "redis.call('incr', 'before') redis.%s(unpack(ARGV)) redis.call('incr', 'after')"
        for request in ([("MULTI",), ("INCR", "before"), command, ("INCR", "after"), ("EXEC",)],
                        [("EVAL", script % "call", 0, *command)],
                        [("EVAL", script % "pcall", 0, *command)]):
            reply = node.pipeline(request, check=False)[-1]
            assert isinstance(reply, Refused), (command[0], request[0][0], reply)
            assert_equal(node.pipeline([("KEYS", "*"), ("STRLEN", "big")]), [["big"], LIMIT])


@cluster_case(DEFAULTS, size=1, flags=["--conditions=local"])
def a_call_that_fills_the_lua_stack_succeeds(cluster, _placement):
    script = ("local a = {} for i = 1, ARGV[1] do a[i] = i end "
              "return redis.call('rpush', KEYS[1], unpack(a))")
    for count in range(7990, 8003):
        reply = cluster.nodes[0].redis("EVAL", script, 1, count, count, check=False)
        length = cluster.nodes[0].redis("LLEN", count)
        assert reply == length == count if count < 8000 else length == 0, (count, reply, length)


main()
