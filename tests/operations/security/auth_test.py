"""Authentication across restarts, disk loss and partitions."""

import json
import time
from concurrent.futures import ThreadPoolExecutor

import grpc_calls
from cluster import (AP_IN_AP, AP_IN_CP, DEFAULT_AP, DEFAULT_CP, MODES, PLACEMENTS, ROOT_LOGIN,
                     Refused, assert_equal, cluster_case, eventually_equal, main, node_case,
                     wait_until)

SECRET = "planted-secret"
ALICE = ("alice", "alice-password")


def add_alice(cluster, *placements):
    node = cluster.nodes[0]
    node.api("user_add", user=ALICE[0], password=ALICE[1])
    node.api("role_add", role="app")
    for placement in placements:
        node.api("role_grant", role="app", access="readwrite", key=placement.prefix,
                 end=placement.prefix[:-1] + "0")
    node.api("user_grant", user=ALICE[0], role="app")
    cluster.wait_converged()


def call(node, token, op, **fields):
    headers = {"Authorization": token} if token else {}
    return json.loads(node.http("/api/v1/kv", {"op": op, **fields}, headers)[1])


def log_in(node, login):
    reply = call(node, None, "authenticate", user=login[0], password=login[1])
    assert "token" in reply, reply
    return reply["token"]


def assert_refused(reply):
    assert reply["outcome"] == "failed" and SECRET not in str(reply), reply


def send(connection, *command):
    connection.send_command(*command)
    return connection.read_response()


def sigterm(node):
    node.stop()


def sigkill(node):
    node.kill()


def lost_wal(node):
    node.kill()
    for segment in node.wal_segments(DEFAULT_CP):
        segment.unlink()


def lost_backend(node):
    node.kill()
    (node.data / "base.lmdb").write_bytes(b"")


@cluster_case(PLACEMENTS, [sigterm, sigkill, lost_wal, lost_backend], sample=lambda *pair: pair in [
    (AP_IN_CP, sigkill), (AP_IN_CP, lost_wal), (DEFAULT_AP, lost_wal), (AP_IN_AP, lost_backend)])
def a_restart_keeps_the_rules(cluster, placement, fault):
    n1, n2, n3 = cluster.nodes
    key = placement.prefix + "key"
    n1.redis("SET", key, SECRET)
    add_alice(cluster, placement)
    cluster.checkpoint(n3)
    cluster.enable_auth()
    alice = log_in(n3, ALICE)
    n1.api("user_revoke", user="alice", role="app")
    eventually_equal(lambda: call(n3, alice, "get", key=key)["outcome"], "failed")
    fault(n3)
    cluster.kill()
    n3.start()

    def assert_closed():
        for token in (None, alice):
            assert_refused(call(n3, token, "get", key=key, serializable=True))
            assert_refused(call(n3, token, "put", key=key, value="changed"))

    # The lost backend held these keys or the keyspace list.
    if placement.mode == "ap" and (fault is not lost_backend or placement is AP_IN_AP):
        wait_until(lambda: n3.redis("GET", key, login=False, check=False) == SECRET
                   or n3.redis("GET", key) == SECRET, "the key to be served")
    assert_closed()
    cluster.start()
    assert_closed()
    assert_equal(n3.redis("GET", key), SECRET)
    wait_until(lambda: n3.api("user_grant", user="alice", role="app"))
    eventually_equal(lambda: n3.redis("GET", key, login=ALICE), SECRET)


@cluster_case([DEFAULT_CP, AP_IN_CP])
def a_recovering_node_lets_a_watch_retry(cluster, placement):
    """etcd clients reconnect after UNAVAILABLE, but abandon a watch that was cancelled."""
    node, watch = cluster.nodes[2], "/etcdserverpb.Watch/Watch"
    cluster.checkpoint(node)
    cluster.enable_auth()
    token = log_in(node, ROOT_LOGIN)
    lost_wal(node)
    cluster.kill()
    node.start()
    create = grpc_calls.encode(watch, {"create_request": {"key": b"cp-key"}})
    with grpc_calls.channel(node) as channel:
        assert_equal(grpc_calls.call(channel, watch, [create], token)[0], "UNAVAILABLE")
        cluster.start()
        eventually_equal(lambda: grpc_calls.call(channel, watch, [create], token)[0], "OK")


@cluster_case(on="cp")
def outdated_rules_do_not_deny_a_cp_request(cluster):
    n1, _, n3 = cluster.nodes
    add_alice(cluster)
    cluster.checkpoint(n3)
    cluster.enable_auth()
    alice = log_in(n3, ALICE)
    lost_wal(n3)
    cluster.wait_ready()
    n1.api("role_grant", role="app", access="read", key="key")
    cluster.kill()
    n3.start()
    assert_equal(call(n3, alice, "get", key="key")["reason"], "recovering")
    cluster.start()
    eventually_equal(lambda: call(n3, alice, "get", key="key")["outcome"], "ok")


@cluster_case(on="cp")
def a_graceful_restart_keeps_serializable_reads(cluster):
    node = cluster.nodes[0]
    node.redis("SET", "key", SECRET)
    cluster.stop()
    node.start()
    wait_until(lambda: SECRET in str(node.api("get", key="key", serializable=True)))


def wipe_and_isolate(cluster, node):
    wait_until(lambda: all(each.status()["cluster_version"] >= 2 for each in cluster.nodes))
    cluster.wait_converged()
    cluster.kill()
    node.wipe()
    node.start()


@cluster_case(on=DEFAULT_AP, auth=True)
def a_wiped_node_grants_no_rights(cluster):
    n1, _, n3 = cluster.nodes
    n1.redis("SET", "key", SECRET)
    member = f"{int(str(n1.status()['id']), 16):x}"
    wipe_and_isolate(cluster, n3)
    n3.restart()
    subscriber, client = n3.connect(login=False), n3.connect(login=False)
    send(subscriber, "PSUBSCRIBE", "__keyspace@0__:*")
    assert_equal(send(client, "GET", "key"), None)
    requests = [{"op": "user_add", "user": "eve", "password": "pw"}, {"op": "auth_disable"},
                {"op": "role_add", "role": "eve"}, {"op": "member_add", "peer": "127.0.0.1:1"},
                {"op": "member_remove", "member": member, "force": True},
                {"op": "keyspace_create", "prefix": "k", "mode": "ap"}]
    with ThreadPoolExecutor(len(requests)) as pool:
        for reply in pool.map(lambda request: call(n3, None, **request), requests):
            assert "empty data directory" in reply["detail"], reply
    cluster.start()
    assert isinstance(subscriber.read_response(), Refused)
    assert "NOAUTH" in str(send(client, "GET", "key"))
    assert_equal(n3.redis("GET", "key"), SECRET)
    assert_equal(n1.api("user_list")["names"], ["root"])


@cluster_case(["discard", "accept"], on=DEFAULT_AP, auth=True,
              sample=lambda remedy: remedy == "discard")
def anonymous_writes_on_a_wiped_node_do_not_replicate(cluster, remedy):
    n1, n2, n3 = cluster.nodes
    n1.redis("SET", "key", SECRET)
    wipe_and_isolate(cluster, n3)
    n3.pipeline([("SET", "key", "changed"), ("INCR", "counter")], login=False)
    n1.start()
    n2.start()
    for _ in range(2):
        wait_until(lambda: "quarantined" in str(n3.status()["errors"]), "the quarantine")
        assert not n3.ready()
        assert_refused(call(n3, None, "get", key="key"))
        n3.restart()
    assert_equal(n1.redis("MGET", "key", "counter"), [SECRET, None])
    n3.kill()
    if remedy == "discard":
        n3.wipe()
    else:
        n1.api("auth_disable")
        cluster.login = None
        cluster.wait_converged()
    cluster.start()
    for node in cluster.nodes:
        eventually_equal(lambda: node.redis("MGET", "key", "counter"),
                         [SECRET, None] if remedy == "discard" else ["changed", "1"])


@cluster_case(on="ap", size=1, sample=lambda: False)
def a_wiped_first_node_grants_no_rights(cluster):
    n1, n2 = cluster.nodes[0], cluster.add()
    cluster.enable_auth()
    wipe_and_isolate(cluster, n1)
    call(n1, None, "user_add", user="eve", password="pw")
    call(n1, None, "user_grant", user="eve", role="root")
    call(n1, None, "member_add", peer=n2.peer_address)
    n2.start()
    wait_until(lambda: "quarantined" in str(n1.status()["errors"])
               or "eve" in n2.api("user_list")["names"])
    assert_equal(n2.api("user_list")["names"], ["root"])


@cluster_case(PLACEMENTS, sample=lambda placement: False)
def a_node_that_catches_up_reveals_nothing(cluster, placement):
    n1, _, n3 = cluster.nodes
    keys = [f"{placement.prefix}key{i}" for i in range(20)]
    n1.pipeline(("SET", key, SECRET) for key in keys)
    for i in range(200):
        n1.redis("SET", f"filler{i}", "x" * 100_000)
    cluster.enable_auth()
    n3.wipe()
    cluster.partition(*cluster.running())
    n3.start()
    n3.lab("disk", delay_micros=50_000)
    cluster.heal()

    def requires_login():
        reply = call(n3, None, "range", key=keys[0], end=placement.prefix + "z",
                     serializable=True)
        if SECRET in str(reply):
            raise RuntimeError("an anonymous client read the secret")
        return reply.get("reason") == "user_empty"
    wait_until(requires_login)


@cluster_case(on="ap", start=False)
def a_new_ap_cluster_is_writable_from_its_first_node(cluster):
    n1, n2, _ = cluster.nodes
    n1.start()
    n1.redis("SET", "key", "first")
    n2.start()
    wait_until(lambda: n1.api("role_add", role="app"), "a majority")
    cluster.enable_auth()
    cluster.start()
    for node in cluster.nodes:
        assert_equal(node.redis("GET", "key"), "first")


@cluster_case(on=AP_IN_CP, auth=True)
def a_login_without_a_quorum_opens_only_ap_keyspaces(cluster):
    leader = cluster.leader()
    node = cluster.others(leader)[0]
    leader.redis("SET", "d/key", SECRET)
    add_alice(cluster, AP_IN_CP, DEFAULT_CP)
    cluster.partition(node)
    wait_until(lambda: leader.api("user_password", user="alice", password="new"))
    root, stale = node.connect(), log_in(node, ALICE)
    assert_equal(send(root, "SET", "a/key", "1"), "OK")
    assert_equal(call(node, stale, "get", key="a/key")["outcome"], "ok")
    assert_refused(call(node, None, "authenticate", user="alice", password="wrong"))
    assert isinstance(node.redis("SUBSCRIBE", "__keyspace@0__:d/key", login=ALICE, check=False),
                      Refused)
    for target in (node, leader):
        assert_refused(call(target, stale, "get", key="d/key", serializable=True))
        assert_refused(call(target, stale, "put", key="d/key", value="changed"))
    cluster.heal()
    eventually_equal(lambda: send(root, "GET", "d/key"), SECRET)
    assert_refused(call(node, stale, "get", key="a/key"))


@cluster_case(MODES, size=1, auth=True)
def a_node_joins_with_credentials(cluster, mode):
    first, node = cluster.nodes[0], cluster.new_node()
    first.redis("SET", "key", "1")
    node.member_flags = [f"--join={first.address}"]
    for flags, hint in ([], "--user"), (["--user=root:wrong"], "cannot log in"):
        node.flags = flags
        node.start(wait=False)
        assert_equal(node.wait_exit(), 1)
        assert hint in node.log(since_start=True)
    node.flags, node.env = [], {"CAPSTAN_USER": ":".join(ROOT_LOGIN)}
    cluster.start(node)
    assert_equal(node.redis("GET", "key"), "1")
    assert ROOT_LOGIN[1] not in cluster.run("config", "show", env=node.env).stdout


@cluster_case(MODES, all_placements=True, size=1, auth=True, sample=lambda mode: mode == "cp")
def logins_outlast_the_token_ttl(cluster, mode):
    node = cluster.nodes[0]
    node.stop()
    node.flags.append("--auth-token-ttl=2")
    cluster.start()
    connection, idle, used = node.connect(), log_in(node, ROOT_LOGIN), log_in(node, ROOT_LOGIN)
    end = time.monotonic() + 2.1
    wait_until(lambda: call(node, used, "get", key="a/key") and time.monotonic() > end)
    for placement in cluster.placements:
        assert_equal(call(node, used, "get", key=placement.prefix)["outcome"], "ok")
        assert_equal(send(connection, "SET", placement.prefix, "1"), "OK")
        assert_refused(call(node, idle, "get", key=placement.prefix))
    node.api("user_password", user="root", password="new")
    assert "NOAUTH" in str(send(connection, "GET", "a/key"))


@node_case(MODES, auth=True)
def enabling_reports_the_state_and_warns(node, mode):
    assert_equal(node.api("auth_disable")["enabled"], False)
    assert_equal(call(node, None, "auth_enable")["enabled"], True)
    wait_until(lambda: "peers_not_authenticated" in node.log(), "the warning")


@node_case(on="cp", auth=True)
def a_login_flood_takes_little_memory(node):
    def peak_mib():
        with open(f"/proc/{node.process.pid}/status") as status:
            return next(int(line.split()[1]) >> 10 for line in status if "VmHWM" in line)

    before = peak_mib()
    for i in range(100):
        connection = node.connect(login=False)
        connection.send_command("AUTH", "root", f"{i:x<1400000}")
        connection.can_read(timeout=0.01)
        connection.disconnect()
    assert_equal(node.redis("SET", "key", "1"), "OK")
    assert peak_mib() - before < 32, (before, peak_mib())


@cluster_case(on="cp", auth=True)
def login_without_a_quorum_names_its_cause(cluster):
    node = cluster.leader()
    for other in cluster.others(node):
        other.stop()
    reply = call(node, None, "authenticate", user=ROOT_LOGIN[0], password=ROOT_LOGIN[1])
    assert "A login needs a quorum" in str(reply), reply


main(jobs=2)
