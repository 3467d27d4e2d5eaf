"""The parts of etcd's API that are newer than 3.4. Expected values come from etcd 3.5.16, and from
the sources of 3.6 and 3.7."""

import base64
import json
import socket
import struct
import time
from concurrent.futures import ThreadPoolExecutor

import grpc

import grpc_calls
from cluster import (AP_IN_CP, DEADLINE, HOST, MODES, ROOT_LOGIN, assert_equal, cluster_case, main,
                     node_case, wait_until)

KEY = {"key": "aw=="}  # "k"
# A test vector of crypt_blowfish, for the password "U*U".
BCRYPT = b"$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW"
TEXT, CLOSE, PING, PONG = 1, 8, 9, 10


class WebSocket:
    def __init__(self, node, headers=""):
        self.socket = socket.create_connection((HOST, node.port), DEADLINE)
        self.input = self.socket.makefile("rb")
        self.socket.sendall(
            f"GET /v3/watch HTTP/1.1\r\nHost: {HOST}\r\nUpgrade: websocket\r\nConnection: Upgrade"
            "\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\n"
            f"{headers}\r\n".encode())
        head = b"".join(iter(self.input.readline, b"\r\n"))
        # The key and its answer are the example of RFC 6455.
        assert b" 101 " in head and b"Accept: s3pPLMBiTxaQ9kYGzzhZRbK+xOo=" in head, head

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.input.close()
        self.socket.close()

    def send_frame(self, opcode, payload, last=True):
        assert len(payload) < 126
        self.socket.sendall(bytes([last << 7 | opcode, 0x80 | len(payload), 1, 1, 1, 1,
                                   *(byte ^ 1 for byte in payload)]))

    def frame(self):
        first, length = self.input.read(2)
        if length == 126:
            length, = struct.unpack(">H", self.input.read(2))
        return first & 15, self.input.read(length)

    def result(self):
        return json.loads(self.frame()[1])["result"]

    def ask(self, **request):
        self.send_frame(TEXT, json.dumps(request).encode())
        return self.result()


def login(node, user, password):
    return node.json("/v3/auth/authenticate", {"name": user, "password": password},
                     login=False)["token"]


@cluster_case(on="cp")
def an_isolated_member_holds_gateway_requests_and_stays_live(cluster):
    node = cluster.others(cluster.leader())[0]
    cluster.partition(node)
    wait_until(lambda: "no_quorum" in node.http("/api/v1/kv", {"op": "get", "key": "k"})[1])
    assert_equal(node.http("/health"), (503, '{"health":"false","reason":"RAFT NO LEADER"}'))
    assert_equal(node.http("/health?exclude=NOSPACE&serializable=true")[0], 200)
    assert_equal(node.http("/readyz?exclude=linearizable_read")[0], 200)
    assert_equal(node.http("/v3/kv/range", KEY | {"serializable": True})[0], 200)
    assert_equal(node.http("/v3/kv/put", KEY, {"Grpc-Metadata-Hasleader": "true"})[0], 503)
    with ThreadPoolExecutor() as pool:
        held = pool.submit(node.http, "/v3/kv/put", KEY)
        try:
            reply = node.http("/v3/kv/put", {"key": "Z29uZQ=="}, timeout=0.5)
            raise AssertionError(f"the request was not held: {reply}")
        except TimeoutError:
            pass
        assert not held.done()
        cluster.heal()
        assert_equal(held.result()[0], 200)
    assert_equal(node.pipeline([("GET", "k"), ("GET", "gone")]), ["", None])


@node_case(on="cp", flags=["--quota-backend-bytes=1073741824"])
def maintenance_replies_have_the_fields_of_3_6(node):
    status = node.json("/v3/maintenance/status", {})
    assert_equal([status[name] for name in ("storageVersion", "dbSizeQuota", "downgradeInfo")],
                 ["3.6.0", "1073741824", {}])
    assert_equal(node.json("/version")["etcdserver"], status["version"])
    assert f'etcd_server_version{{server_version="{status["version"]}"}}' in node.metrics()
    assert_equal(node.json("/debug/vars")["raft.status"]["raftState"], "StateLeader")
    assert "header" in node.json("/v3/maintenance/alarm", {})
    node.pipeline([("SET", "k", "1"), ("SET", "k", "2")])
    for asked, hashed in (0, "3"), (2, "2"):
        assert_equal(node.json("/v3/maintenance/hashkv", {"revision": asked})["hash_revision"],
                     hashed)
    first = json.loads(node.http("/v3/maintenance/snapshot", {})[1].splitlines()[0])
    assert_equal(first["result"]["version"], "3.6.0")
    for request, code, text in [({"version": "3.5"}, 3, "invalid downgrade target version"),
                                ({"version": "x"}, 3, "wrong downgrade target version format"),
                                ({"action": "CANCEL"}, 9, "no inflight downgrade job")]:
        error = json.loads(node.http("/v3/maintenance/downgrade", request)[1])
        assert_equal((error["code"], error["message"]), (code, "etcdserver: " + text))


@node_case(on="cp")
def unknown_json_fields_must_be_empty(node):
    for value in None, False, 0, "", [], {}:
        node.json("/v3/kv/txn", {"success": [{"request_put": KEY | {"new": value}}]})
    for value in True, 1, "x", [0], {"a": 1}:
        assert_equal(node.http("/v3/kv/put", KEY | {"new": value})[0], 400)


@node_case(MODES)
def a_watch_works_over_a_websocket(node, _mode):
    with WebSocket(node) as watch:
        assert watch.ask(create_request=KEY)["created"]
        node.redis("SET", "k", "v")
        event = watch.result()["events"][0]["kv"]
        assert_equal(event["value"], "dg==")
        watch.send_frame(TEXT, b'{"progress_', last=False)
        watch.send_frame(PING, b"alive?")
        assert_equal(watch.frame(), (PONG, b"alive?"))
        watch.send_frame(0, b'request":{}}')
        assert_equal(watch.result()["header"]["revision"], event["mod_revision"])
        assert watch.ask(cancel_request={})["canceled"]
        refused = watch.ask(create_request=KEY | {"start_revision": -1})
        assert "compacted" in refused["cancel_reason"]
        watch.send_frame(TEXT, b"not JSON")
        assert_equal(json.loads(watch.frame()[1])["error"]["http_code"], 400)
        assert_equal((watch.frame(), watch.input.read()), ((CLOSE, struct.pack(">H", 1000)), b""))
    with WebSocket(node) as watch:
        watch.socket.sendall(b"\x81\xff" + struct.pack(">QI", 1 << 40, 0) + b"x")
        assert_equal(watch.frame(), (CLOSE, struct.pack(">H", 1009)))
    assert_equal(node.http("/v3/watch")[0], 405)
    assert_equal(node.http("/v3/watch", None, {"Upgrade": "websocket"})[0], 400)


@node_case(on=AP_IN_CP)
def withheld_progress_does_not_reach_a_watch_on_another_keyspace(node):
    def watch_request(key, **fields):
        return {"key": base64.b64encode(key.encode()).decode(), **fields}

    revision = node.api("put", key="cp", value="")["header"]["revision"]
    with WebSocket(node) as watch:
        watch.ask(create_request=watch_request("cp", start_revision=revision + 1, watch_id=1))
        watch.send_frame(TEXT, b'{"progress_request":{}}')
        assert watch.ask(create_request=watch_request(AP_IN_CP.prefix, watch_id=2))["created"]
        for _ in range(2):
            node.redis("SET", "cp", "v")
            assert "events" in watch.result()


@node_case(MODES, auth=True, flags=["--auth-token-ttl=2"])
def a_watch_needs_a_valid_token(node, _mode):
    def cancel_reason(headers):
        with WebSocket(node, headers) as watch:
            return watch.ask(create_request=KEY).get("cancel_reason", "")

    assert "permission denied" in cancel_reason("")
    headers = f"Sec-WebSocket-Protocol: Bearer, {login(node, *ROOT_LOGIN)}\r\n"
    assert_equal(cancel_reason(headers), "")

    def reason_after_a_pause():
        time.sleep(3)  # each use extends the token's life
        return cancel_reason(headers)

    assert_equal(wait_until(reason_after_a_pause),
                 "rpc error: code = Unauthenticated desc = etcdserver: invalid auth token")


def hashed(user, bcrypt):
    return {"name": user, "hashedPassword": base64.b64encode(bcrypt).decode()}


@node_case(MODES, auth=True)
def a_bcrypt_hash_can_replace_the_password(node, _mode):
    node.json("/v3/auth/user/add", hashed("added", BCRYPT))
    node.json("/v3/auth/user/add", {"name": "changed", "password": "old"})
    node.json("/v3/auth/user/changepw", hashed("changed", BCRYPT))
    node.restart()
    node.wait_ready()
    for user in "added", "changed":
        assert login(node, user, "U*U")
        for wrong in "old", "U*U\0x", "", BCRYPT.decode():
            assert_equal(node.http("/v3/auth/authenticate", {"name": user, "password": wrong})[0],
                         400)
    headers = {"Authorization": login(node, *ROOT_LOGIN)}
    for request in (hashed("u", BCRYPT.replace(b"$05$", b"$15$")), hashed("u", BCRYPT[:-1]),
                    hashed("u", BCRYPT) | {"password": "p"}, {"name": "u", "hashedPassword": "!"}):
        code, text = node.http("/v3/auth/user/add", request, headers)
        assert code == 400 and "hashedPassword" in text, text


@node_case(on="cp", flags=["--max-cluster-version=1"])
def a_bcrypt_hash_needs_cluster_version_2(node):
    assert "cluster version 2" in node.http("/v3/auth/user/add", hashed("u", BCRYPT))[1]


@node_case(on="cp")
def grpc_requests_may_use_gzip(node):
    put, watch = "/etcdserverpb.KV/Put", "/etcdserverpb.Watch/Watch"
    with grpc.insecure_channel(node.address, [("grpc.enable_http_proxy", 0)],
                               compression=grpc.Compression.Gzip) as channel:
        def call(path, request):
            return grpc_calls.call(channel, path, [grpc_calls.encode(path, request)])

        assert_equal(call(put, {"key": b"k", "value": b"v" * 1_000_000})[0], "OK")
        assert_equal(node.redis("STRLEN", "k"), 1_000_000)
        assert node.metrics()["etcd_network_client_grpc_received_bytes_total"] < 100_000
        assert_equal(call(watch, {"create_request": {"key": b"k" * 1000}})[0], "OK")
        large = {"key": b"k" * 10_000_000}
        for path, request in (put, large), (watch, {"create_request": large}):
            code, text, _ = call(path, request)
            assert code == "RESOURCE_EXHAUSTED" and "after decompression" in text, (code, text)


@node_case(MODES)
def range_stream_chunks_merge_to_the_range_reply(node, _mode):
    node.pipeline(("SET", f"k{number:02}", "v" * 200_000) for number in range(40))
    with grpc_calls.channel(node) as channel:
        def call(method, request):
            path = "/etcdserverpb.KV/" + method
            code, text, replies = grpc_calls.call(channel, path, [grpc_calls.encode(path, request)],
                                                  replies=None)
            assert_equal((code, text), ("OK", ""))
            return [grpc_calls.decode(f"etcdserverpb.{method}Response", x) for x in replies]

        everything = {"key": b"k", "range_end": b"l"}
        assert len(call("RangeStream", everything)) > 1
        for request in (everything, everything | {"limit": 30}, everything | {"count_only": True},
                        everything | {"sort_order": "DESCEND", "limit": 2}, {"key": b"none"}):
            *earlier, last = [reply.range_response for reply in call("RangeStream", request)]
            assert not any(chunk.HasField("header") or chunk.count for chunk in earlier)
            merged = type(last)()
            for chunk in *earlier, last:
                merged.MergeFrom(chunk)
            assert [merged] == call("Range", request), request


main()
