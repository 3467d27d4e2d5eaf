"""Clusters work with host names, IPv6, failing DNS and certificates."""

import json
import signal
import socket
import ssl
import subprocess
import time

from authority import Authority
from cluster import (DEADLINE, HOST, MODES, Cluster, Skip, assert_equal, case, cluster_case,
                     eventually_equal, main, wait_until)


def name_peers(cluster, host, listen=HOST, scheme="http"):
    urls = {node: f"{scheme}://{host.format(node)}:{node.port + 1}" for node in cluster.nodes}
    for node, url in urls.items():
        node.member_flags = [
            "--initial-cluster=" + ",".join(f"{peer}={at}" for peer, at in urls.items()),
            f"--initial-advertise-peer-urls={url}",
            f"--listen-peer-urls={scheme}://{listen}:{node.port + 1}"]


def check_replication(cluster):
    cluster.nodes[0].redis("SET", "k", "v")
    eventually_equal(lambda: cluster.nodes[1].redis("GET", "k"), "v")


@cluster_case(MODES, start=False)
def peers_on_ipv6_loopback(cluster, mode):
    name_peers(cluster, "[::1]", listen="[::1]")
    cluster.bootstrap()
    check_replication(cluster)


@cluster_case(MODES, ["DNS:localhost", f"IP:{HOST}"], start=False)
def peer_certificates_for_localhost(cluster, mode, hosts):
    authority = Authority(cluster.directory)
    pair = authority.issue("peer", "/CN=peer", hosts)
    name_peers(cluster, "localhost", scheme="https")
    for node in cluster.nodes:
        node.flags = [f"--peer-cert-file={pair}", f"--peer-key-file={pair}",
                      f"--peer-trusted-ca-file={authority.file}"]
    cluster.bootstrap()
    check_replication(cluster)


@case(["cp"], sample=lambda _: False)
def one_name_that_times_out_delays_nothing_else(mode):
    with Cluster(mode, start=False) as cluster, socket.socket(type=socket.SOCK_DGRAM) as silent:
        try:
            silent.bind(("127.0.0.153", 53))
            subprocess.run(["unshare", "-m", "true"], check=True)
        except (OSError, subprocess.CalledProcessError) as error:
            raise Skip(f"a private name server needs root: {error}") from error
        hosts, resolver = cluster.directory / "hosts", cluster.directory / "resolv.conf"
        hosts.write_text(f"{HOST} n1.test n2.test n3.test\n")
        resolver.write_text("nameserver 127.0.0.153\noptions timeout:30 attempts:5\n")
        name_peers(cluster, "{}.test")
        for node in cluster.nodes:
            node.prefix = ["unshare", "-m", "sh", "-ec", f"mount --bind {hosts} /etc/hosts; "
                           f'mount --bind {resolver} /etc/resolv.conf; exec "$@"', "sh"]
        cluster.bootstrap()
        n1, n2, n3 = cluster.nodes
        hosts.write_text(f"{HOST} n1.test n2.test\n")
        n3.kill()
        silent.settimeout(30)
        assert b"n3" in silent.recv(512)
        time.sleep(3)  # lookups would pile up
        n2.signal(signal.SIGSTOP)
        time.sleep(3)  # the link times out
        n2.signal(signal.SIGCONT)
        wait_until(lambda: n1.redis("SET", "k", "v"))
        assert_equal(n1.stop(), 0)


@cluster_case(on="ap", size=1, start=False)
def an_early_certificate_is_used_once_valid(cluster):
    node, authority = cluster.nodes[0], Authority(cluster.directory)
    name_peers(cluster, HOST)
    authority.serve_clients(cluster, authority.issue("server", "/CN=old"))
    wait_until(lambda: ssl.get_server_certificate((HOST, node.port)))
    renewed = authority.issue("server", "/CN=new", valid_in=2).read_text()
    wait_until(lambda: ssl.get_server_certificate((HOST, node.port)) in renewed)


@case
def health_answers_a_client_that_offers_only_http_2():
    def frame(kind, flags, stream, payload=b""):
        return len(payload).to_bytes(3) + bytes([kind, flags]) + stream.to_bytes(4) + payload

    with Cluster("ap", size=1, start=False) as cluster:
        node, authority = cluster.nodes[0], Authority(cluster.directory)
        name_peers(cluster, HOST)
        authority.serve_clients(cluster, authority.issue("server", "/CN=server"))
        wait_until(lambda: authority.curl(node, "/health").endswith(" 200"))
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.load_verify_locations(authority.file)
        tls.set_alpn_protocols(["h2"])
        plain = socket.create_connection((HOST, node.port), DEADLINE)
        with tls.wrap_socket(plain, server_hostname=HOST) as connection:
            get = b"\x82\x87\x04\x07/health"  # method, scheme and path (RFC 7541, appendix A)
            connection.sendall(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n" + frame(4, 0, 0)
                               + frame(1, 5, 1, get))
            wait_until(lambda: b'{"health":"true"}' in connection.recv(65536))


@cluster_case(MODES, ["relay", "two_names"], size=2, start=False,
              sample=lambda mode, way: mode == "cp" or way == "relay")
def a_certificate_gives_only_its_own_rights(cluster, mode, way):
    name_peers(cluster, HOST)
    cluster.bootstrap()
    n1, authority = cluster.nodes[0], Authority(cluster.directory)
    n1.redis("SET", "k", "secret")
    n1.api("user_add", user="alice", password="p")
    cluster.enable_auth()
    cluster.stop()
    root = authority.issue("root", "/CN=root")
    alice = authority.issue("alice", "/CN=alice" if way == "relay" else "/CN=root/CN=alice")
    authority.serve_clients(cluster, root, "--client-cert-auth",
                            f"--trusted-ca-file={authority.file}")
    path = f"/api/v1/at/{mode}/n2/kv" if way == "relay" else "/api/v1/kv"
    get = ["--http1.1", "-d", json.dumps({"op": "get", "key": "k"})]

    def root_can_read():  # the relay learns the addresses while a client follows the events
        authority.curl(n1, "/api/v1/events", "--http1.1", "--cert", root, "-m", "0.5")
        return "secret" in authority.curl(n1, path, "--cert", root, *get)

    wait_until(root_can_read)
    reply = authority.curl(n1, path, "--cert", alice, *get)
    assert reply.endswith(" 403") and "secret" not in reply, reply


main(jobs=2)
