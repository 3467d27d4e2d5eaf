"""The command line keeps working at the server's limits, during partitions and with logins."""

import contextlib
import signal
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor

from cluster import (AP_IN_CP, DEADLINE, DEFAULT_AP, DEFAULT_CP, HOST, PLACEMENTS, Cluster,
                     assert_equal, case, cluster_case, main, node_case, wait_until)


def spawn(node, *arguments, **streams):
    return subprocess.Popen([node.program, *arguments, f"--endpoints={node.address}"],
                            env=node.cluster.environment(), cwd=node.cluster.directory,
                            stdout=subprocess.PIPE, stderr=subprocess.PIPE, **streams)


def assert_renews(node, lease, times, *flags):
    with spawn(node, "lease", "keep-alive", lease, *flags) as process:
        lines = [process.stdout.readline() for _ in range(times)]
        process.kill()
        assert all(line.startswith(lease.encode()) for line in lines), lines
        assert b"refused" not in process.stderr.read()


@cluster_case(on="ap")
def leases_work_during_a_partition(cluster):
    node = cluster.nodes[0]
    cluster.partition(node)
    wait_until(lambda: node.status()["reachable"] == 1)
    lease = node.cli("lease", "grant", "3").stdout.strip()
    assert_equal(node.api("leases")["leases"], [lease])
    assert_renews(node, lease, 2)
    assert "revoked" in node.cli("lease", "revoke", lease).stdout


@cluster_case(on="cp", size=1, auth=True, flags=["--auth-token-ttl=1"])
def keep_alive_outlasts_its_token(cluster):
    node, = cluster.nodes
    lease = node.cli("lease", "grant", "9").stdout.strip()
    assert_renews(node, lease, 2, "--user=" + ":".join(cluster.login))


@node_case(PLACEMENTS, sample=lambda placement: placement in (DEFAULT_AP, AP_IN_CP))
def list_prints_every_page(node, placement):
    keys = sorted(f"{prefix}{i}" for prefix in ("0/", placement.prefix, "z/")
                  for i in range(1500))
    node.pipeline(("SET", key, "v") for key in keys)
    assert_equal(node.cli("list").stdout.split(), keys)
    assert_equal(node.cli("list", placement.prefix).stdout.split(), keys[1500:3000])


@node_case([DEFAULT_CP, DEFAULT_AP])
def pages_shrink_for_large_values(node, placement):
    expected = {f"x{i:02}": f"{i:02}" * 500_000 for i in range(75)}
    for key, value in expected.items():
        node.redis("SET", key, value)
    lines = node.cli("get", "x", "--prefix").stdout.splitlines()
    assert dict(line.split("\t") for line in lines) == expected


@node_case(on="cp")
def put_takes_any_value_within_the_limit(node):
    put = spawn(node, "put", "k", "-", stdin=subprocess.PIPE)
    assert_equal((put.communicate(bytes(1_500_000))[1], put.returncode), (b"", 0))
    assert node.redis("GET", "k") == "\0" * 1_500_000
    put = spawn(node, "put", "k", "-", stdin=subprocess.PIPE)
    errors = put.communicate(b"\xff" * 3_300_000)[1]
    assert put.returncode == 2 and b"limit" in errors, errors


@case
def a_full_node_is_skipped():
    with Cluster("ap", size=2, flags=["--max-clients=5"]) as cluster, \
            contextlib.ExitStack() as idle:
        full, other = cluster.nodes
        other.redis("SET", "k", "v")
        for _ in range(5):
            idle.enter_context(socket.create_connection((HOST, full.port), DEADLINE))
        assert "--max-clients" in full.cli("get", "k", check=False).stderr
        assert_equal(full.cli("get", "k", f"--endpoints={full.address},{other.address}").stdout,
                     "v\n")


@node_case(on="cp")
def an_unanswered_read_is_not_an_unknown_write(node):
    node.signal(signal.SIGSTOP)
    read = node.cli("get", "k", "--timeout=200ms", check=False)
    assert read.returncode == 7 and "write" not in read.stderr, read
    assert_equal(node.cli("put", "k", "v", "--timeout=200ms", check=False).returncode, 5)


@case
def a_connection_pool_logs_in_at_once():
    with Cluster("cp", size=1, auth=True) as cluster, ThreadPoolExecutor(200) as pool:
        node, = cluster.nodes
        node.api("user_add", user="app", password="secret")
        replies = pool.map(lambda i: node.redis("AUTH", "app", "secret" if i % 2 else "wrong",
                                                login=False, check=False), range(200))
        assert_equal([str(reply).split()[0] for reply in replies], ["WRONGPASS", "OK"] * 100)


main(jobs=2)
