"""A ready node is useful: it has its backlog and serves the default level."""

import contextlib
import json
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import redis

from cluster import (AP_IN_AP, AP_IN_CP, DEFAULT_AP, LARGE_VALUE, Refused, assert_equal,
                     cluster_case, eventually_equal, happens_within, main, wait_until)

QUORUM = ["--consistency=quorum"]


@contextlib.contextmanager
def load(*nodes, prefix=""):
    """Writes and reads on each node without a pause. Yields the errors."""
    errors, stop = [], threading.Event()

    def run(node):
        connection = node.connect()
        while not stop.wait(0.002):
            for command in ("INCR", "GET"):
                connection.send_command(command, f"{prefix}load/{node}")
                if isinstance(reply := connection.read_response(), Refused):
                    errors.append(str(reply))

    with ThreadPoolExecutor(len(nodes)) as pool:
        clients = [pool.submit(run, node) for node in nodes]
        try:
            yield errors
        finally:
            stop.set()
    for client in clients:
        client.result()


def fill(node, count, prefix=""):
    keys = [f"{prefix}large/{i}" for i in range(count)]
    for key in keys:
        node.redis("SET", key, LARGE_VALUE)
    return keys


def primary_at(node):
    address = node.redis("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
    return address and int(address[1])


def assert_unready(node, cause):
    code, text = node.http("/readyz")
    assert code == 503 and cause in text, text
    code, text = node.http("/health")
    assert code == 503 and cause in json.loads(text)["reason"], text
    assert_equal(node.metrics()["capstan_ready"], 0)
    assert node.http("/livez")[0] == 200
    assert cause in node.cli("status", check=False).stdout
    return True


def restart(cluster, node):
    node.kill()
    return node.start


def pause(cluster, node):
    node.signal(signal.SIGSTOP)
    return lambda: node.signal(signal.SIGCONT)


def partition(cluster, node):
    cluster.partition(node)
    return lambda: node.lab("heal")


@cluster_case([DEFAULT_AP, AP_IN_AP, AP_IN_CP], [restart, pause, partition],
              sample=lambda *case: case in [(DEFAULT_AP, partition), (AP_IN_AP, pause),
                                            (AP_IN_CP, restart)])
def a_returning_node_fetches_its_backlog(cluster, placement, absence):
    n1, n2, n3 = cluster.nodes
    come_back = absence(cluster, n3)
    for node in n1, n2:
        eventually_equal(lambda: node.status(placement)["reachable"], 2)
    time.sleep(1)  # a shorter absence counts as a stall
    keys = fill(n1, 100, placement.prefix)
    for node in n1, n2:
        node.lab("loss", to=[n3.name], loss_percent=100, above_bytes=len(LARGE_VALUE) // 2,
                 for_micros=600_000_000)
    with load(n1, n2, prefix=placement.prefix):
        come_back()
        wait_until(lambda: assert_unready(n3, "that it has missed"), "n3 to report its backlog")
        assert_equal(n3.status()["lifecycle"]["state"], "catching_up")
        for node in n1, n2:
            node.wait_ready()
        assert wait_until(lambda: primary_at(n3) in (n1.port, n2.port))
        assert not happens_within(0.5, lambda: n3.ready() and n3.status()["reachable"] > 1)
        cluster.heal()
        wait_until(lambda: n3.status(placement)["reachable"] == 3 and n3.ready(), "n3 to be ready")
        assert_equal(n3.redis("EXISTS", *keys), len(keys))


@cluster_case(["serve", "keyspace"], on="ap", start=False, flags=["--redis-failover"],
              sample=lambda source: source == "serve")
def an_isolated_node_is_unready_at_quorum(cluster, source):
    for node in cluster.nodes:
        node.flags += QUORUM if source == "serve" else []
    cluster.bootstrap()
    if source == "keyspace":
        cluster.nodes[0].cli("keyspace", "set", "--default", *QUORUM)
    for node in cluster.nodes:
        eventually_equal(lambda: node.status()["consistency"], "quorum")
    port = wait_until(lambda: primary_at(cluster.nodes[0]))
    isolated = next(node for node in cluster.nodes if node.port == port)
    others = cluster.others(isolated)

    cluster.partition(isolated)
    cause = "cannot give the default level quorum, because it reaches 1 of 3 replicas"
    wait_until(lambda: assert_unready(isolated, cause), "the isolated node to be unready")
    assert_equal(isolated.redis("ROLE")[0], "slave")
    assert "role:slave" in isolated.redis("INFO")
    assert_equal(isolated.status()["no_quorum"], "reaches 1 of 3 replicas")
    wait_until(lambda: cause in isolated.log(), "the event quorum_lost")
    eventually_equal(lambda: primary_at(isolated), None)
    for node in others:
        wait_until(lambda: primary_at(node) in [other.port for other in others] and node.ready())
    wait_until(lambda: "\nno quorum: " not in others[0].cli("status", check=False).stdout)
    # A Sentinel client looks for another node only when its connection breaks.
    with contextlib.suppress(redis.ConnectionError):
        raise AssertionError(f"the node replies {isolated.redis('GET', 'k', check=False)}")

    cluster.heal()
    cluster.wait_ready()
    eventually_equal(lambda: isolated.redis("ROLE")[0], "master")


@cluster_case(on="ap")
def an_isolated_node_stays_ready_at_local(cluster):
    n1, n2, n3 = cluster.nodes
    n2.kill()
    n3.kill()
    wait_until(lambda: "\nno quorum: n1 reaches 1 of 3 replicas\n"
               in n1.cli("status", check=False).stdout, "status to report the missing quorum")
    n1.wait_ready()
    assert_equal((n1.redis("ROLE")[0], primary_at(n1)), ("master", n1.port))


@cluster_case(on="ap", size=5, flags=QUORUM)
def disks_are_replaced_while_a_member_is_down(cluster):
    n1, n2, n3, n4, n5 = cluster.nodes
    n3.redis("SET", "k", "v")
    n5.kill()
    for node in n1, n2:
        node.wipe()
        node.start()
        node.wait_ready()
    eventually_equal(lambda: n1.redis("GET", "k"), "v")

    for node in n1, n2:
        node.wipe()
    cluster.start(n1, n2, wait=False)
    for node in n1, n2, n3, n4:
        wait_until(lambda: assert_unready(node, "a rebuilt replica counts only after"))
    wait_until(lambda: "\nno quorum: " in n3.cli("status", check=False).stdout)
    cluster.start()


@cluster_case(["add_first", "remove_first"], [20, 400], on="ap",
              flags=[*QUORUM, "--election-timeout=1000"],
              sample=lambda *case: case == ("add_first", 20))
def replacing_a_dead_node_keeps_the_quorum(cluster, order, values):
    """Follows "Replace a dead node" in docs/how-to.md. A value has 100 kB."""
    n1, n2, n3 = cluster.nodes
    keys = fill(n1, values)
    n3.stop()
    with load(n1, n2) as errors:
        if order == "remove_first":
            cluster.remove(n3)
        n4 = cluster.add(wait=False)
        wait_until(lambda: n4.peer_address in n1.cli("members").stdout, "the addition")
        if order == "add_first":
            wait_until(lambda: f"\n{n4} " in n1.cli("members").stdout, "the end of the copy")
            cluster.remove(n3)
        n4.wait_ready()
    assert_equal(errors, [])
    n1.kill()
    eventually_equal(lambda: n4.redis("EXISTS", *keys), len(keys))


main(jobs=2)
