"""etcd's settings for limits, connections, tokens and logs take effect on running nodes."""

import base64
import contextlib
import http.client
import json
import signal
import socket
import time

import grpc_calls
from cluster import (DEADLINE, HOST, MODES, Cluster, Refused, assert_equal, case, cluster_case,
                     eventually_equal, free_port, main, node_case, wait_until)

MIB = 1 << 20
PUT = "/etcdserverpb.KV/Put"


def encoded(text):
    return base64.b64encode(text.encode()).decode()


def grpc_put(node, key, size):
    """Returns the status name and the error text."""
    message = grpc_calls.encode(PUT, {"key": key.encode(), "value": b"v" * size})
    with grpc_calls.channel(node) as channel:
        return grpc_calls.call(channel, PUT, [message])[:2]


def gateway_put(node, key, size):
    return node.http("/v3/kv/put", {"key": encoded(key), "value": encoded("v" * size)})


def gateway_txn(node, operations):
    puts = [{"request_put": {"key": encoded(f"t/{i}")}} for i in range(operations)]
    return node.http("/v3/kv/txn", {"success": puts})


def assert_sizes(nodes, sizes):
    for node in nodes:
        eventually_equal(lambda: {key: node.redis("STRLEN", key) for key in sizes}, sizes)


@case
def members_with_different_limits_hold_the_same_data():
    with Cluster("cp", flags=["--election-timeout=1000"], start=False) as cluster:
        large, plain, small = cluster.nodes
        large.env = {"ETCD_MAX_REQUEST_BYTES": str(10 * MIB), "ETCD_MAX_TXN_OPS": "1000"}
        small.flags += ["--max-request-bytes=2000", "--max-txn-ops=2"]
        cluster.bootstrap()
        eventually_equal(lambda: gateway_txn(large, 1000)[0], 200)
        sizes = {"big/grpc": 10 * MIB - 100, "big/http": 4 * MIB, "big/resp": 2 * MIB}
        eventually_equal(lambda: grpc_put(large, "big/grpc", sizes["big/grpc"]), ("OK", ""))
        eventually_equal(lambda: gateway_put(large, "big/http", sizes["big/http"])[0], 200)
        wait_until(lambda: large.redis("SET", "big/resp", "v" * sizes["big/resp"], "EX", 9999))

        too_large = "etcdserver: request is too large"
        assert_equal(grpc_put(large, "refused", 10 * MIB), ("INVALID_ARGUMENT", too_large))
        assert_equal(grpc_put(plain, "refused", 3 * MIB)[0], "RESOURCE_EXHAUSTED")
        assert too_large in gateway_put(small, "refused", 2000)[1]
        assert isinstance(small.redis("SET", "refused", "v" * 2001, check=False), Refused)
        for node, operations in (large, 1001), (plain, 129), (small, 3):
            assert "too many operations" in gateway_txn(node, operations)[1]

        sizes["refused"] = 0
        cluster.crash_and_restart()  # replays the WAL
        assert_sizes(cluster.nodes, sizes)
        assert_equal([node.redis("EXISTS", "t/999") for node in cluster.nodes], [1, 1, 1])
        plain.wipe()
        cluster.start()
        assert_sizes([plain], sizes)


@cluster_case(on="cp", flags=["--max-request-bytes=6MiB", "--election-timeout=1000"])
def large_values_survive_mode_switches_and_a_backup(cluster):
    n1, n2, _ = cluster.nodes
    sizes = {"big/a": 5 * MIB}
    eventually_equal(lambda: grpc_put(n1, "big/a", 5 * MIB), ("OK", ""))
    n1.cli("keyspace", "create", "big/", "--mode=ap")
    cluster.wait_ready()
    assert_equal(grpc_put(n1, "big/b", 2 * MIB)[0], "INVALID_ARGUMENT")
    n2.wipe()
    n2.start()
    assert_sizes(cluster.nodes, sizes)
    wait_until(lambda: n1.cli("switch-mode", "big/", "--mode=cp"))
    assert_sizes(cluster.nodes, sizes)
    n1.cli("backup", "saved")
    with Cluster("cp", size=1, start=False) as restored:
        restored.run("restore-backup", cluster.directory / "saved",
                     *restored.nodes[0].serve_flags())
        restored.start()
        assert_sizes(restored.nodes, sizes)


@node_case(on="cp", flags=["--max-request-bytes=4MiB", "--max-txn-ops=200",
                           "--max-cluster-version=1"])
def raised_limits_wait_for_cluster_version_2(node):
    assert "until all members are upgraded" in str(
        node.redis("SET", "k", "v" * 2 * MIB, check=False))
    assert "too many operations" in gateway_txn(node, 129)[1]
    assert_equal(gateway_txn(node, 128)[0], 200)


@node_case(on="cp", flags=["--experimental-watch-progress-notify-interval=1s", "--max-learners=2"])
def progress_interval_and_learner_limit(node):
    request = {"create_request": {"key": encoded("k"), "progress_notify": True}}
    with contextlib.closing(http.client.HTTPConnection(HOST, node.port, timeout=DEADLINE)) as watch:
        watch.request("POST", "/v3/watch", json.dumps(request))
        response = watch.getresponse()
        assert json.loads(response.readline())["result"]["created"]
        assert_equal(list(json.loads(response.readline())["result"]), ["header"])

    def add_learner():
        return node.http("/v3/cluster/member/add",
                         {"peerURLs": [f"http://{HOST}:{free_port()}"], "isLearner": True})
    assert_equal([add_learner()[0], add_learner()[0]], [200, 200])
    assert "too many learner members" in add_learner()[1]


SETTINGS, PING, GOAWAY = 4, 6, 7


def frames_until_close(node, pings):
    """Sends the HTTP/2 preface and pings, answers nothing, and returns (type, flags, payload)."""
    def frame(kind, payload):
        return len(payload).to_bytes(3) + bytes([kind, 0, 0, 0, 0, 0]) + payload

    with socket.create_connection((HOST, node.port), DEADLINE) as connection:
        connection.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(SETTINGS, b"")
                           + pings * frame(PING, bytes(8)))
        stream, frames = connection.makefile("rb"), []
        while header := stream.read(9):
            frames.append((header[3], header[4], stream.read(int.from_bytes(header[:3]))))
        return frames


@node_case(on="cp", flags=["--max-concurrent-streams=7", "--grpc-keepalive-interval=300ms",
                           "--grpc-keepalive-timeout=300ms", "--grpc-keepalive-min-time=5s",
                           "--enable-grpc-gateway=false"])
def grpc_settings(node):
    frames = frames_until_close(node, pings=3)
    assert bytes([0, 3, 0, 0, 0, 7]) in frames[0][2], frames
    assert_equal(frames[-1][:2], (PING, 0))
    kind, _, payload = frames_until_close(node, pings=4)[-1]
    assert_equal((kind, payload[4:]), (GOAWAY, bytes([0, 0, 0, 11]) + b"too_many_pings"))
    assert_equal(gateway_put(node, "k", 1)[0], 404)
    assert_equal(grpc_put(node, "k", 1), ("OK", ""))


@case(MODES)
def jwt_tokens_expire_while_in_use_and_depend_on_the_key(mode):
    with Cluster(mode, size=1, auth=True, start=False) as cluster:
        node, key = cluster.nodes[0], cluster.directory / "jwt.pem"

        def use_key(ttl, new):
            if new:
                cluster.run("genpkey", "-algorithm=ed25519", "-out", key, program="openssl")
            node.env = {"ETCD_AUTH_TOKEN": f"jwt,priv-key={key},sign-method=EdDSA,ttl={ttl}"}

        def log_in():
            user, password = cluster.login
            return node.json("/v3/auth/authenticate", {"name": user, "password": password},
                             login=False)["token"]

        def read(token):
            return node.http("/v3/kv/range", {"key": encoded("k")}, {"Authorization": token})

        use_key("1h", new=True)
        cluster.bootstrap()
        token = log_in()
        cluster.restart()
        assert_equal(read(token)[0], 200)
        use_key("1h", new=True)
        cluster.restart()
        assert "invalid auth token" in read(token)[1]

        use_key("2s", new=False)
        node.restart()
        node.wait_ready()
        started = time.monotonic()
        token = log_in()
        wait_until(lambda: "invalid auth token" in read(token)[1], "the token to expire")
        assert time.monotonic() - started > 1.9


@case
def jwt_options_are_validated():
    with Cluster("cp", size=1, start=False) as cluster:
        for command in ("genpkey -algorithm=ed25519 -out a", "genpkey -algorithm=ed25519 -out b",
                        "pkey -in a -pubout -out a.pub"):
            cluster.run(*command.split(), program="openssl")
        for options, message in {
            "priv-key=a,pub-key=a.pub,sign-method=EdDSA": "",
            "priv-key=a,sign-method=HS256": "",
            "priv-key=b,pub-key=a.pub,sign-method=EdDSA": "not the public key of priv-key",
            "priv-key=a,sign-method=RS256": "not a key for RS256",
            "priv-key=a.pub,sign-method=EdDSA": "not an unencrypted PEM private key",
            "priv-key=missing,sign-method=EdDSA": "No such file",
            "priv-key=a,sign-method=none": "sign-method must be",
            "priv-key=a,sign-method=EdDSA,ttl=10": "ttl must be",
            "pub-key=a.pub,sign-method=EdDSA": "requires priv-key",
        }.items():
            shown = cluster.run("config", "show", "--mode=cp", f"--auth-token=jwt,{options}",
                                check=False)
            assert_equal((shown.returncode, message in shown.stderr), (2 if message else 0, True))


@case
def log_file_is_written_and_reopened():
    with Cluster("cp", size=1, start=False) as cluster:
        node, path = cluster.nodes[0], cluster.directory / "server.log"
        node.flags += [f"--log-outputs={path}", "--max-wals=5"]
        cluster.bootstrap()
        assert "--max-wals has no effect" in path.read_text()
        assert "--max-wals" not in node.log()
        path.rename(path.with_suffix(".1"))
        node.signal(signal.SIGHUP)
        wait_until(lambda: "reloaded" in path.read_text(), "the new log file")


@case
def unsupported_variable_stops_the_start_and_version_does_not():
    with Cluster("cp", size=1, start=False) as cluster:
        node, env = cluster.nodes[0], {"ETCD_FORCE_NEW_CLUSTER": "true"}
        done = cluster.run("serve", *node.serve_flags(), env=env, check=False)
        assert_equal(done.returncode, 2)
        assert "ETCD_FORCE_NEW_CLUSTER is not supported" in done.stderr
        assert not node.data.exists()
        assert "\netcd Version: 3." in cluster.run("serve", "--version", env=env).stdout


main(jobs=2)
