"""Switches the default keyspace to the other mode, in clusters founded in either mode."""

import contextlib
import http.client
import json

from cluster import (AP_IN_AP, DEADLINE, MODES, NEWEST_VERSION, Cluster, Refused, assert_equal,
                     cluster_case, eventually_equal, main, node_case, wait_until)
from load import Load

OTHER = {"cp": "ap", "ap": "cp"}


def switch(cluster, mode):
    # A switch is refused for a few seconds after another one.
    done = wait_until(lambda: cluster.nodes[0].cli("switch-mode", "--default", f"--mode={mode}"))
    assert f"the default keyspace is in {mode} mode" in done.stdout, done.stdout
    cluster.wait_ready()


def populate(cluster):
    for node in cluster.nodes:
        eventually_equal(lambda: node.status()["cluster_version"], NEWEST_VERSION)
    cluster.nodes[0].pipeline([("SET", "text", "v"), ("SET", "expiring", "v", "EX", 3600),
                               ("HSET", "hash", "f", "v"), ("INCRBY", "number", 7),
                               ("SET", "a/k", "v"), ("SET", "c/k", "v")])


def verify(cluster, mode):
    reads = [("GET", "text"), ("HGET", "hash", "f"), ("GET", "a/k"), ("GET", "c/k"),
             ("GET", "number"), ("TTL", "text")]
    for node in cluster.running():
        eventually_equal(lambda: node.status()["mode"], mode)
        eventually_equal(lambda: node.pipeline(reads), ["v", "v", "v", "v", "7", -1])
        ttl, info = node.pipeline([("TTL", "expiring"), ("INFO",)])
        assert 3000 < ttl <= 3601 and f"capstan_mode:{mode}" in info, (ttl, info)
        assert_equal(wait_until(lambda: node.api("put", key="probe", value=""))["mode"], mode)
        metrics = node.metrics()
        assert f'capstan_node_info{{node="{node}",mode="{mode}"}}' in metrics
        assert_equal("capstan_has_quorum" in metrics, mode == "cp")


def check_leases_and_locks(cluster, mode):
    n1, n2, _ = cluster.nodes
    lease = n1.api("lease_grant", ttl=600)["lease"]
    n1.api("put", key="leased", value="v", lease=lease)
    eventually_equal(lambda: n2.redis("GET", "leased"), "v")
    try:
        n1.json("/v3/lock/lock", {"name": "bG9jaw==", "lease": str(int(lease, 16))})
    except Refused as error:
        assert mode == "ap" and "locks require CP mode" in str(error), error
    else:
        assert_equal(mode, "cp")
    n1.api("lease_revoke", lease=lease)
    eventually_equal(lambda: n2.redis("GET", "leased"), None)


def check_new_user(cluster, name):
    n1, n2, _ = cluster.nodes
    n1.api("user_add", user=name, password="secret")
    n1.api("user_grant", user=name, role="reader")
    eventually_equal(lambda: n2.redis("GET", "text", login=(name, "secret")), "v")
    assert "NOPERM" in str(n2.redis("SET", "text", "w", login=(name, "secret"), check=False))
    assert "NOAUTH" in str(n2.redis("GET", "text", login=False, check=False))


@cluster_case(MODES, all_placements=True, auth=True)
def there_and_back_under_load(cluster, founded):
    populate(cluster)
    n1, load = cluster.nodes[0], Load(cluster.placements)
    n1.api("role_add", role="reader")
    n1.api("role_grant", role="reader", key="text", access="read")
    for mode in (OTHER[founded], founded):
        plan = n1.cli("switch-mode", "--default", f"--mode={mode}", "--dry-run")
        assert "would switch" in plan.stdout and n1.status()["mode"] != mode
        with load.on(*cluster.nodes):
            switch(cluster, mode)
            verify(cluster, mode)
        load.verify(cluster)
        check_leases_and_locks(cluster, mode)
        check_new_user(cluster, "user_" + mode)
    reports = json.loads(n1.cli("keyspace", "certificates", "--default", "--json").stdout)
    assert_equal([rule["mode"] for rule in reports["keyspaces"]], [OTHER[founded], founded])
    for placement in cluster.placements:
        assert_equal(n1.api("get", key=placement.prefix + "k")["mode"], placement.mode)


def restart_with_either_mode(cluster, mode):
    cluster.restart()
    verify(cluster, mode)
    cluster.mode = mode
    cluster.nodes[0].restart()
    cluster.wait_ready()
    verify(cluster, mode)
    cluster.crash_and_restart()


def emptied_directory(cluster, mode):
    cluster.mode = mode
    cluster.nodes[1].wipe()
    cluster.start()


def new_member(cluster, mode):
    cluster.mode = mode
    cluster.add()


def backup_and_restore(cluster, mode):
    backup = cluster.directory / "backup"
    cluster.nodes[0].redis("SET", "late", "v")
    cluster.nodes[0].cli("backup", backup)
    cluster.kill()
    cluster.mode = mode
    for node in cluster.nodes:
        node.wipe()
        cluster.run("restore-backup", backup, *node.serve_flags())
    cluster.start()
    eventually_equal(lambda: cluster.nodes[2].redis("GET", "late"), "v")


@cluster_case(MODES, [restart_with_either_mode, emptied_directory, new_member, backup_and_restore])
def after_the_switch(cluster, founded, event):
    populate(cluster)
    switch(cluster, OTHER[founded])
    event(cluster, OTHER[founded])
    verify(cluster, OTHER[founded])
    switch(cluster, founded)
    verify(cluster, founded)


@cluster_case(MODES)
def an_excluded_member_leaves_orphans(cluster, founded):
    populate(cluster)
    n1, _, n3 = cluster.nodes
    if founded == "cp":
        switch(cluster, "ap")
    else:  # starting the Raft log needs every member
        n1.cli("keyspace", "create", "other/", "--mode=cp")
    verify(cluster, "ap")
    cluster.partition(n3)
    n3.redis("SET", "orphan", "v")
    wait_until(lambda: n1.cli("switch-mode", "--default", "--mode=cp", "--without=n3"))
    cluster.heal()
    wait_until(lambda: "orphan" in n1.cli("keyspace", "orphans", "--default").stdout)
    assert "--confirm=default" in n1.cli("keyspace", "drop-orphans", "--default",
                                         check=False).stderr
    n1.cli("keyspace", "merge-orphans", "--default")
    assert_equal(n1.redis("GET", "orphan"), "v")
    verify(cluster, "cp")


def start_empty_and_alone(cluster, node, mode):
    cluster.stop()
    cluster.mode = mode
    node.wipe()
    node.start()
    if mode == "ap":
        wait_until(lambda: node.redis("SET", "late", "v", "EX", 3600), "a write without peers")


@cluster_case([0, 2], on="cp")
def an_empty_isolated_node_merges_its_writes(cluster, number):
    cluster.nodes[0].cli("keyspace", "create", "c/", "--mode=cp")
    populate(cluster)
    switch(cluster, "ap")
    empty, other = cluster.nodes[number], cluster.nodes[1]
    other.redis("INCRBY", "count", 10)
    start_empty_and_alone(cluster, empty, "ap")
    empty.pipeline([("INCRBY", "count", 5), ("SET", "c/k", "misrouted")])
    cluster.start()
    wait_until(lambda: "misrouted write" in other.cli("conflicts").stdout, "the conflict")
    for step in (cluster.wait_ready, cluster.crash_and_restart):
        step()
        verify(cluster, "ap")
        for node in cluster.nodes:
            eventually_equal(lambda: node.redis("MGET", "late", "count"), ["v", "15"])
            assert node.redis("TTL", "late") > 3000
    assert "orphaned" not in json.dumps(empty.status())


@cluster_case(on="cp")
def each_overwritten_value_of_a_switch_can_be_restored(cluster):
    n1, _, empty = cluster.nodes
    n1.redis("MSET", "a", "100", "b", "text", "c", "deleted")
    switch(cluster, "ap")
    start_empty_and_alone(cluster, empty, "ap")
    empty.pipeline([("MSET", "a", "7", "b", "7", "c", "7"), ("DEL", "c")])
    cluster.start()
    eventually_equal(lambda: n1.redis("MGET", "a", "b", "c"), ["7", "7", None])
    rows = sorted(line.split("\t") for line in n1.cli("conflicts", "--plain").stdout.splitlines())
    assert_equal([row[0] for row in rows], ["a", "b", "c"])
    assert "at an unknown time" in n1.cli("conflicts").stdout
    for row in rows:
        n1.cli("restore", row[1])
    assert_equal(n1.redis("MGET", "a", "b", "c"), ["100", "text", "deleted"])


@cluster_case(on="cp", auth=True)
def an_added_member_merges_its_isolated_writes_and_requires_a_login(cluster):
    switch(cluster, "ap")
    empty = cluster.add()
    cluster.wait_voters()
    cluster.use_current_member_list(empty)
    login, cluster.login = cluster.login, None
    start_empty_and_alone(cluster, empty, "ap")
    cluster.login = login
    cluster.start()
    for node in cluster.nodes:
        eventually_equal(lambda: node.redis("GET", "late"), "v")
    assert "NOAUTH" in str(empty.redis("GET", "late", login=False, check=False))


@cluster_case(on="cp")
def an_interrupted_conversion_continues(cluster):
    switch(cluster, "ap")
    n1, n2, empty = cluster.nodes
    start_empty_and_alone(cluster, empty, "ap")
    # The directory makes the move of the identity fail, after the other files have moved.
    disk = int.from_bytes((empty.data / "identity").read_bytes()[21:29], "little")
    obstacle = empty.data / "orphaned" / f"disk-{disk}-keyspace-2" / "identity"
    obstacle.mkdir(parents=True)
    n1.start()
    n2.start()
    assert_equal(empty.process.wait(DEADLINE), 1)
    assert (obstacle.parent / "wal").exists()
    obstacle.rmdir()
    cluster.start()
    eventually_equal(lambda: n1.redis("GET", "late"), "v")


@cluster_case(on="ap")
def an_empty_isolated_cp_node_joins(cluster):
    populate(cluster)
    switch(cluster, "cp")
    start_empty_and_alone(cluster, cluster.nodes[2], "cp")
    cluster.start()
    verify(cluster, "cp")
    assert "orphaned" not in json.dumps(cluster.nodes[2].status())


@cluster_case(on="cp")
def isolated_writes_for_a_cp_default_keyspace_are_reported(cluster):
    switch(cluster, "ap")
    switch(cluster, "cp")
    empty = cluster.nodes[2]
    start_empty_and_alone(cluster, empty, "ap")
    cluster.start()
    store, = (empty.data / "orphaned").iterdir()
    assert f"{store} may hold AP writes" in json.dumps(empty.status())
    wait_until((store / "listed").exists, "the entries in the conflict log")
    empty.stop()
    assert "late\t" in cluster.nodes[0].cli("conflicts", "--plain").stdout
    with Cluster("cp", size=1, start=False) as rest:
        flags = rest.nodes[0].serve_flags()
        done = rest.run("restore-backup", f"--from-data-dir={empty.data}", *flags)
        assert f"{store} may hold AP writes" in done.stderr, done
    with Cluster("ap", size=1, start=False) as recovered:
        node, = recovered.nodes
        recovered.run("restore-backup", f"--from-data-dir={store}", *node.serve_flags())
        recovered.start()
        assert_equal(node.redis("GET", "late"), "v")


@cluster_case(on=AP_IN_AP)
def conflicts_lists_misrouted_writes_beside_an_ap_keyspace(cluster):
    n1, n2, n3 = cluster.nodes
    switch(cluster, "cp")
    n3.wipe()
    n1.stop()
    n2.stop()
    n3.start()
    wait_until(lambda: n3.redis("SET", "late", "v"), "a write without peers")
    cluster.start()
    wait_until(lambda: "misrouted write" in n1.cli("conflicts").stdout, "the conflict")
    write_id = n1.cli("conflicts", "--plain").stdout.split("\t")[1]
    n1.cli("restore", write_id)
    assert_equal(n1.redis("GET", "late"), "v")


@cluster_case(MODES)
def the_dashboard_and_the_tools_follow_the_switch(cluster, founded):
    populate(cluster)
    n1, mode = cluster.nodes[0], OTHER[founded]
    with contextlib.closing(http.client.HTTPConnection(n1.address, timeout=DEADLINE)) as viewer:
        viewer.request("GET", "/api/v1/events")  # the relay learns the addresses from this stream
        switch(cluster, mode)
        relay, read = f"/api/v1/at/{mode}/n2/kv", {"op": "get", "key": "text"}
        wait_until(lambda: n1.json(relay, read))
        reply = json.loads(n1.http(relay, read, {"Capstan-Consistency": "session"})[1])
    assert reply["session"] and (reply["mode"], reply["level"]) == (mode, "session"), reply
    assert_equal("in CP mode" in str(n1.cli("heal-report")), mode == "cp")
    assert n1.cli("keyspace", "show", "--default").stdout.startswith(f"(default): {mode}")


@node_case(on="cp")
def a_default_for_ap_mode_does_not_weaken_cp_keys(node):
    populate(node.cluster)
    node.cli("keyspace", "create", "c/", "--mode=cp")
    switch(node.cluster, "ap")
    node.flags += ["--mode=ap", "--consistency=session"]
    node.cluster.restart()
    levels = [node.api("get", key=key).get("level") for key in ("text", "c/k")]
    assert_equal(levels, ["session", None])


@node_case(["cp"])
def an_inherited_level_can_block_the_switch(node, founded):
    node.flags += ["--consistency=linearizable"]
    node.cluster.restart()
    populate(node.cluster)
    to_ap = ["switch-mode", "--default", "--mode=ap"]
    for command in (to_ap, [*to_ap, "--dry-run"], ["keyspace", "create", "x/", "--mode=ap"]):
        done = node.cli(*command, check=False)
        assert done.returncode != 0 and "serve --consistency" in done.stderr, done
    verify(node.cluster, founded)
    for flags in (["--dry-run"], []):
        node.cli(*to_ap, "--consistency=quorum", *flags)
    verify(node.cluster, "ap")


@node_case(MODES)
def a_backup_names_the_revision_of_the_default_keyspace(node, founded):
    populate(node.cluster)
    switch(node.cluster, OTHER[founded])
    node.pipeline([("INCR", "n")] * 100)
    revision = node.api("put", key="k", value="v")["header"]["revision"]
    backup = node.cluster.directory / "backup"
    node.cli("backup", backup)
    assert f"at revision {revision}\n" in node.cli("backup", "--verify", backup).stdout


@node_case(MODES)
def a_leased_key_blocks_the_switch(node, founded):
    populate(node.cluster)
    node.api("put", key="held", value="v", lease=node.api("lease_grant", ttl=600)["lease"])
    for flags in (["--dry-run"], []):
        done = node.cli("switch-mode", "--default", f"--mode={OTHER[founded]}", *flags, check=False)
        assert done.returncode != 0 and "lease" in done.stdout + done.stderr, done
    verify(node.cluster, founded)


@node_case(MODES)
def a_wrong_mode_names_the_command(node, founded):
    node.stop()
    node.cluster.mode = OTHER[founded]
    node.start(wait=False)
    assert_equal(node.wait_exit(), 2)
    assert "switch-mode --default" in node.log(since_start=True)


main(jobs=2)
