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


main()
