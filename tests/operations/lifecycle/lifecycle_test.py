"""The lifecycle of a node: founding, rebuilding, readiness, handover, duplicates and removal."""

import contextlib
import http.client
import json
import re
import signal
from concurrent.futures import ThreadPoolExecutor

from cluster import (AP_IN_AP, AP_IN_CP, CP_IN_AP, DEADLINE, DEFAULT_AP, DEFAULT_CP, LARGE_VALUE,
                     MODES, NEWEST_VERSION, Cluster, Refused, assert_equal, cluster_case,
                     copy_directory, eventually_equal, happens_within, main, node_case, wait_until)

AP_PLACEMENTS = [DEFAULT_AP, AP_IN_CP, AP_IN_AP]
DISKS = ["wiped", "old_copy"]
WATCH_SECONDS = 1  # for which a test checks that a node does not become ready


def lifecycle(node):
    return node.status()["lifecycle"]


def assert_reports(node, states, ready):
    """The status, the metrics and /readyz agree."""
    def agree():
        status, metrics = lifecycle(node), node.metrics()
        assert status["state"] in states, status
        assert_equal([node.ready(), status["ready"], not status["unready"],
                      metrics["capstan_ready"] == 1], [ready] * 4)
        assert_equal([name for name, value in metrics.items()
                      if name.startswith("capstan_lifecycle_state") and value],
                     [f'capstan_lifecycle_state{{state="{status["state"]}"}}'])
        return True
    wait_until(agree, f"{node} to report one of {states}")


def assert_stays_unready(node):
    assert not happens_within(WATCH_SECONDS, node.ready), f"{node} is ready"


def assert_refused(node, *command):
    reply = node.redis(*command, check=False)
    assert isinstance(reply, Refused), f"{node} answered {command[0]} with {reply!r:.100}"
    assert not str(reply).startswith("UNKNOWN"), reply


def shared_founding_id(*nodes):
    [found] = {lifecycle(node)["founding_id"] for node in nodes}
    assert re.fullmatch("[0-9a-f]+", found), found
    return found


def wait_for_contact(node):
    wait_until(lambda: node.status()["reachable"] > 1, f"{node} to reach a peer")


def write_large_keys(cluster, placement):
    """Every node writes one. Returns a function that counts the keys that a node holds."""
    keys = [f"{placement.prefix}large/{node}" for node in cluster.nodes]
    for node, key in zip(cluster.nodes, keys):
        node.redis("SET", key, LARGE_VALUE)
    cluster.wait_converged()
    return lambda node: node.pipeline(("GET", key) for key in keys).count(LARGE_VALUE)


def prepare_disk(cluster, node, disk):
    """Returns a function that gives the stopped node an empty directory, or today's again."""
    if disk == "wiped":
        return node.wipe
    node.stop()
    copy = node.copy_data()
    cluster.start()
    return lambda: node.restore_data(copy)


# ---- Founding

@cluster_case(MODES)
def cluster_is_founded_once_with_a_random_id(cluster, mode):
    first = shared_founding_id(*cluster.nodes)
    for node in cluster.nodes:
        assert_reports(node, ["serving"], ready=True)
        assert "data_loss" not in lifecycle(node)
        assert_equal(node.metrics()["capstan_data_loss_alarm"], 0)
        assert_equal(node.status()["cluster_version"], NEWEST_VERSION)
    cluster.crash_and_restart()
    cluster.nodes[0].wipe()
    cluster.start()
    assert_equal(shared_founding_id(*cluster.nodes), first)

    for node in cluster.nodes:
        node.wipe()
    cluster.start()
    assert shared_founding_id(*cluster.nodes) != first


@cluster_case(on="ap", start=False)
def lone_empty_node_accepts_writes_but_is_unready(cluster):
    n1, n2, _ = cluster.nodes
    n1.start()
    assert_equal(n1.redis("SET", "alone", "v"), "OK")
    assert_stays_unready(n1)
    assert_refused(n1, "INCRBYFLOAT", "sum", 0.5)
    assert_reports(n1, ["founding"], ready=False)
    assert_equal(lifecycle(n1)["founding_id"], "")
    cluster.start()
    eventually_equal(lambda: n2.pipeline([("GET", "alone"), ("GET", "sum")]), ["v", None])


@cluster_case(on="ap", start=False)
def two_of_three_new_nodes_use_the_newest_cluster_version(cluster):
    n1, n2, n3 = cluster.nodes
    cluster.start(n1, n2)
    assert_equal([node.status()["cluster_version"] for node in (n1, n2)], [NEWEST_VERSION] * 2)
    cluster.partition(n1)
    for node in (n1, n2):
        node.pipeline([("INCRBYFLOAT", "sum", 0.5)] * 500 + [("RPUSH", "list", node.name)])
    cluster.heal()
    cluster.start(n3)
    for node in cluster.nodes:
        eventually_equal(lambda: node.pipeline([("GET", "sum"), ("LLEN", "list")]), ["500", 2])
    shared_founding_id(*cluster.nodes)


def found_again(cluster):
    """n1 grows into three members, loses its disk, and restarts while the others are paused."""
    n1, others = cluster.nodes[0], [cluster.add(), cluster.add()]
    wait_until(lambda: "(learner)" not in n1.cli("members").stdout, "the promotions")
    n1.pipeline([("SET", "old", "v"), ("INCRBY", "count", 5)])
    cluster.wait_converged()
    n1.wipe()
    for node in others:
        node.signal(signal.SIGSTOP)
    n1.start()
    n1.wait_ready()
    n1.pipeline([("SET", "new", "v"), ("INCRBY", "count", 1000)])
    for node in others:
        node.signal(signal.SIGCONT)


def read_both_histories(node):
    return node.pipeline(("GET", key) for key in ("old", "new", "count"))


@cluster_case(on="cp", size=1)
def cp_member_that_founded_again_stops_and_keeps_its_data(cluster):
    found_again(cluster)
    n1, n2, _ = cluster.nodes
    wait_until(lambda: not n1.running, "n1 to stop")
    assert_equal(n1.wait_exit(), 2)  # systemd does not restart it
    n1.start(wait=False)
    assert_equal(n1.wait_exit(), 2)
    eventually_equal(lambda: read_both_histories(n2), ["v", None, "5"])
    with Cluster("cp", size=1, start=False) as rescue:
        rescue.run("restore-backup", f"--from-data-dir={n1.data}", *rescue.nodes[0].serve_flags())
        rescue.start()
        assert_equal(read_both_histories(rescue.nodes[0]), [None, "v", "1000"])


@cluster_case(on="ap", size=1)
def ap_member_that_founded_again_merges_its_writes(cluster):
    found_again(cluster)
    for node in cluster.nodes:
        eventually_equal(lambda: read_both_histories(node), ["v", "v", "1005"])
    cluster.crash_and_restart()
    for node in cluster.nodes:
        assert_equal(read_both_histories(node), ["v", "v", "1005"])
    shared_founding_id(*cluster.nodes)


# ---- New disks

@cluster_case(AP_PLACEMENTS, DISKS,
              sample=lambda *case: case in [(DEFAULT_AP, "wiped"), (AP_IN_CP, "old_copy")])
def member_serves_nothing_until_it_is_filled(cluster, placement, disk):
    n1, _, n3 = cluster.nodes
    replace_disk = prepare_disk(cluster, n3, disk)
    count_keys = write_large_keys(cluster, placement)
    key = f"{placement.prefix}large/n3"
    n3.stop()
    replace_disk()
    cluster.stall_copy(n3)
    n3.start()
    wait_for_contact(n3)
    assert_stays_unready(n3)
    with ThreadPoolExecutor() as pool:  # each request waits before it is refused
        list(pool.map(lambda command: assert_refused(n3, *command),
                      [("GET", key), ("DEL", key), ("APPEND", key, "!")]))
    assert_reports(n3, ["rebuilding"], ready=False)
    progress = lifecycle(n3)
    assert progress["copied_bytes"] < progress["total_bytes"], progress
    n3.kill()
    n3.start()
    assert_stays_unready(n3)
    n3.kill()
    (n3.data / "lifecycle").write_bytes(b"damaged")
    n3.start()
    assert_stays_unready(n3)

    cluster.heal()
    n3.wait_ready()
    assert_equal([count_keys(n3), count_keys(n1)], [3, 3])
    assert_reports(n3, ["serving"], ready=True)
    assert "copied_bytes" not in lifecycle(n3)


@cluster_case(AP_PLACEMENTS, DISKS, sample=lambda *case: case == (AP_IN_AP, "wiped"))
def replacing_every_disk_at_the_pace_of_readiness_loses_nothing(cluster, placement, disk):
    replacements = {node: prepare_disk(cluster, node, disk) for node in cluster.nodes}
    count_keys = write_large_keys(cluster, placement)
    for node, replace_disk in replacements.items():
        assert_equal(node.stop(), 0)
        replace_disk()
        cluster.stall_copy(node)
        node.start()
        if not happens_within(WATCH_SECONDS, node.ready):
            cluster.heal()
            node.wait_ready()
    cluster.heal()
    for node in cluster.nodes:
        eventually_equal(lambda: count_keys(node), 3, f"the keys on {node}")
        assert "data_loss" not in lifecycle(node)


@cluster_case(AP_PLACEMENTS, sample=lambda placement: placement == DEFAULT_AP)
def losing_every_copy_raises_an_alarm(cluster, placement):
    write_large_keys(cluster, placement)
    survivors = cluster.nodes[:2]
    for node in cluster.nodes:
        node.wipe()
        cluster.stall_copy(node)
        node.start()
        wait_for_contact(node)
        if node in survivors:
            wait_until(lambda: node.status(placement)["reachable"] == 3, "the store to open")
            happens_within(WATCH_SECONDS, node.ready)  # it learns which writes it lacks
    cluster.heal()
    for node in survivors:
        eventually_equal(lambda: node.metrics().get("capstan_data_loss_alarm"), 1, "the alarm")
        assert lifecycle(node)["data_loss"]
    assert not happens_within(WATCH_SECONDS, lambda: re.search(
        r"\bconverged\b", survivors[0].cli("status", check=False).stdout))


@cluster_case(AP_PLACEMENTS, sample=lambda placement: placement == DEFAULT_AP)
def losing_the_only_copy_of_a_synced_member_raises_an_alarm(cluster, placement):
    *survivors, origin = cluster.nodes
    cluster.wait_converged()
    origin.lab("loss", to=[node.name for node in survivors], loss_percent=100,
               above_bytes=len(LARGE_VALUE) // 2, for_micros=600_000_000)
    key = placement.prefix + "k"
    origin.redis("SET", key, LARGE_VALUE)
    assert not happens_within(WATCH_SECONDS, lambda: survivors[0].redis("EXISTS", key))
    origin.wipe()
    cluster.start()
    for node in survivors:
        eventually_equal(lambda: node.metrics().get("capstan_data_loss_alarm"), 1, "the alarm")


# ---- Readiness

@cluster_case([DEFAULT_CP, CP_IN_AP], sample=lambda placement: placement == DEFAULT_CP)
def lagging_follower_is_unready(cluster, placement):
    cluster.wait_voters()
    leader = cluster.leader(placement)
    follower = cluster.others(leader)[0]
    follower.stop()
    for number in range(30):
        leader.redis("SET", f"{placement.prefix}{number}", LARGE_VALUE)
    cluster.stall_copy(follower)
    follower.start()
    wait_until(lambda: follower.status(placement)["leader_name"], "the follower to hear a leader")
    assert_stays_unready(follower)
    assert_reports(follower, ["catching_up"], ready=False)
    cluster.heal()
    assert_reports(follower, ["serving"], ready=True)
    assert_equal(follower.redis("GET", f"{placement.prefix}29"), LARGE_VALUE)


@cluster_case(on="ap", all_placements=True)
def ap_member_with_its_data_is_ready_in_a_partition(cluster):
    n1, n2, n3 = cluster.nodes
    cluster.wait_voters()
    cluster.partition(n3)
    wait_until(lambda: n3.status()["reachable"] == 1, "n3 to notice the partition")
    assert not happens_within(WATCH_SECONDS, lambda: not n3.ready())
    cluster.kill()
    n3.start()
    assert_reports(n3, ["serving"], ready=True)


@node_case(on="cp", flags=["--quota-backend-bytes=1MiB"])
def metrics_follow_readiness_without_space(node):
    wait_until(lambda: isinstance(node.redis("RPUSH", "k", LARGE_VALUE, check=False), Refused)
               and not node.ready(), "the NOSPACE alarm")
    assert_equal([node.metrics()[x] for x in ("capstan_ready", "capstan_writes_allowed")], [0, 0])
    assert_reports(node, ["serving"], ready=False)


def cp_keyspace_with_a_large_set(cluster):
    n1 = cluster.nodes[0]
    n1.cli("keyspace", "create", "s/", "--mode=cp")
    cluster.wait_ready()
    n1.pipeline([("SET", "s/key", "v"), ("SADD", "s/set", *range(9000))])
    cluster.wait_converged()


@cluster_case(on="cp")
def node_that_replays_a_mode_switch_never_answers_wrongepoch(cluster):
    n1, _, n3 = cluster.nodes
    cp_keyspace_with_a_large_set(cluster)
    n1.cli("switch-mode", "s/", "--mode=ap")
    cluster.wait_ready()
    for _ in range(4):
        n3.kill()
        n3.start(wait=False)
        assert happens_within(DEADLINE, lambda: n3.check_running() and n3.ready())
        assert_equal(n3.redis("GET", "s/key", check=False), "v")


@cluster_case(on="cp")
def node_that_missed_a_mode_switch_never_answers_wrongepoch(cluster):
    n1, _, n3 = cluster.nodes
    cp_keyspace_with_a_large_set(cluster)
    n3.stop()
    cluster.wait_ready()
    n1.redis("SET", "large", LARGE_VALUE)
    n1.cli("switch-mode", "s/", "--mode=ap")
    cluster.stall_copy(n3)
    n3.start()
    wait_until(lambda: n3.status()["leader_name"], "n3 to hear a leader")
    connections = [n3.connect(), n3.connect()]
    for connection, command in zip(connections, [("GET", "s/key"), ("SET", "s/other", "v")]):
        connection.send_command(*command)
    cluster.heal()
    for connection, expected in zip(connections, ["v", "OK"]):
        reply = connection.read_response()
        assert reply == expected or isinstance(reply, Refused), reply
        assert not str(reply).startswith("WRONGEPOCH"), reply
    n3.wait_ready()
    assert_equal(n3.redis("GET", "s/key"), "v")


# ---- Stopping

def withhold_large_writes(node, seconds):
    node.lab("loss", to=[peer.name for peer in node.cluster.others(node)], loss_percent=100,
             above_bytes=len(LARGE_VALUE) // 2, for_micros=int(seconds * 1e6))


@cluster_case(AP_PLACEMENTS, sample=lambda placement: placement == AP_IN_CP)
def graceful_stop_hands_over_unreplicated_writes(cluster, placement):
    n1, _, n3 = cluster.nodes
    key = placement.prefix + "large"
    withhold_large_writes(n3, DEADLINE)
    n3.redis("SET", key, LARGE_VALUE)
    assert_equal(n1.redis("GET", key), None)
    withhold_large_writes(n3, 1)
    assert_equal(n3.stop(), 0)
    n3.wipe()
    eventually_equal(lambda: n1.redis("STRLEN", key), len(LARGE_VALUE))


@cluster_case([DEFAULT_AP, AP_IN_CP], sample=lambda _: False)
def handover_continues_while_the_peer_makes_progress(cluster, placement):
    """The delay makes the transfer outlast the 5 s for which a node waits without progress."""
    n1, _, n3 = cluster.nodes
    keys = [f"{placement.prefix}{number}" for number in range(400)]
    cluster.partition(n3)
    n3.pipeline(("SET", key, LARGE_VALUE) for key in keys)
    wait_until(lambda: n3.status(placement)["reachable"] == 1, "n3 to notice the partition")
    n3.lab("delay", to=["n1", "n2"], delay_micros=200_000, for_micros=600_000_000)
    n3.lab("drop", drops=[])
    wait_until(lambda: n3.status(placement)["reachable"] == 3, "n3 to reach its peers")
    assert_equal(n3.stop(), 0)
    assert "stopped_with_unreplicated_writes" not in n3.log()
    n3.wipe()
    eventually_equal(lambda: n1.redis("EXISTS", *keys), len(keys))


@cluster_case(["stalled", "unreachable"], on=DEFAULT_AP, sample=lambda peers: peers != "stalled")
def graceful_stop_ends_without_progress(cluster, peers):
    n1, _, n3 = cluster.nodes
    if peers == "stalled":
        withhold_large_writes(n3, 600)
    else:
        cluster.partition(n3)
    n3.redis("SET", "large", LARGE_VALUE)
    assert_equal(n3.stop(), 0)
    assert "stopped_with_unreplicated_writes" in n3.log()
    assert_equal(n1.redis("GET", "large"), None)
    n3.start()
    eventually_equal(lambda: n1.redis("STRLEN", "large"), len(LARGE_VALUE))


@cluster_case(MODES, [0, 1, 2], all_placements=True,
              sample=lambda *case: case in [("ap", 2), ("cp", 0)])
def copy_beside_its_original_is_refused(cluster, mode, index):
    original = cluster.nodes[index]
    original.stop()
    copy = cluster.new_node()
    copy.name, copy.member_flags = original.name, original.member_flags
    copy_directory(original.data, copy.data)
    cluster.start()
    cluster.wait_connected()
    copy.start()

    message = f"two running nodes are named {original}"
    wait_until(lambda: message in copy.log(), f"the copy to log {message!r}")
    wait_until(lambda: any(message in node.log() for node in cluster.nodes), "a member to log it")
    assert_reports(copy, ["duplicate"], ready=False)
    for placement in cluster.placements:
        assert_refused(copy, "INCR", placement.prefix + "count")
        assert_refused(copy, "GET", placement.prefix + "count")
        wait_until(lambda: original.redis("SET", placement.prefix + "count", 7), "a write")
        for node in cluster.nodes:
            eventually_equal(lambda: node.redis("GET", placement.prefix + "count"), "7")
    for node in cluster.nodes:
        assert_reports(node, ["serving"], ready=True)
        assert copy.peer_address not in node.cli("members", "--plain").stdout
    copy.kill()
    for node in cluster.nodes:
        wait_until(lambda: message not in str(node.status()["errors"]), "the end of the warning")


@cluster_case(MODES, all_placements=True)
def removed_member_ends_its_waiting_calls_and_exits(cluster, mode):
    n3 = cluster.nodes[2]
    cluster.wait_voters()
    watch = http.client.HTTPConnection(n3.host, n3.port, timeout=DEADLINE)
    with contextlib.closing(watch):
        watch.request("POST", "/v3/watch", json.dumps({"create_request": {"key": "dw=="}}))
        events = watch.getresponse()
        assert json.loads(events.readline())["result"]["created"]
        pops = [n3.connect() for _ in cluster.placements]
        for pop, placement in zip(pops, cluster.placements):
            pop.send_command("BLPOP", placement.prefix + "queue", 0)
        wait_until(lambda: f"blocked_clients:{len(pops)}" in n3.redis("INFO"), "the pops to block")

        cluster.remove(n3)
        wait_until(lambda: not n3.running, "n3 to exit")
        assert_equal(n3.wait_exit(), 0)
        assert_equal([type(pop.read_response()) for pop in pops], [Refused] * len(pops))
        with contextlib.suppress(http.client.IncompleteRead):
            assert b'"events"' not in events.read()
    assert "removed" in n3.log()


@cluster_case(MODES, all_placements=True, sample=lambda mode: mode == "ap")
def member_that_was_removed_while_down_exits(cluster, mode):
    n3 = cluster.nodes[2]
    cluster.wait_voters()
    n3.stop()
    cluster.wait_ready()
    wait_until(lambda: cluster.remove(n3) or True, "the removal")
    for _ in ("its peers tell it", "it remembers"):
        n3.start(wait=False)
        wait_until(lambda: not n3.running, "n3 to exit")
        assert_equal(n3.wait_exit(), 0)
        assert "removed" in n3.log(since_start=True)
        cluster.kill()


main(jobs=2)
