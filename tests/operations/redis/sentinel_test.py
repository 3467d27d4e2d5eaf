"""Sentinel discovery, and the failover of stock Redis clients."""

import contextlib
import itertools
import subprocess
import threading
import time
from pathlib import Path

import redis
from redis.sentinel import Sentinel

from cluster import (DEADLINE, MODES, Cluster, assert_equal, case, cluster_case, eventually_equal,
                     main, wait_until)


def primary_at(node, name="mymaster"):
    address = node.redis("SENTINEL", "GET-MASTER-ADDR-BY-NAME", name, login=False)
    return address and ":".join(address)


def agreed_primary(nodes, name="mymaster"):
    return wait_until(lambda: [node for node in nodes
                               if {primary_at(x, name) for x in nodes} == {node.address}],
                      "one primary")[0]


class Queue:
    """Records the jobs that a client library has sent and received."""

    def __init__(self):
        self.sent, self.received, self.errors = [], [], []

    def wait_for_a_new_job(self):
        newest = len(self.sent)  # it may be in flight already
        deadline = time.monotonic() + DEADLINE
        while not self.received or self.received[-1] <= newest:
            assert not self.errors, self.errors
            assert time.monotonic() < deadline, "the queue did not resume"
            time.sleep(0.01)


@contextlib.contextmanager
def ioredis(nodes, queue):
    def read():
        for event, job in map(str.split, process.stdout):
            getattr(queue, event).append(int(job))
        queue.errors.append("the client exited")

    script = Path(__file__).with_name("sentinel_worker.cjs")
    with subprocess.Popen(["node", script, *(str(node.port) for node in nodes)],
                          stdout=subprocess.PIPE, text=True) as process:
        reader = threading.Thread(target=read)
        reader.start()
        try:
            yield
        finally:
            process.kill()
            reader.join()


@contextlib.contextmanager
def redis_py(nodes, queue):
    stopped = threading.Event()

    def produce(client):
        client.rpush("redis_py/jobs", len(queue.sent))
        queue.sent.append(len(queue.sent))
        stopped.wait(0.02)

    def consume(client):
        queue.received.append(int(client.blmove("redis_py/jobs", "redis_py/done", 0)))

    def repeat(step):
        client = Sentinel([(node.host, node.port) for node in nodes]).master_for("mymaster")
        while not stopped.is_set():
            try:
                step(client)
            except redis.ConnectionError:
                stopped.wait(0.02)
            except redis.RedisError as error:
                queue.errors.append(error)

    for step in produce, consume:
        threading.Thread(target=repeat, args=[step], daemon=True).start()
    try:
        yield
    finally:
        stopped.set()


@cluster_case([ioredis, redis_py], [1, 10], on="cp", sample=lambda _library, rounds: rounds == 1)
def a_queue_survives_the_loss_of_its_primary(cluster, library, rounds):
    faults = {"kill": lambda node: node.kill(), "isolation": cluster.partition,
              "stop": lambda node: node.stop()}
    queue, outages = Queue(), dict.fromkeys(faults, 0)
    with library(cluster.nodes, queue):
        for _, fault in itertools.product(range(rounds), faults):
            leader = agreed_primary(cluster.nodes)
            for node in cluster.others(leader):  # so that the fault strikes the client's node
                node.redis("CLIENT", "KILL", "TYPE", "normal")
            queue.wait_for_a_new_job()
            start = time.monotonic()
            faults[fault](leader)
            queue.wait_for_a_new_job()
            outages[fault] = max(outages[fault], round(time.monotonic() - start, 2))
            cluster.heal()
            cluster.start()
        acknowledged = set(queue.sent)
        queue.wait_for_a_new_job()
    done = wait_until(lambda: leader.redis("LRANGE", f"{library.__name__}/done", 0, -1))
    assert_equal(acknowledged - set(map(int, done)), set())
    print(f"  {len(acknowledged)} jobs; longest outages in seconds: {outages}")


@cluster_case(MODES, flags=["--sentinel-name=shop"], auth=True)
def the_nodes_agree_on_a_primary_and_announce_the_next(cluster, mode):
    subscribers = {node: node.connect(login=False) for node in cluster.nodes}
    for connection in subscribers.values():
        connection.send_command("SUBSCRIBE", "+switch-master")
        connection.read_response()
    if mode == "cp":
        wait_until(lambda: agreed_primary(cluster.nodes, "shop") is cluster.leader())
    first = agreed_primary(cluster.nodes, "shop")
    observer = cluster.others(first)[0]
    assert_equal(primary_at(observer, "mymaster"), None)
    client = redis.Redis(observer.host, observer.port)
    assert_equal({row["port"] for row in client.sentinel_sentinels("shop")},
                 {node.port for node in cluster.others(observer)})
    assert_equal(client.sentinel_slaves("shop"), [])
    eventually_equal(lambda: client.sentinel_master("shop")["num-other-sentinels"], 2)

    events = subscribers[observer]
    first.kill()
    second = agreed_primary(cluster.running(), "shop")
    while not (event := events.read_response()[2]).endswith(f"{second.host} {second.port}"):
        pass
    assert event.startswith(f"shop {first.host} ") and len(event.split()) == 5, event


@case
def a_node_without_a_quorum_is_not_a_master():
    with Cluster("cp", start=False) as cluster:
        plain, closing, _ = cluster.nodes
        closing.flags.append("--redis-failover")
        cluster.bootstrap()
        eventually_equal(lambda: plain.redis("ROLE"), ["master", 0, []])
        for node in plain, closing:
            cluster.partition(node)
            eventually_equal(lambda: node.redis("ROLE")[0], "slave")
            assert "role:slave" in node.redis("INFO", "replication")
        error, pong = plain.pipeline([("SET", "k", 1), ("PING",)], check=False)
        assert_equal((str(error).split()[0], pong), ("CLUSTERDOWN", "PONG"))
        assert_equal(plain.pipeline([("SET", "k", 1), ("WAIT", 1, 100)], check=False)[1], 0)
        assert_equal(plain.redis("WAIT", 1, 100), 0)

        connection = closing.connect()
        connection.send_packed_command(connection.pack_commands([("PING",), ("SET", "k", 1)]))
        assert_equal(connection.read_response(), "PONG")
        with contextlib.suppress(redis.ConnectionError):
            raise AssertionError(f"got a reply: {connection.read_response()}")
        eventually_equal(lambda: primary_at(plain), None)
        cluster.heal()
        eventually_equal(lambda: plain.redis("ROLE")[0], "master")


@cluster_case(["leader", "follower"], on="cp")
def an_isolated_node_sends_predis_to_the_others(cluster, role):
    isolated = cluster.leader() if role == "leader" else cluster.others(cluster.leader())[0]
    cluster.partition(isolated)
    eventually_equal(lambda: primary_at(isolated), None)
    query = ("SENTINEL", "get-master-addr-by-name")
    eventually_equal(lambda: {":".join(x) for x in isolated.pipeline([(*query, "mymaster")] * 40)},
                     {node.address for node in cluster.others(isolated)})
    assert_equal(isolated.redis(*query, "unknown"), None)


@case
def a_witness_names_the_leader_and_is_not_a_master():
    with Cluster("cp", flags=["--witness=n3"], start=False) as cluster:
        cluster.start(wait=False)
        witness = cluster.nodes[2]
        witness.wait_ready()
        assert_equal(witness.redis("ROLE")[0], "slave")
        assert "witness" in str(witness.redis("SUBSCRIBE", "news", check=False))
        primary = agreed_primary(cluster.nodes)
        assert primary is not witness
        assert "failover=1" in primary.redis("CLIENT", "LIST")


@cluster_case(on="cp", flags=["--redis-failover", "--heartbeat-interval=100",
                              "--election-timeout=1000"])
def a_pop_that_commits_after_its_connection_closed_is_returned(cluster):
    leader = cluster.leader()
    followers = cluster.others(leader)
    leader.pipeline([("RPUSH", "l", "a", "b", "c", "d"), ("ZADD", "z", 0.1, "a", 2, "b")])
    reads = [("LRANGE", "l", 0, -1), ("ZRANGE", "z", 0, -1, "WITHSCORES")]
    before = leader.pipeline(reads)
    pops = {leader.connect(): pop for pop in [
        ("BRPOP", "l", 0), ("BLMPOP", 0, 1, "l", "LEFT", "COUNT", 2), ("BZPOPMIN", "z", 0)]}
    # The followers get the entries, but the leader misses their acknowledgements.
    leader.lab("drop", drops=[{"peer": x.name, "in": True, "out": False} for x in followers])
    for connection, pop in pops.items():
        connection.send_command(*pop)
    for connection in pops:
        with contextlib.suppress(redis.ConnectionError):
            raise AssertionError(f"the connection stayed open: {connection.read_response()}")
    eventually_equal(lambda: followers[0].pipeline(reads), [["c"], ["b", "2"]])
    cluster.heal()
    eventually_equal(lambda: followers[0].pipeline(reads), before)
    assert_equal(wait_until(lambda: leader.redis("BRPOP", "l", 0)), ["l", "d"])
    time.sleep(0.5)
    assert_equal(followers[0].redis(*reads[0]), ["a", "b", "c"])


main()
