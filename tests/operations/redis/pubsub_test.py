"""Pub/sub and the CLIENT command on real clusters, and in comparison with Redis."""

import random
import signal
from concurrent.futures import ThreadPoolExecutor

import redis

from cluster import (AP_IN_CP, CP_IN_AP, MODES, Refused, assert_equal, cluster_case,
                     eventually_equal, main, node_case)
from resp_wire import Connection, redis_server


def call(connection, *command):
    connection.send_command(*command)
    return connection.read_response()


def subscribe(node, name, command="subscribe", **login):
    connection = node.connect(**login)
    assert_equal(call(connection, command, name), [command, name, 1])
    return connection


def replies_until_closed(connection):
    replies = []
    try:
        while True:
            replies.append(connection.read_response())
    except redis.ConnectionError:
        return replies


def error_word(reply):
    assert isinstance(reply, Refused), reply
    return str(reply).split()[0]


def wait_for_subscribers(node, channel, count):
    eventually_equal(lambda: node.redis("PUBSUB", "NUMSUB", channel), [channel, count])


def exchange(connection, commands):
    """Returns the replies to the commands, and all messages that have arrived."""
    commands = [line.encode().split() for line in [*commands, "ping end"]]
    replies = connection.pipeline(commands)
    while "b'end'" not in str(replies[-1]):
        replies.append(connection.read())
    return [(kind, text.split()[0]) if kind == b"-" else (kind, text) for kind, text in replies]


@cluster_case(on="cp", flags=["--heartbeat-interval=100", "--election-timeout=1000"])
def subscriptions_take_effect_while_the_client_does_not_read(cluster):
    n1, n2, _ = cluster.nodes
    names = [f"{number:<900}" for number in range(12_000)]  # more than the sockets buffer
    subscriber = n1.connect()
    for name in names:
        subscriber.send_command("SUBSCRIBE", name)
    wait_for_subscribers(n2, names[-1], 1)
    assert_equal(n2.redis("PUBLISH", names[-1], "result"), 1)
    for count, name in enumerate(names, 1):
        assert_equal(subscriber.read_response(), ["subscribe", name, count])
    assert_equal(subscriber.read_response(), ["message", names[-1], "result"])


@node_case(MODES, [2, 3])
def random_commands_agree_with_redis(node, _mode, protocol):
    choose = random.Random(protocol).choice
    with redis_server() as port:
        clients = [[Connection(at) for at in (node.port, port)] for _ in range(3)]
        for pair in clients:
            for connection in pair:
                connection.call(b"hello", b"%d" % protocol)
        for _ in range(1500):
            channel, other = (choose(["a", "a.1", "b", "b.1"]) for _ in range(2))
            pattern = choose(["a*", "b.?", "b"])  # Redis orders overlapping patterns by hash
            pair = choose(clients)
            commands = choose([
                f"subscribe {channel} {other}", f"unsubscribe {channel} {other}",
                f"psubscribe {pattern}", f"punsubscribe {pattern}", "get k", "ping"
            ] if pair is not clients[0] else [
                f"publish {channel} text", f"multi;incr k;publish {channel} {other};exec",
                f"multi;publish {channel} text;discard", f"multi;publish {channel} text;exec",
                f"pubsub numsub {channel} {other}", "pubsub numpat", f"pubsub channels {channel}",
                "pubsub numsub", "pubsub other", "publish a", "role", "client kill id 0",
                "client kill id 999", "client kill nowhere:1", "client list type other",
                "client list id 999", "client kill type master"]).split(";")
            ours, theirs = (exchange(connection, commands) for connection in pair)
            assert_equal((commands, ours), (commands, theirs))


# A stall of the test machine must not close a link, which would lose messages.
@cluster_case(MODES, flags=["--election-timeout=2000"])
def a_flood_reaches_every_node_in_order_per_publisher(cluster, _mode):
    count, padding = 1500, "x" * 2000  # each publisher fills its window many times
    subscribers = [subscribe(node, "news") for node in cluster.nodes]
    for node in cluster.nodes:
        wait_for_subscribers(node, "news", 3)

    def publish(node):
        return node.pipeline(("PUBLISH", "news", f"{node} {i} {padding}") for i in range(count))

    with ThreadPoolExecutor(3) as pool:
        assert_equal(list(pool.map(publish, cluster.nodes)), [[3] * count] * 3)
    for subscriber in subscribers:
        received = {node.name: [] for node in cluster.nodes}
        for _ in range(3 * count):
            name, number, _ = subscriber.read_response()[2].split()
            received[name].append(int(number))
        assert_equal(list(received.values()), [list(range(count))] * 3)
    assert_equal(cluster.nodes[0].metrics()["capstan_pubsub_published_total"], count)

    n1, n2, n3 = cluster.nodes
    late = subscribe(n1, "late.*", "psubscribe")
    n2.redis("PUBLISH", "late.1", "first")  # n2 need not know of the subscription
    assert_equal(late.read_response(), ["pmessage", "late.*", "late.1", "first"])

    n3.signal(signal.SIGSTOP)
    n1.pipeline(("PUBLISH", "unheard", padding) for _ in range(count))
    n3.kill()
    cluster.start(n3)
    for node in cluster.nodes:
        wait_for_subscribers(node, "news", 2)
    assert_equal(n3.redis("PUBSUB", "CHANNELS"), ["news"])


@cluster_case([AP_IN_CP, CP_IN_AP], flags=["--election-timeout=1000"])
def only_cp_waits_and_subscriptions_end_with_the_quorum(cluster, placement):
    ap, cp = (placement.prefix, "") if placement.mode == "ap" else ("", placement.prefix)
    node, other = cluster.nodes[:2]
    cluster.wait_voters()

    def listen(prefix):
        waiter = node.connect()
        waiter.send_command("BLPOP", prefix + "list", 0)
        return [subscribe(node, prefix + "news"), subscribe(node, f"__keyspace@0__:{prefix}list"),
                waiter]

    ending, lasting = listen(cp), listen(ap)
    eventually_equal(lambda: "blocked_clients:2" in node.redis("INFO"), True)
    cluster.partition(node)
    # Libraries expect no error on a subscription, and do not repeat a refused one.
    assert_equal([[error_word(x) for x in replies_until_closed(one)] for one in ending],
                 [[], [], ["CLUSTERDOWN"]])
    assert_equal(replies_until_closed(subscribe(node, cp + "news")), [])
    assert_equal(error_word(node.redis("PUBLISH", cp + "news", "x", check=False)), "CLUSTERDOWN")
    other.redis("PUBLISH", ap + "news", "lost")
    node.pipeline([("PUBLISH", ap + "news", "local"), ("RPUSH", ap + "list", "job")])
    assert_equal([x.read_response()[-1] for x in lasting], ["local", "rpush", "job"])

    wait_for_subscribers(other, ap + "news", 0)
    cluster.heal()
    wait_for_subscribers(other, ap + "news", 1)
    other.redis("PUBLISH", ap + "news", "healed")
    assert_equal(lasting[0].read_response()[-1], "healed")


@node_case(MODES, auth=True)
def channels_and_clients_obey_permissions(node, _mode):
    login = {"login": ("app", "app")}
    node.api("user_add", user="app", password="app")
    node.api("role_add", role="app")
    node.api("user_grant", user="app", role="app")
    node.api("role_grant", role="app", access="read", key="app/", end="app0")
    secret, own = subscribe(node, "secret"), subscribe(node, "app/*", "psubscribe", **login)
    app = node.connect(**login)
    for line in ("SUBSCRIBE app/a secret", "PSUBSCRIBE ap*", "PSUBSCRIBE *", "PUBLISH app/a x",
                 "PUBSUB NUMSUB secret"):
        assert_equal((line, error_word(call(app, *line.split()))), (line, "NOPERM"))
    assert_equal(call(app, "PUBSUB", "CHANNELS"), [])
    assert_equal([" user=app " in x for x in call(app, "CLIENT", "LIST").splitlines()], [True] * 2)
    assert_equal(call(app, "CLIENT", "KILL", "USER", "root"), 0)

    node.redis("PUBLISH", "app/a", "allowed")
    assert_equal(own.read_response()[-1], "allowed")
    node.api("user_revoke", user="app", role="app")
    node.redis("PUBLISH", "app/a", "revoked")
    assert_equal([error_word(x) for x in replies_until_closed(own)], ["NOPERM"])
    assert_equal(node.redis("CLIENT", "KILL", "TYPE", "pubsub", "USER", "root"), 1)
    assert_equal(replies_until_closed(secret), [])


@node_case(["cp"], flags=["--max-client-memory=16MiB"])
def a_slow_subscriber_is_disconnected(node, _mode):
    slow, fast, publisher = subscribe(node, "news"), subscribe(node, "news"), node.connect()
    for number in range(400):
        call(publisher, "PUBLISH", "news", f"{number:<100000}")
        assert_equal(int(fast.read_response()[2]), number)
    assert_equal(node.metrics()["capstan_client_connections_evicted_total"], 1)
    numbers = [int(message[2]) for message in replies_until_closed(slow)]
    assert_equal(numbers, list(range(len(numbers))))
    wait_for_subscribers(node, "news", 1)


@node_case(["cp"])
def only_valid_and_committed_messages_are_sent(node, _mode):
    subscriber, client = subscribe(node, "news"), node.connect()
    for channel in "__keyspace@0__:k", "+switch-master", "c" * 1025:
        assert_equal(error_word(call(client, "PUBLISH", channel, "x")), "ERR")
    for line in "WATCH k", "SET k 1", "MULTI", "PUBLISH news aborted":
        call(client, *line.split())
    assert_equal(call(client, "EXEC"), None)
    call(client, "PUBLISH", "news", "sent")
    assert_equal(subscriber.read_response()[2], "sent")


@node_case(["cp"], flags=["--max-cluster-version=2"])
def pubsub_needs_cluster_version_3(node, _mode):
    for command in ("PUBLISH", "news", "x"), ("SUBSCRIBE", "news"):
        assert "cluster version 3" in str(node.redis(*command, check=False))
    subscribe(node, "*", "psubscribe")  # keyspace notifications


@node_case(MODES)
def a_killed_waiter_takes_no_element(node, _mode):
    waiter, client = node.connect(), redis.Redis(node.host, node.port)
    call(waiter, "CLIENT", "SETNAME", "worker")
    identity = call(waiter, "CLIENT", "ID")
    waiter.send_command("BLPOP", "jobs", 0)
    eventually_equal(lambda: client.info()["blocked_clients"], 1)
    [row] = client.client_list(client_id=[str(identity)])
    assert_equal([row[field] for field in ("name", "flags", "cmd")], ["worker", "b", "blpop"])
    assert_equal(client.client_info()["id"], client.client_id())
    assert_equal(node.pipeline([("CLIENT", "KILL", row["addr"]), ("RPUSH", "jobs", "a"),
                                ("LLEN", "jobs")]), ["OK", 1, 1])
    assert_equal(replies_until_closed(waiter), [])

    own = node.connect()
    own.send_command("CLIENT", "KILL", "ID", call(own, "CLIENT", "ID"), "SKIPME", "no")
    assert_equal(replies_until_closed(own), [1])


main()
