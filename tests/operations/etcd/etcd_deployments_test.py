"""Starts clusters from the etcd settings of five common deployments.

Only the program name, --mode=cp, addresses and paths differ from what each deployment generates.
"""

import contextlib
import http.client
import json
import socket
import subprocess

from cluster import (DEADLINE, HOST, Cluster, Refused, assert_equal, case, free_port, main,
                     wait_until)


def openssl(directory, command):
    subprocess.run(["openssl", *command.split()], cwd=directory, check=True, capture_output=True)


def issue_certificates(directory, *names):
    """Writes ca.crt, and NAME.crt and NAME.key for the loopback address."""
    new_key = "req -x509 -nodes -newkey ec -pkeyopt ec_paramgen_curve:P-256"
    openssl(directory, f"{new_key} -subj /CN=etcd-ca -keyout ca.key -out ca.crt")
    for name in names:
        openssl(directory, f"{new_key} -subj /CN={name} -keyout {name}.key -out {name}.crt "
                           f"-CA ca.crt -CAkey ca.key -addext subjectAltName=IP:{HOST} "
                           "-addext basicConstraints=CA:FALSE "
                           "-addext extendedKeyUsage=serverAuth,clientAuth")


def etcdctl(node, *arguments, tls=False):
    """Repeats the command until it succeeds, and returns its output."""
    def attempt():
        node.check_running()
        flags = ["--cacert=ca.crt", "--cert=client.crt", "--key=client.key"] if tls else []
        endpoint = f"--endpoints={'https' if tls else 'http'}://{node.address}"
        return [node.cluster.run(endpoint, *flags, *arguments, program="etcdctl").stdout]
    return wait_until(attempt, f"etcdctl {arguments} on {node}")[0]


def assert_put_and_get(cluster, value, *flags, tls=False):
    etcdctl(cluster.nodes[0], "put", "key", value, *flags, tls=tls)
    for node in cluster.nodes:
        read = etcdctl(node, "get", "key", "--print-value-only", *flags, tls=tls)
        assert_equal(read, value + "\n")


def start(node, flags=(), env=None):
    """Starts a node as a systemd service of Type=notify, and waits for READY=1."""
    path = node.cluster.directory / "notify"
    path.unlink(missing_ok=True)
    node.serve_flags = lambda: ["--mode=cp", *flags]
    node.env = (env or {}) | {"NOTIFY_SOCKET": str(path)}
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(str(path))
        manager.settimeout(0.2)
        node.start(wait=False)
        wait_until(lambda: node.check_running() and b"READY=1" in manager.recv(4096), "READY=1")


def peer_list(nodes, scheme):
    return ",".join(f"{node}={scheme}://{node.peer_address}" for node in nodes)


def probe(port, path):
    with contextlib.closing(http.client.HTTPConnection(HOST, port, timeout=DEADLINE)) as client:
        client.request("GET", path)
        if (status := client.getresponse().status) != 200:
            raise Refused(f"{path}: {status}")
    return True


KUBEADM_VERSION_FLAGS = {
    "3.5": ["--experimental-initial-corrupt-check=true",
            "--experimental-watch-progress-notify-interval=5s"],
    "3.6": ["--feature-gates=InitialCorruptCheck=true", "--watch-progress-notify-interval=5s"],
}


def start_kubeadm_member(node, version, members):
    """The static pod of kubeadm (cmd/kubeadm/app/phases/etcd). Returns the port of its probes."""
    pki, metrics_port = node.cluster.directory, free_port()
    start(node, [
        f"--name={node}", f"--data-dir={node.data}", "--snapshot-count=10000",
        f"--listen-client-urls=https://{node.address},https://{HOST}:{metrics_port + 1}",
        f"--advertise-client-urls=https://{node.address}",
        f"--listen-peer-urls=https://{node.peer_address}",
        f"--initial-advertise-peer-urls=https://{node.peer_address}",
        f"--listen-metrics-urls=http://{HOST}:{metrics_port}",
        f"--cert-file={pki}/server.crt", f"--key-file={pki}/server.key",
        f"--trusted-ca-file={pki}/ca.crt", "--client-cert-auth=true",
        f"--peer-cert-file={pki}/peer.crt", f"--peer-key-file={pki}/peer.key",
        f"--peer-trusted-ca-file={pki}/ca.crt", "--peer-client-cert-auth=true",
        f"--initial-cluster={peer_list(members, 'https')}",
        *(["--initial-cluster-state=existing"] if len(members) > 1 else []),
        *KUBEADM_VERSION_FLAGS[version]])
    return metrics_port


@case
def kubeadm_init_join_and_upgrade():
    with Cluster("cp", start=False) as cluster:
        issue_certificates(cluster.directory, "server", "peer", "client")
        first = cluster.nodes[0]
        start_kubeadm_member(first, "3.5", [first])
        for count, node in enumerate(cluster.nodes[1:], 2):
            added = etcdctl(first, "member", "add", node.name, "--learner", "--write-out=json",
                            f"--peer-urls=https://{node.peer_address}", tls=True)
            start_kubeadm_member(node, "3.5", cluster.nodes[:count])
            etcdctl(first, "member", "promote", f"{json.loads(added)['member']['ID']:x}", tls=True)
        assert_put_and_get(cluster, "joined", tls=True)

        # An upgrade rewrites each manifest with a member list that names only the node itself.
        cluster.kill()
        ports = [start_kubeadm_member(node, "3.6", [node]) for node in cluster.nodes]
        assert_equal(etcdctl(first, "get", "key", "--print-value-only", tls=True), "joined\n")
        assert_put_and_get(cluster, "upgraded", tls=True)
        for port in ports:
            for path in ("/livez", "/readyz", "/health?exclude=NOSPACE&serializable=true"):
                wait_until(lambda: probe(port, path), path)


@case
def kubespray_starts_its_services_one_by_one():
    """The settings of roles/etcd/templates/etcd.env.j2 with the role's defaults."""
    with Cluster("cp", start=False) as cluster:
        ssl = cluster.directory
        issue_certificates(ssl, "member", "client")
        for node in cluster.nodes:
            start(node, env={
                "ETCD_NAME": node.name, "ETCD_DATA_DIR": str(node.data),
                "ETCD_LISTEN_CLIENT_URLS": f"https://{node.address},https://{HOST}:{free_port()}",
                "ETCD_ADVERTISE_CLIENT_URLS": f"https://{node.address}",
                "ETCD_LISTEN_PEER_URLS": f"https://{node.peer_address}",
                "ETCD_INITIAL_ADVERTISE_PEER_URLS": f"https://{node.peer_address}",
                "ETCD_INITIAL_CLUSTER": peer_list(cluster.nodes, "https"),
                "ETCD_INITIAL_CLUSTER_STATE": "new", "ETCD_INITIAL_CLUSTER_TOKEN": "k8s_etcd",
                "ETCD_ELECTION_TIMEOUT": "5000", "ETCD_HEARTBEAT_INTERVAL": "250",
                "ETCD_METRICS": "basic", "ETCD_PROXY": "off", "ETCD_LOG_LEVEL": "info",
                "ETCD_AUTO_COMPACTION_RETENTION": "8", "ETCD_SNAPSHOT_COUNT": "100000",
                "ETCD_QUOTA_BACKEND_BYTES": "2147483648", "ETCD_MAX_REQUEST_BYTES": "1572864",
                "ETCD_MAX_SNAPSHOTS": "5", "ETCD_MAX_WALS": "5", "ETCD_ENABLE_V2": "true",
                "ETCD_EXPERIMENTAL_INITIAL_CORRUPT_CHECK": "True",
                "ETCD_EXPERIMENTAL_WATCH_PROGRESS_NOTIFY_INTERVAL": "5s",
                "ETCD_TRUSTED_CA_FILE": f"{ssl}/ca.crt", "ETCD_CLIENT_CERT_AUTH": "true",
                "ETCD_CERT_FILE": f"{ssl}/member.crt", "ETCD_KEY_FILE": f"{ssl}/member.key",
                "ETCD_PEER_TRUSTED_CA_FILE": f"{ssl}/ca.crt", "ETCD_PEER_CLIENT_CERT_AUTH": "True",
                "ETCD_PEER_CERT_FILE": f"{ssl}/member.crt",
                "ETCD_PEER_KEY_FILE": f"{ssl}/member.key",
                "ETCDCTL_ENDPOINTS": f"https://{node.address}"})
        assert_put_and_get(cluster, "value", tls=True)
        assert "warning:" not in cluster.nodes[0].log()
        assert_equal(cluster.nodes[0].log().count("ETCD_MAX_WALS has no effect"), 1)


@case
def debian_service():
    """etcd.service sets only the name and the directory. The URLs replace the default ports."""
    with Cluster("cp", size=1, start=False) as cluster:
        node, = cluster.nodes
        start(node, env={
            "DAEMON_ARGS": "", "ETCD_NAME": "db-1.example.org", "ETCD_DATA_DIR": str(node.data),
            "ETCD_LISTEN_CLIENT_URLS": f"http://localhost:{node.port}",
            "ETCD_ADVERTISE_CLIENT_URLS": f"http://localhost:{node.port}",
            "ETCD_LISTEN_PEER_URLS": f"http://localhost:{node.port + 1}"})
        assert_put_and_get(cluster, "value")


@case
def bitnami_chart():
    """The variables of the chart's StatefulSet and of its image, which then adds a root user."""
    with Cluster("cp", start=False) as cluster:
        openssl(cluster.directory, "genrsa -traditional -out jwt-token.pem 2048")
        service = f"http://localhost:{free_port()}"  # every member also advertises the Service
        for node in cluster.nodes:
            start(node, env={
                "ETCD_NAME": node.name, "ETCD_DATA_DIR": str(node.data), "ETCD_LOG_LEVEL": "info",
                "ETCD_AUTH_TOKEN":
                    f"jwt,priv-key={cluster.directory}/jwt-token.pem,sign-method=RS256,ttl=10m",
                "ETCD_LISTEN_CLIENT_URLS": f"http://{node.address}",
                "ETCD_ADVERTISE_CLIENT_URLS": f"http://{node.address},{service}",
                "ETCD_LISTEN_PEER_URLS": f"http://{node.peer_address}",
                "ETCD_INITIAL_ADVERTISE_PEER_URLS": f"http://{node.peer_address}",
                "ETCD_INITIAL_CLUSTER": peer_list(cluster.nodes, "http"),
                "ETCD_INITIAL_CLUSTER_TOKEN": "etcd-cluster-k8s",
                "ETCD_INITIAL_CLUSTER_STATE": "new",
                "ETCD_AUTO_TLS": "false", "ETCD_PEER_AUTO_TLS": "false", "ETCD_CERT_FILE": "",
                "ETCD_KEY_FILE": "", "ETCD_TRUSTED_CA_FILE": "", "ETCD_CLIENT_CERT_AUTH": "false",
                "ETCD_ON_K8S": "yes", "ETCD_START_FROM_SNAPSHOT": "no",
                "ETCD_DISASTER_RECOVERY": "no", "ETCD_CLUSTER_DOMAIN": "localhost",
                "ETCD_ROOT_PASSWORD": "chart-secret", "ALLOW_NONE_AUTHENTICATION": "no"})
        first = cluster.nodes[0]
        assert_put_and_get(cluster, "open")
        etcdctl(first, "user", "add", "root:chart-secret")
        etcdctl(first, "auth", "enable")
        assert_put_and_get(cluster, "value", "--user=root:chart-secret")
        assert "warning: ETCD_ROOT_PASSWORD" in first.log()
        assert "chart-secret" not in first.log()


# The keys and values of etcd.conf.yml.sample.
SAMPLE_FILE = """\
name: 'default'
data-dir: {data}
initial-cluster:
initial-cluster-state: 'new'
initial-cluster-token: 'etcd-cluster'
listen-client-urls: http://localhost:{client}
advertise-client-urls: http://localhost:{client}
listen-peer-urls: http://localhost:{peer}
initial-advertise-peer-urls: http://localhost:{peer}
heartbeat-interval: 100
election-timeout: 1000
strict-reconfig-check: false
force-new-cluster: false

wal-dir:
max-wals: 5
max-snapshots: 5
snapshot-count: 10000
quota-backend-bytes: 0
auto-compaction-mode: periodic
auto-compaction-retention: "1"

discovery:
discovery-fallback: 'proxy'
discovery-proxy:
discovery-srv:
proxy: 'off'
proxy-dial-timeout: 1000
proxy-failure-wait: 5000
proxy-read-timeout: 0
proxy-refresh-interval: 30000
proxy-write-timeout: 5000

cors:
client-transport-security:
  auto-tls: false
  cert-file:
  client-cert-auth: false
  key-file:
  trusted-ca-file:
peer-transport-security:
  auto-tls: false
  cert-file:
  client-cert-auth: false
  key-file:
  trusted-ca-file:
self-signed-cert-validity: 1
cipher-suites: [
  TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
  TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384
]
tls-min-version: 'TLS1.2'
tls-max-version: 'TLS1.3'

enable-pprof: true
logger: zap
log-level: debug
log-outputs: [stderr]
"""


@case(["flag", "variable"])
def sample_configuration_file(source):
    with Cluster("cp", size=1, start=False) as cluster:
        node, = cluster.nodes
        path = cluster.directory / "etcd.conf.yml"
        path.write_text(SAMPLE_FILE.format(data=node.data, client=node.port, peer=node.port + 1))
        if source == "flag":
            start(node, ["--config-file", str(path)])
        else:
            start(node, env={"ETCD_CONFIG_FILE": str(path)})
        assert_put_and_get(cluster, "value")
        assert "warning:" not in node.log()


main(jobs=2)
