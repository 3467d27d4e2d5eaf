"""Redis pipelines that mix reads and writes of large values."""

from cluster import MODES, assert_equal, cluster_case, main, node_case

PATIENT = ["--heartbeat-interval=100", "--election-timeout=2000"]
MEGABYTE = "x" * 10**6


@cluster_case(on="cp", flags=PATIENT)
def large_writes_keep_their_order_on_a_follower(cluster):
    follower = cluster.others(cluster.leader())[0]
    sizes = [*range(1, 30), *range(10**6, 10**6 + 60)]
    steps = [step for size in sizes for step in (("SET", "k", "x" * size), ("STRLEN", "k"))]
    assert_equal(follower.pipeline(steps)[1::2], sizes)


@node_case(MODES)
def client_sends_all_commands_before_it_reads(node, _mode):
    assert_equal(node.pipeline([("SET", "k", MEGABYTE), ("GET", "k")] * 50), ["OK", MEGABYTE] * 50)


@node_case(["cp"])
def large_replies_between_writes_wait_for_the_client(node, _mode):
    node.pipeline([("RPUSH", "l", MEGABYTE)] * 10)
    small = [("INCR", "n"), ("LRANGE", "absent", 0, -1)] * 30
    replies = node.pipeline(small + [("INCR", "n"), ("LRANGE", "l", 0, -1)] * 20)
    assert_equal([len(reply) for reply in replies[1::2]], [0] * 30 + [10] * 20)


@node_case(MODES)
def long_replies_of_every_kind_keep_their_places(node, mode):
    for values in ([str(i) for i in range(6000)], [letter * 10**6 for letter in "abc"]):
        script = ("EVAL", "return redis.call('LRANGE', KEYS[1], 0, -1)", 1, "l")
        queued = [("PUBLISH", "c", "m"), ("LRANGE", "l", 0, -1), script, ("ECHO", "last")]
        steps = [(script, values), (("MULTI",), "OK"), *((each, "QUEUED") for each in queued),
                 (("EXEC",), [0, values, values, "last"]), (("ECHO", "x"), "x"), (script, values),
                 (("BLMPOP", 0, 1, "l", "LEFT", "COUNT", len(values)), ["l", values]),
                 (("EXISTS", "l", "s"), 0)]
        if mode == "cp":
            entries = [[f"{i + 1}-0", ["f", value]] for i, value in enumerate(values)]
            steps += [(("XADD", "s", name, *fields), name) for name, fields in entries]
            steps += [(("XREAD", "BLOCK", 0, "STREAMS", "s", 0), [["s", entries]]),
                      (("DEL", "s"), 1)]
        node.pipeline([("RPUSH", "l", value) for value in values])
        commands, replies = zip(*steps, strict=True)
        assert_equal(node.pipeline(commands), list(replies))


main()
