"""Health checks while the event loop cannot serve: a joining node's copy and hung state files."""

import contextlib
import os
import re
import select
import socket
import socketserver
import struct
import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from authority import Authority
from cluster import (HOST, MODES, Skip, assert_equal, cluster_case, main, node_case, options,
                     wait_until)


class HangingFile:
    """Makes the syncs of one state file hang, with tests/soak/lossy_disk.cc."""

    def __init__(self, node, name):
        library = Path(options.program).parent / "tests/liblossy_disk.so"
        if not library.exists():
            raise Skip(f"{library} is not built")
        self.control = node.cluster.directory / "control"
        self.control.write_bytes(bytes(16))
        self.temporary = node.data / f"{name}.tmp"
        node.env = {"LD_PRELOAD": str(library), "LOSSY_ROOT": str(self.temporary.resolve()),
                    "LOSSY_CONTROL": str(self.control), "LOSSY_JOURNAL": os.devnull}

    def hang(self, hangs=True):
        with open(self.control, "r+b") as control:
            control.write(struct.pack("II", 0, hangs))

    def wait_hung(self):
        wait_until(self.temporary.exists, f"a write of {self.temporary}")


def assert_explains(node, cause):
    assert_equal(node.http("/livez")[0], 200)
    for path in ("/readyz", "/health", "/api/v1/status", "/metrics"):
        code, text = node.http(path)
        assert code == 503 and cause in text, (path, code, text)
    status = node.cli("status", check=False)
    assert status.returncode == 7 and cause in status.stderr, status
    assert cause in str(node.redis("SET", "refused", "1", check=False, login=False))
    with socket.create_connection((node.host, node.port)) as grpc:
        grpc.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n")
        assert cause.encode() in grpc.makefile("rb").read()


@cluster_case(MODES, ["lifecycle", "identity"], start=False)
def hung_state_file_is_named(cluster, _mode, name):
    n1, n2, n3 = cluster.nodes
    file = HangingFile(n3, name)
    n3.start()
    file.hang()
    cluster.start(n1, n2, wait=False)
    file.wait_hung()
    cause = "n3 is storing " + ("its lifecycle" if name == "lifecycle" else "the cluster version")
    assert_explains(n3, cause)
    assert "disk I/O has been stalled" in n3.http("/readyz")[1]
    assert cause in n1.cli("status").stdout
    file.hang(False)
    cluster.wait_ready()
    assert_equal(n3.redis("GET", "refused"), None)
    cluster.stop()


@node_case(MODES, start=False)
def hung_users_file_is_named(node, _mode):
    file = HangingFile(node, "access")
    node.cluster.bootstrap()
    routes = node.json("/api/v1/routes")["http"]
    file.hang()
    with ThreadPoolExecutor() as pool:
        enabled = pool.submit(node.cluster.enable_auth)
        file.wait_hung()
        assert_explains(node, "n1 is storing its users")
        for route in routes:
            if not route["path"].startswith(("/livez", "/readyz")):
                code, text = node.http(route["path"], {} if route["method"] == "POST" else None)
                assert code == 503 and "its users" in text, (route, code, text)
        assert not enabled.done()
        file.hang(False)
        enabled.result()


@cluster_case(on="ap", size=2, start=False)
def hung_state_file_is_named_on_tls_and_unix_sockets(cluster):
    n1, n2 = cluster.nodes
    authority, path = Authority(cluster.directory), cluster.directory / "socket"
    pair = authority.issue("node", "/CN=node")
    peers = ",".join(f"{node}=http://{node.peer_address}" for node in cluster.nodes)
    n1.member_flags = n2.member_flags = [f"--initial-cluster={peers}"]
    n1.flags += [f"--listen-client-urls=https://{n1.address},unixs://{path}",
                 f"--cert-file={pair}", f"--key-file={pair}"]

    def both_say(probe, text):
        return all(text in authority.curl(n1, probe, *way) for way in ([], ["--unix-socket", path]))

    file = HangingFile(n1, "identity")
    n1.start(wait=False)
    wait_until(lambda: both_say("/livez", " 200"), "n1 to answer")
    file.hang()
    n2.start()
    file.wait_hung()
    assert both_say("/readyz", "n1 is storing the cluster version")
    file.hang(False)
    wait_until(lambda: both_say("/readyz", " 200"), "n1 to be ready")


@contextlib.contextmanager
def pausing_proxy(port, limit):
    """Yields its address and an event. A connection waits for the event after `limit` bytes."""
    resume = threading.Event()

    class Relay(socketserver.BaseRequestHandler):
        def handle(self):
            with contextlib.suppress(OSError), socket.create_connection((HOST, port)) as target:
                other, count = {target: self.request, self.request: target}, 0
                while data := (source := select.select(other, [], [])[0][0]).recv(65536):
                    other[source].sendall(data)
                    if (count := count + len(data)) > limit:
                        resume.wait()

    with socketserver.ThreadingTCPServer((HOST, 0), Relay) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever).start()
        try:
            yield f"{HOST}:{server.server_address[1]}", resume
        finally:
            server.shutdown()


@node_case(on="ap", start=False)
def joining_node_reports_its_copy(n1):
    cluster = n1.cluster
    with pausing_proxy(n1.port + 1, 3_000_000) as (address, resume):
        n1.member_flags = [f"--initial-cluster=n1=http://{address}",
                           f"--initial-advertise-peer-urls=http://{address}"]
        cluster.bootstrap()
        n1.pipeline(("SET", number, "v" * 100_000) for number in range(60))
        cluster.checkpoint()
        n2 = cluster.add(wait=False)
        wait_until(lambda: re.search(r"\d{7} bytes received", n2.http("/readyz")[1]), "progress")
        assert_explains(n2, f"n2 is copying its initial snapshot from {address}")
        cluster.run("put", "failover", "1", f"--endpoints={n2.address},{n1.address}")
        resume.set()
        cluster.wait_ready()
        cluster.wait_converged()
        assert_equal(n2.redis("DBSIZE"), 61)


main(jobs=2)
