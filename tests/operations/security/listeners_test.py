"""Listeners and TLS settings. The cases named */etcd check the expectations against etcd 3.5."""

import http.client
import json
import signal
import socket
import ssl
import stat
import subprocess
from pathlib import Path

from authority import Authority
from cluster import (DEADLINE, HOST, MODES, Cluster, Node, Refused, Skip, assert_equal, case,
                     cluster_case, eventually_equal, free_port, main, wait_until)

ETCD = Path(__file__).resolve().parents[3] / "build/etcd35/usr/bin/etcd"
HTTP2_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0"
TLS12, TLS13 = ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3


def tls(certificate=None, version=None, ciphers=None, ca=None):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    if ca:
        context.load_verify_locations(ca)
    else:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    if certificate:
        context.load_cert_chain(certificate)
    if version:
        context.minimum_version = context.maximum_version = version
    if ciphers:
        context.set_ciphers(ciphers)
    return context


def connect(at, context=None):
    """`at` is a port, a (host, port) pair or the path of a socket."""
    if isinstance(at, Path):
        connection = socket.socket(socket.AF_UNIX)
        connection.settimeout(DEADLINE)
        connection.connect(str(at))
    else:
        connection = socket.create_connection((HOST, at) if isinstance(at, int) else at, DEADLINE)
    return context.wrap_socket(connection, server_hostname=HOST) if context else connection


def send(at, request, context=None):
    """Returns the first bytes of the reply, or b"" if the connection is rejected."""
    try:
        with connect(at, context) as connection:
            connection.sendall(request)
            return connection.recv(4096)
    except (ssl.SSLError, ConnectionResetError, BrokenPipeError):
        return b""


def get(at, path, context=None, host=HOST):
    """Returns (status, body). The status is 0 if the connection is rejected."""
    client = http.client.HTTPConnection(host)
    try:
        client.sock = connect(at, context)
        client.request("GET", path)
        response = client.getresponse()
        return response.status, response.read().decode()
    except (ssl.SSLError, ConnectionResetError, BrokenPipeError):
        return 0, ""
    finally:
        client.close()


def protocols(at, context=None):
    """The client protocols that a listener answers."""
    http2 = send(at, HTTP2_PREFACE, context)
    answers = {"http": get(at, "/version", context)[0] == 200,
               "grpc": http2[3:4] == b"\4" and b"only HTTP/1" not in http2,
               "redis": send(at, b"PING\r\n", context) == b"+PONG\r\n"}
    return {name for name, answered in answers.items() if answered}


ALL = {"http", "grpc", "redis"}


class Server:
    """One member of Capstan or etcd, with a CA and a certificate for both ports."""

    def __init__(self, cluster, product):
        self.node, self.is_etcd = cluster.nodes[0], product == "etcd"
        self.port, self.peer_port = self.node.port, self.node.port + 1
        self.directory = cluster.directory
        self.authority = Authority(cluster.directory)
        self.pair = self.authority.issue("server", "/CN=server")

    def tls_flags(self, port=""):
        return [f"--{port}cert-file={self.pair}", f"--{port}key-file={self.pair}",
                f"--{port}trusted-ca-file={self.authority.file}"]

    def start(self, *flags, clients="https", peers="http"):
        node = self.node
        node.kill()
        peer, client = f"{peers}://{node.peer_address}", f"{clients}://{node.address}"
        node.member_flags = [f"--initial-cluster=n1={peer}", f"--listen-peer-urls={peer}",
                             f"--initial-advertise-peer-urls={peer}",
                             f"--listen-client-urls={client}", f"--advertise-client-urls={client}"]
        node.flags = list(flags)
        if self.is_etcd:
            node.log_path.write_bytes(b"")
            with open(node.log_path, "ab") as log:
                node.process = subprocess.Popen(
                    ["setpriv", "--pdeathsig=KILL", ETCD, "--name=n1", f"--data-dir={node.data}",
                     *node.member_flags, *flags], stderr=log, start_new_session=True)
        else:
            node.start(wait=False)
        ready = "ready to serve client requests" if self.is_etcd else " ready: "
        wait_until(lambda: node.check_running() and ready in node.log(not self.is_etcd), "a start")

    def admits_client(self, context):
        if self.is_etcd:
            return get(self.port, "/version", context)[0] == 200
        answered = protocols(self.port, context)
        assert answered in (ALL, set()), answered
        return answered == ALL

    def admits_peer(self, certificate):
        try:
            return get(self.peer_port, "/version", tls(certificate))[0] == 200
        except http.client.BadStatusLine:  # a refusal in the peer protocol
            return False


def server_case(function):
    def run(product):
        if product == "etcd" and not ETCD.exists():
            raise Skip("etcd 3.5 is not installed")
        with Cluster("cp", size=1, start=False) as cluster:
            function(Server(cluster, product))
    run.__name__ = function.__name__
    return case(["capstan", "etcd"], sample=lambda product: product == "capstan")(run)


def start_error(node: Node, *flags):
    node.flags = list(flags)
    node.start(wait=False)
    assert_equal(node.wait_exit(), 2)
    return node.log(since_start=True)


# ---- Client listeners

@server_case
def metrics_listener_beside_mutual_tls(server):
    plain, secure = free_port(), free_port()
    server.start(*server.tls_flags(),
                 f"--listen-metrics-urls=http://{HOST}:{plain},https://{HOST}:{secure}")
    for path in ("/metrics", "/health", "/livez", "/readyz", "/health?serializable=true"):
        eventually_equal(lambda: get(plain, path)[0], 200, path)
    for path in ("/", "/version", "/v3/kv/range", "/api/v1/status", "/healthy"):
        assert_equal((path, get(plain, path)[0]), (path, 404))
    assert_equal(protocols(plain), set())
    assert_equal([get(secure, "/health", context)[0] for context in (tls(server.pair), tls())],
                 [200, 0])
    assert server.admits_client(tls(server.pair)) and not server.admits_client(tls())


@server_case
def http_listener_takes_http_from_the_client_listener(server):
    port = free_port()
    server.start(f"--listen-client-http-urls=http://{HOST}:{port}", clients="http")
    eventually_equal(lambda: protocols(port), {"http"})
    if not server.is_etcd:
        assert_equal(protocols(server.port), {"grpc", "redis"})
        server.node.cli("put", "k", "v")


@server_case
def mixed_client_listeners(server):
    port, plain, secure = server.port, server.directory / "plain", server.directory / "secure"
    urls = (f"--listen-client-urls=http://{HOST}:{port},https://{HOST}:{port},http://[::1]:{port},"
            f"unix://{plain},unixs://{secure}")
    for _ in range(2):  # the second start finds the socket files of a killed process
        server.start(*server.tls_flags(), urls)
        for at, context in ((port, None), (("::1", port), None), (plain, None),
                            (port, tls(server.pair)), (secure, tls(server.pair))):
            wait_until(lambda: "http" in protocols(at, context), f"HTTP at {at}")
            assert server.is_etcd or protocols(at, context) == ALL
        assert_equal([get(at, "/version", tls())[0] for at in (port, secure)], [0, 0])
    if not server.is_etcd:
        server.node.cli("put", "k", "v", f"--endpoints=unix://{plain}")
    server.node.stop()
    assert not plain.exists() and not secure.exists()


@cluster_case(on="cp", size=1, start=False)
def a_socket_path_that_is_taken_is_left_alone(cluster):
    node, path = cluster.nodes[0], cluster.directory / "socket"
    path.write_text("data")
    assert "is not a socket" in start_error(node, f"--listen-metrics-urls=unix://{path}")
    assert_equal(path.read_text(), "data")
    path.unlink()
    with socket.socket(socket.AF_UNIX) as other:
        other.bind(str(path))
        other.listen()
        assert "already in use" in start_error(node, f"--listen-metrics-urls=unix://{path}")
        connect(path).close()
    assert "longer than" in start_error(node, f"--listen-metrics-urls=unix://{path}{'x' * 100}")


@server_case
def host_whitelist_applies_to_every_plaintext_client(server):
    server.start("--host-whitelist=known.test", clients="http")
    assert_equal([get(server.port, "/version", host=host)[0] for host in ("known.test", "x.test")],
                 [200, 421])


# ---- TLS settings

@server_case
def revoked_certificates(server):
    good, first, second = (server.authority.issue(name, f"/CN={name}") for name in "abc")
    crl = server.authority.revoke(first)
    server.start(*server.tls_flags(), *server.tls_flags("peer-"), f"--client-crl-file={crl}",
                 f"--peer-crl-file={crl}", peers="https")

    def admitted():
        return [(server.admits_client(tls(x)), server.admits_peer(x))
                for x in (good, first, second)]
    yes, no = (True, True), (False, False)
    assert_equal(admitted(), [yes, no, yes])
    crl.write_text("damaged")
    assert_equal(admitted(), [no, no, no])
    server.authority.revoke(second, form="DER")
    assert_equal(admitted(), [yes, no, no])


@case
def security_settings_in_etcd_variables_are_enforced():
    with Cluster("cp", size=1, start=False) as cluster:
        server, metrics_port = Server(cluster, "capstan"), free_port()
        good, revoked = (server.authority.issue(name, f"/CN={name}") for name in ("node", "other"))
        server.node.env = {"ETCD_CLIENT_CRL_FILE": str(server.authority.revoke(revoked)),
                           "ETCD_PEER_CERT_ALLOWED_CN": "node", "ETCD_TLS_MIN_VERSION": "TLS1.3",
                           "ETCD_LISTEN_METRICS_URLS": f"http://{HOST}:{metrics_port}"}
        server.start(*server.tls_flags(), *server.tls_flags("peer-"), peers="https")
        clients = tls(good), tls(revoked), tls(good, TLS12)
        assert_equal([server.admits_client(client) for client in clients], [True, False, False])
        assert_equal([server.admits_peer(good), server.admits_peer(revoked)], [True, False])
        assert_equal(get(metrics_port, "/metrics")[0], 200)


@server_case
def allowed_host_names(server):
    certificates = [server.authority.issue(f"c{i}", "/CN=b.x.test", f"IP:{HOST},{name}")
                    for i, name in enumerate(("DNS:b.x.test", "DNS:*.x.test", "IP:192.0.2.1",
                                              "DNS:c.x.test"))]
    allowed = "a.test,b.x.test,192.0.2.1"
    server.start(*server.tls_flags(), *server.tls_flags("peer-"),
                 f"--client-cert-allowed-hostname={allowed}",
                 f"--peer-cert-allowed-hostname={allowed}", peers="https")
    assert_equal([server.admits_client(tls(x)) for x in certificates], [True, True, True, False])
    assert_equal([server.admits_peer(x) for x in certificates], [True, True, True, False])


@server_case
def allowed_common_names(server):
    server.start(*server.tls_flags("peer-"), "--peer-cert-allowed-cn=one,two", clients="http",
                 peers="https")
    assert_equal([server.admits_peer(server.authority.issue(name, f"/CN={name}"))
                  for name in ("two", "Two", "other")], [True, False, False])


@server_case
def peer_certificates_must_cover_the_source_address(server):
    certificates = [server.authority.issue(f"c{i}", "/CN=peer", hosts) for i, hosts in
                    enumerate((f"IP:{HOST}", "DNS:localhost", None, "IP:192.0.2.1"))]
    server.start(*server.tls_flags("peer-"), clients="http", peers="https")
    eventually_equal(lambda: [server.admits_peer(x) for x in certificates], [True] * 3 + [False])
    server.start(*server.tls_flags("peer-"), "--experimental-peer-skip-client-san-verification",
                 clients="http", peers="https")
    assert server.admits_peer(certificates[-1])


@server_case
def versions_and_cipher_suites(server):
    aes, chacha = "ECDHE-ECDSA-AES128-GCM-SHA256", "ECDHE-ECDSA-CHACHA20-POLY1305"
    clients = [tls(server.pair, TLS12, aes), tls(server.pair, TLS12, chacha),
               tls(server.pair, TLS13)]
    suites = "TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305,TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256"
    for flag, expected in (("--tls-min-version=TLS1.3", [False, False, True]),
                           ("--tls-max-version=TLS1.2", [True, True, False]),
                           (f"--cipher-suites={suites}", [False, True, True])):
        server.start(*server.tls_flags(), *server.tls_flags("peer-"), flag, peers="https")
        assert_equal([server.admits_client(client) for client in clients], expected)
        assert_equal([get(server.peer_port, "/version", x)[0] == 200 for x in clients], expected)


@server_case
def generated_certificates(server):
    folder = server.node.data / "fixtures/client"
    server.start("--auto-tls", "--self-signed-cert-validity=3")
    trusting = tls(ca=folder / "cert.pem")
    assert server.admits_client(trusting)
    assert not server.admits_client(tls(ca=server.authority.file))
    assert_equal(stat.S_IMODE((folder / "key.pem").stat().st_mode), 0o600)
    with connect(server.port, trusting) as connection:
        start, end = (ssl.cert_time_to_seconds(connection.getpeercert()[field])
                      for field in ("notBefore", "notAfter"))
    assert_equal((end - start) // 86400, 3 * 365)
    server.start("--auto-tls")
    assert server.admits_client(trusting)


@cluster_case(on="cp", size=1, start=False)
def a_reload_applies_tls_settings(cluster):
    server, file = Server(cluster, "capstan"), cluster.directory / "capstan.toml"
    a, b, c = (server.authority.issue(name, "/CN=x", f"DNS:{name}") for name in "abc")
    clients = [tls(a), tls(b), tls(c), tls(b, TLS12)]
    file.write_text('client-cert-allowed-hostname = "a,b"\n')
    server.start(*server.tls_flags(), f"--config={file}")
    assert_equal([server.admits_client(x) for x in clients], [True, True, False, True])
    file.write_text('client-cert-allowed-hostname = "b,c"\ntls-min-version = "TLS1.3"\n'
                    f'client-crl-file = "{server.authority.revoke(c)}"\n')
    server.node.signal(signal.SIGHUP)
    wait_until(lambda: "applied: " in server.node.log(), "the reload")
    assert_equal([server.admits_client(x) for x in clients], [False, True, False, False])
    assert "needs_restart" not in server.node.log()


# ---- Peers

def list_peers(cluster, urls_of, *flags):
    """Gives every member the peer URLs that urls_of(node) returns."""
    members = ",".join(f"{node}={url}" for node in cluster.nodes for url in urls_of(node))
    for node in cluster.nodes:
        node.member_flags = [f"--initial-cluster={members}", *flags,
                             "--listen-peer-urls=" + ",".join(urls_of(node))]


def check_peers_replicate(cluster, value):
    wait_until(lambda: cluster.nodes[0].redis("SET", "k", value), "a write")
    for node in cluster.nodes:
        eventually_equal(lambda: node.redis("GET", "k"), value)


def secure_url(node):
    return [f"https://{node.peer_address}"]


def peer_flags(authority, pair):
    return [f"--peer-cert-file={pair}", f"--peer-key-file={pair}",
            f"--peer-trusted-ca-file={authority.file}"]


@server_case
def the_peer_port_lists_members(server):
    server.start(clients="http")
    [member] = json.loads(get(server.peer_port, "/members")[1])
    assert isinstance(member.pop("id"), int)
    assert_equal(member, {"peerURLs": [f"http://{server.node.peer_address}"], "name": "n1",
                          "clientURLs": [f"http://{server.node.address}"]})
    assert_equal(get(server.peer_port, "/version"), get(server.port, "/version"))


@cluster_case(MODES, size=2, start=False)
def members_with_several_urls(cluster, _mode):
    def urls_of(node):
        return [f"http://{node.peer_address}", f"https://[::1]:{node.port + 1}",
                f"unix://{cluster.directory}/{node}.sock"]

    def listen_only_at(index):
        for node in cluster.nodes:
            node.flags = ["--initial-advertise-peer-urls=" + ",".join(urls_of(node)),
                          f"--listen-peer-urls={urls_of(node)[index]},unixs://{node.data}.unused,"
                          f"unix://{node.data}.spare"]

    list_peers(cluster, urls_of, "--peer-auto-tls")
    listen_only_at(1)
    cluster.bootstrap()
    check_peers_replicate(cluster, "over TLS")
    first, third = cluster.nodes[0], cluster.new_node()
    wait_until(lambda: first.json("/v3/cluster/member/add", {"peerURLs": urls_of(third)}))
    try:
        first.json("/v3/cluster/member/add", {"peerURLs": urls_of(first)[:1]})
        raise AssertionError("a URL was given to two members")
    except Refused as error:
        assert "Peer URLs already exists" in str(error), error
    cluster.nodes.append(third)
    list_peers(cluster, urls_of, "--peer-auto-tls", "--initial-cluster-state=existing")
    listen_only_at(2)
    cluster.start(third)
    cluster.restart()
    check_peers_replicate(cluster, "over sockets")
    listed = third.json("/v3/cluster/member/list", {})["members"]
    assert_equal({member["name"]: member["peerURLs"] for member in listed},
                 {node.name: urls_of(node) for node in cluster.nodes})


@cluster_case(["common name", "revocation"], [0, 1], on="ap", size=2, start=False)
def a_rejected_peer_gets_no_link_in_either_direction(cluster, rule, strict):
    authority = Authority(cluster.directory)
    good, bad = authority.issue("good", "/CN=good"), authority.issue("bad", "/CN=bad")
    checker, other = cluster.nodes[strict], cluster.nodes[1 - strict]
    flag = ("--peer-cert-allowed-cn=good" if rule == "common name"
            else f"--peer-crl-file={authority.revoke(bad)}")
    list_peers(cluster, secure_url)
    checker.flags, other.flags = [*peer_flags(authority, good), flag], peer_flags(authority, bad)
    cluster.start(wait=False)
    for text in (f"cannot connect to {other}", "rejected a peer connection"):
        wait_until(lambda: any(text in line and flag.split("=")[0] in line
                               for line in checker.log().splitlines()), text)
    assert "peer_connected" not in checker.log()
    other.flags = peer_flags(authority, good)
    other.restart()
    cluster.wait_connected()


@cluster_case(on="cp", size=1, start=False)
def a_joining_node_dials_with_its_client_certificates(cluster):
    authority, first, second = Authority(cluster.directory), cluster.nodes[0], cluster.new_node()
    serving = authority.issue("serving", "/CN=x", f"IP:{HOST},DNS:member")
    dialling = authority.issue("dialling", "/CN=x", f"IP:{HOST},DNS:member,DNS:client")
    flags = [*peer_flags(authority, serving), f"--cert-file={serving}", f"--key-file={serving}",
             f"--trusted-ca-file={authority.file}", "--client-cert-allowed-hostname=client",
             f"--client-cert-file={dialling}", f"--client-key-file={dialling}",
             "--peer-cert-allowed-hostname=member"]
    first.flags = second.flags = flags
    first.start(wait=False)
    wait_until(lambda: get(first.port, "/readyz", tls(dialling))[0] == 200, "readiness")
    assert_equal(protocols(first.port, tls(serving)), set())
    second.member_flags = [f"--join={first.address}"]
    second.start(wait=False)
    wait_until(lambda: get(second.port, "/readyz", tls(dialling))[0] == 200, "the join")


@cluster_case(on="ap", size=2, start=False)
def peers_dial_with_their_client_certificates(cluster):
    authority = Authority(cluster.directory)
    serving = authority.issue("serving", "/CN=x")
    foreign = authority.issue("foreign", "/CN=x", "IP:192.0.2.1")
    list_peers(cluster, secure_url, *peer_flags(authority, serving),
               f"--peer-client-cert-file={foreign}", f"--peer-client-key-file={foreign}")
    cluster.start(wait=False)
    for node in cluster.nodes:
        wait_until(lambda: "covers neither that address" in node.log(), "the refusal")
        assert "peer_connected" not in node.log()
    for node in cluster.nodes:
        node.flags = ["--peer-skip-client-san-verification"]
    cluster.restart()
    cluster.wait_connected()


main(jobs=4)
