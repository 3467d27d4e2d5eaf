"""Connections stay within the node's memory and descriptors, and half-closed ones finish."""

import contextlib
import json
import resource
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor

import grpc_calls
from cluster import (DEADLINE, HOST, MODES, Cluster, assert_equal, case, cluster_case,
                     eventually_equal, main, wait_until)

VALUE = "v" * 1_000_000
GET = {"op": "get", "key": "k"}
RANGE = "/etcdserverpb.KV/Range"


def post(path, **body):
    text = json.dumps(body)
    return f"POST {path} HTTP/1.1\r\nHost: x\r\nContent-Length: {len(text)}\r\n\r\n{text}".encode()


READS = {"redis": b"GET k\r\n", "http": post("/api/v1/kv", op="get", key="k")}


@contextlib.contextmanager
def limited_node(mode, *limits, flags=()):
    """Yields the node and a function that opens a socket and sends what fits into it."""
    with (Cluster(mode, size=1, flags=flags, start=False) as cluster,
          contextlib.ExitStack() as stack):
        node, = cluster.nodes
        node.prefix = ["prlimit", f"--data={1 << 30}", "--core=0", *limits]
        cluster.bootstrap()
        node.redis("SET", "k", VALUE)

        def connect(data=b"", port=node.port):
            connection = stack.enter_context(socket.create_connection((HOST, port), DEADLINE))
            with contextlib.suppress(ConnectionError):
                connection.send(data)
            return connection

        yield node, connect
        node.check_running()


def send_and_half_close(connection, data):
    with ThreadPoolExecutor() as pool, connection.makefile("rb") as replies:
        reply = pool.submit(replies.read)
        connection.sendall(data)
        connection.shutdown(socket.SHUT_WR)
        return reply.result()


@case(MODES)
def idle_connections_leave_descriptors_for_storage(mode):
    with limited_node(mode, "--nofile=1024") as (node, connect):
        writer = node.connect()
        writer.connect()
        for _ in range(1100):
            connect()
            connect(port=node.port + 1)
        for _ in range(20):
            writer.send_command("SET", "k", VALUE)
            assert_equal(writer.read_response(), "OK")
        assert_equal(node.metrics()["process_max_fds"], 1024)


@case
def surplus_clients_are_told_why():
    with limited_node("ap", "--nofile=1024:4096", flags=["--max-clients=5"]) as (node, connect):
        for _ in range(5):
            wait_until(lambda: connect(b"PING\r\n").recv(99) == b"+PONG\r\n")
        assert_equal(connect(b"PING\r\n").recv(99), b"-ERR max number of clients reached\r\n")
        assert b"--max-clients" in connect(READS["http"]).recv(999)
        assert_equal(node.metrics()["process_max_fds"], 4096)
        sockets = ["ss", "-Hnto", "state", "established", f"sport = :{node.port}"]
        wait_until(lambda: subprocess.check_output(sockets).count(b"keepalive") >= 5)


@case(MODES, ["redis", "http", "grpc"], [2, 300],
      sample=lambda mode, protocol, clients: mode == "cp" and clients == 2)
def unread_replies_do_not_exhaust_memory(mode, protocol, clients):
    with limited_node(mode) as (node, connect), grpc_calls.channel(node) as channel:
        if protocol == "grpc":
            message = grpc_calls.encode(RANGE, {"key": b"k"})
            unread = [channel.unary_stream(RANGE)(message) for _ in range(1200 + clients)]
        else:
            unread = [connect(READS[protocol] * 1000) for _ in range(clients)]
        for _ in range(10):
            assert node.redis("GET", "k") == VALUE, f"beside {len(unread)} unread connections"


@case(MODES, sample=lambda mode: mode == "ap")
def probes_do_not_queue_behind_unread_replies(mode):
    """Without the exemption, each probe waits until the node has closed all 60 connections."""
    with (limited_node(mode, flags=["--max-client-memory=16MiB"]) as (node, connect),
          grpc_calls.channel(node) as channel):
        node.pipeline(("HSET", "h", field, VALUE) for field in range(12))
        for _ in range(60):
            connect(b"HGETALL h\r\n")
        assert_equal(node.redis("PING"), "PONG")
        assert_equal(node.http("/livez")[0], 200)
        assert_equal(grpc_calls.call(channel, "/grpc.health.v1.Health/Check", [b""])[0], "OK")
        assert node.metrics()["capstan_client_connections_evicted_total"] < 30


@case(MODES)
def a_client_that_reads_gets_every_large_reply(mode):
    with limited_node(mode, flags=["--max-client-memory=16MiB"]) as (node, connect):
        for request in READS.values():
            assert_equal(send_and_half_close(connect(), request * 40).count(VALUE.encode()), 40)
        with grpc_calls.channel(node) as channel:
            for key in ({"key": b"k"}, {"key": b"k", "range_end": b"l"}):
                call, message = channel.unary_unary(RANGE), grpc_calls.encode(RANGE, key)
                replies = [call.future(message, timeout=DEADLINE) for _ in range(40)]
                assert all(len(reply.result()) > len(VALUE) for reply in replies)


@case(MODES, sample=lambda _: False)
def incomplete_requests_do_not_block_other_clients(mode):
    with limited_node(mode) as (node, connect):
        for _ in range(400):
            connect(b"*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$1500000\r\n" + VALUE.encode())
        assert_equal(node.redis("SET", "k", VALUE), "OK")


@case(MODES)
def escaping_does_not_multiply_a_reply(mode):
    with limited_node(mode) as (node, _):
        node.redis("SET", "k", "\1" * 1_000_000)  # six bytes each in JSON
        status, text = node.http("/api/v1/kv", {"op": "txn", "success": [GET] * 60})
        assert status == 400 and "--max-reply-bytes" in text, text[:200]


@case(MODES)
def half_closed_connections_finish(mode):
    with limited_node(mode) as (_, connect):
        assert_equal(send_and_half_close(connect(), b"SET a 1\r\n" * 20_000), b"+OK\r\n" * 20_000)
        assert_equal(send_and_half_close(connect(), b"SET a 2\r\nGET a\r\n" * 50 + b"*2\r\n$3"),
                     b"+OK\r\n$1\r\n2\r\n" * 50)
        puts = post("/api/v1/kv", op="put", key="a", value="3") * 2000
        assert_equal(send_and_half_close(connect(), puts).count(b"HTTP/1.1 200"), 2000)
        assert b"subscribe" in send_and_half_close(connect(), b"SUBSCRIBE __keyspace@0__:a\r\n")


@case
def a_client_that_leaves_stops_waiting_for_a_lock():
    with limited_node("cp") as (node, connect):
        def claims():
            return node.api("get", key="l/", prefix=True)["count"]

        node.json("/v3/lock/lock", {"name": "bA=="})
        waiter = connect(post("/v3/lock/lock", name="bA=="))
        eventually_equal(claims, 2)
        waiter.close()
        eventually_equal(claims, 1, seconds=30)  # the claim's own lease lasts 60 s


@cluster_case(on="ap", size=1)
def members_without_a_name_have_distinct_series(cluster):
    node, = cluster.nodes
    for _ in range(2):
        node.cli("members", "add", cluster.new_node().peer_address)
    lines = node.http("/metrics")[1].splitlines()
    series = [x.rsplit(" ", 1)[0] for x in lines if "peer=" in x]
    assert series and len(series) == len(set(series)), series


@case(["--wal-segment-bytes=1610612736", "--max-clients=0", "--cors=example.com",
       "--host-whitelist=a:1"])
def an_invalid_limit_is_a_usage_error(flag):
    with Cluster("ap", size=1, flags=[flag], start=False) as cluster:
        done = cluster.run("serve", *cluster.nodes[0].serve_flags(), check=False)
        assert done.returncode == 2 and flag.split("=")[1] in done.stderr, done


_, descriptors = resource.getrlimit(resource.RLIMIT_NOFILE)
resource.setrlimit(resource.RLIMIT_NOFILE, (descriptors, descriptors))
main(jobs=2)
