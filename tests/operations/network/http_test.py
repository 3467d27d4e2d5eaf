"""HTTP limits, the origin check, reverse proxies, and request forms that etcd 3.4 accepts."""

import base64
import copy
import re
import shutil
import socket
import subprocess
from pathlib import Path

import grpc_calls
from cluster import (DEADLINE, HOST, Cluster, Skip, assert_equal, case, free_port, main, node_case,
                     wait_until)

PUT = {"key": "aw==", "value": "dg=="}
BROWSER = {"User-Agent": "Mozilla/5.0 AppleWebKit/537.36 (KHTML, like Gecko) Chrome/120.0"}


def exchange(node, head, body="", until=None):
    with socket.create_connection((HOST, node.port), DEADLINE) as connection:
        connection.sendall(f"{head}\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
        reply = ""
        while not (until and until in reply) and (piece := connection.recv(65536)):
            reply += piece.decode()
        return reply


@node_case(on="cp")
def deep_json_is_refused(node):
    body = '{"op":"keyspace_switch","prefix":"a","mode":"cp","without":'
    for path in ("/api/v1/kv", "/api/v1/lab", "/v3/kv/txn"):
        reply = exchange(node, f"POST {path} HTTP/1.0", body + "[" * 100_000 + "]" * 100_000 + "}")
        assert " 400 " in reply and "64 nesting levels" in reply, reply


@node_case(on="cp")
def every_route_checks_origin_and_host(node):
    assert_equal(node.http("/v3/kv/put", PUT, {"Origin": "http://other.test"})[0], 403)
    for route in node.json("/api/v1/routes")["http"]:
        body = PUT if route["method"] == "POST" else None
        for headers in ({"Origin": "http://other.test"}, {"Origin": "null"},
                        {"Origin": "http://rebound.test", "Host": "rebound.test"},
                        BROWSER | {"Host": "rebound.test"}):
            assert_equal((route, node.http(route["path"], body, headers)[0]), (route, 403))
    assert node.redis("GET", "k") is None
    assert_equal(node.http("/v3/kv/put", PUT, {"Host": "any.test"})[0], 200)  # not a browser
    node.flags += ["--cors=http://other.test", "--host-whitelist=known.test"]
    node.restart()
    node.wait_ready()
    for headers in ({"Origin": "http://other.test"}, BROWSER | {"Host": "known.test:80"}):
        assert_equal(node.http("/v3/kv/put", PUT, headers)[0], 200)


@node_case(on="cp")
def base64_may_be_wrapped(node):
    node.json("/v3/kv/put", PUT | {"value": base64.encodebytes(b"v" * 100).decode()})
    assert_equal(node.redis("GET", "k"), "v" * 100)


@node_case(on="cp")
def http_1_0_has_keep_alive_and_no_chunks(node):
    reply = exchange(node, "POST /v3/watch HTTP/1.0", '{"create_request":{"key":"aw=="}}', "true")
    assert '\r\n\r\n{"result"' in reply and "chunked" not in reply, reply
    reply = exchange(node, "GET /health HTTP/1.0\r\nConnection: keep-alive", until="true")
    assert "Connection: keep-alive" in reply, reply


@node_case(on="cp")
def the_target_may_be_a_url(node):
    reply = exchange(node, f"GET http://{node.address}/health HTTP/1.1", until="\r\n")
    assert reply.startswith("HTTP/1.1 200"), reply


@node_case(on="cp")
def a_body_may_renew_several_leases(node):
    for lease in (1, 2):
        node.json("/v3/lease/grant", {"ID": lease, "TTL": 600})
    reply = exchange(node, "POST /v3/lease/keepalive HTTP/1.0", '{"ID":1} {"ID":2}')
    assert_equal(re.findall(r'"ID":"(\d)","TTL":"600"', reply), ["1", "2"])


@node_case(on="cp")
def a_long_error_keeps_its_grpc_status(node):
    path, put = "/etcdserverpb.KV/Txn", {"request_put": {"key": "é".encode() * 3000}}
    with grpc_calls.channel(node) as channel:
        result = grpc_calls.call(channel, path, [grpc_calls.encode(path, {"success": [put] * 2})])
    assert_equal(result[0], "INVALID_ARGUMENT")


@case(["/capstan/", "/"], sample=lambda _: False)
def the_documented_proxy_works(prefix):
    root = Path(__file__).resolve().parents[3]
    guide = (root / "docs/how-to.md").read_text()
    if not (program := shutil.which("nginx", path=f"/usr/sbin:{root}/build/nginx/usr/sbin")):
        raise Skip("nginx is not installed")
    with Cluster("ap", size=1, flags=["--host-whitelist=proxy.test"]) as cluster:
        node, directory = cluster.nodes[0], cluster.directory
        proxy = copy.copy(node)
        proxy.port = free_port()
        location = re.search("```nginx(.*?)```", guide, re.DOTALL)[1]
        location = location.replace("/capstan/", prefix).replace("127.0.0.1:2379", node.address)
        paths = "".join(f"{kind}_temp_path {directory}/nginx;"
                        for kind in ("client_body", "proxy", "fastcgi", "uwsgi", "scgi"))
        (directory / "nginx").mkdir()
        (directory / "nginx.conf").write_text(
            f"daemon off; master_process off; user root; pid {directory}/pid; events {{}} http {{"
            f"access_log off; {paths} server {{ listen {proxy.address}; {location} }} }}")
        command = [program, "-e", "stderr", "-c", directory / "nginx.conf"]
        with subprocess.Popen(command) as nginx:
            try:
                host = f"proxy.test:{proxy.port}"
                headers = BROWSER | {"Host": host, "Origin": f"http://{host}"}
                _, page = wait_until(lambda: proxy.http(prefix, None, headers))
                files = re.findall(r'(?:src|href)="([^"]*web/[^"]*)"', page)
                assert files and not any(file.startswith("/") for file in files), page
                assert_equal({proxy.http(prefix + file, None, headers)[0] for file in files}, {200})
                assert_equal(proxy.http(prefix + "v3/kv/put", PUT, headers)[0], 200)
                events = f"GET {prefix}api/v1/events HTTP/1.0\r\nHost: "
                assert "data: " in exchange(proxy, events + host, until="data: ")
                assert " 421 " in exchange(proxy, events + "other.test", until="data: ")
            finally:
                nginx.kill()


main(jobs=2)
