"""Upgrades clusters under load with deploy/rolling-upgrade.

The cases that name a release run that release itself (see old_release.py). The sample omits them.
In the other cases, PROGRAM with a lower --max-cluster-version is the old version.
"""

import re
import subprocess

import old_release
from cluster import (CP_IN_AP, DEADLINE, MODES, NEWEST_VERSION, PLACEMENTS, Cluster, Node,
                     assert_equal, case, cluster_case, eventually_equal, main, options,
                     placements_of)
from load import Load
from model import Model
from old_release import RELEASES, V0_1, V0_2, hold, since

SCRIPT = old_release.ROOT / "deploy" / "rolling-upgrade"


def rolling_upgrade(cluster, restart, *flags, error=None):
    """Runs the script with restart(node) as its restart command. Returns the restarted nodes."""
    env = {"CAPSTAN_USER": ":".join(cluster.login)} if cluster.login else {}
    command = [SCRIPT, "--endpoints=" + ",".join(node.address for node in cluster.nodes),
               '--restart=echo "$NODE_NAME $NODE_HOST:$NODE_PORT"; read -r done',
               f"--timeout={DEADLINE}", *flags]
    requests = {f"{node} {node.address}\n": node for node in cluster.nodes}
    output, restarted = "", []
    with subprocess.Popen(command, env=cluster.environment() | env, stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as script:
        for line in script.stdout:
            output += line
            if node := requests.get(line):
                restart(node)
                restarted.append(node)
                print(file=script.stdin, flush=True)
    assert script.returncode == (1 if error else 0) and (error or "") in output, output
    return restarted


def install(program, flags):
    def restart(node):
        assert_equal(node.stop(), 0)
        node.program, node.flags = program, flags
        node.start(wait=False)
    return restart


def versions(cluster):
    return [node.status().get("cluster_version", 1) for node in cluster.nodes]


def upgrade_under_load(mode, auth, old_program, old_flags, old_version, new_flags=()):
    old, new = install(old_program, old_flags), install(options.program, list(new_flags))
    with Cluster(mode, placements_of(mode), program=old_program, flags=old_flags,
                 auth=auth) as cluster:
        eventually_equal(lambda: versions(cluster), [old_version] * 3)
        model, load = Model(old_version), Load(cluster.placements)
        model.populate(cluster)
        last = cluster.leader(CP_IN_AP if mode == "ap" else None)
        first, second = cluster.others(last)

        def write_and_verify(*writers):
            for writer in writers:
                model.write(writer)
                model.verify(cluster)

        with load.on(*cluster.nodes):
            restarted = rolling_upgrade(cluster, new, f"--only={first},{second}")
            assert_equal(set(restarted), {first, second})
            write_and_verify(first, last)
        cluster.checkpoint(first)
        with load.on(*cluster.nodes):
            # The old version must read a checkpoint and WAL records of the new one.
            write_and_verify(second)
            rolling_upgrade(cluster, old, f"--only={first}")
            model.verify(cluster)
            assert_equal(versions(cluster), [old_version] * 3)

            if old_version >= 2:  # a rollback stays possible after the last member is upgraded
                rolling_upgrade(cluster, install(options.program, hold(old_version)))
                assert_equal(versions(cluster), [old_version] * 3)
                write_and_verify(last)
                old(second)
                cluster.wait_ready()
                write_and_verify(second)

            assert_equal(set(rolling_upgrade(cluster, new)), set(cluster.nodes))
            assert_equal(versions(cluster), [NEWEST_VERSION] * 3)
            assert_equal(last.metrics()["capstan_cluster_version"], NEWEST_VERSION)
            model.cluster_version = NEWEST_VERSION
            write_and_verify(last)

            old(second)
            assert_equal(second.wait_exit(), 2)
            assert re.search("identity: format|cluster version", second.log(since_start=True))
            second.program, second.flags = options.program, []
            cluster.start()
        model.verify(cluster)
        load.verify(cluster)
        print("background writes:", {x: load.count(x) for x in ("ok", "failed", "unknown")})


@case(range(1, NEWEST_VERSION), MODES,
      sample=lambda version, mode: version == 1 or (version, mode) == (NEWEST_VERSION - 1, "ap"))
def from_version(version, mode):
    auth = (mode == "cp") == (version % 2 == 1)
    upgrade_under_load(mode, auth, options.program, hold(version), version)


@case(RELEASES, MODES, ["no_auth", "auth"], sample=lambda *_: False)
def from_release(release, mode, auth):
    # Release 0.1.0 deletes the TTLs of CP keyspaces when it wins an election (docs/upgrade.md). A
    # stall of the test machine must not cause one.
    flags = ["--election-timeout=2000"] if (release, mode) == (V0_1, "ap") else []
    upgrade_under_load(mode, auth == "auth", old_release.program(release), flags,
                       release.cluster_version, flags)


@case(since(V0_2), MODES, sample=lambda *_: False)
def wiped_nodes_join_an_old_cluster(release, mode):
    """Every member restarts with the new version on an empty directory."""
    old_program = old_release.program(release)
    with Cluster(mode, placements_of(mode), program=old_program) as cluster:
        eventually_equal(lambda: versions(cluster), [release.cluster_version] * 3)
        model, load = Model(release.cluster_version), Load(cluster.placements)
        founding_id = cluster.nodes[0].status().get("lifecycle", {}).get("founding_id", "")
        model.populate(cluster)
        for node in cluster.nodes:
            # Release 0.2.0 does not hand over its writes, so the load avoids this node.
            load.verify(cluster)
            with load.on(*cluster.others(node)):
                node.wipe()
                node.program, node.flags = options.program, hold(release.cluster_version)
                node.start()
                node.wait_ready()
                model.verify_now(node)
                model.write(node)
                model.verify(cluster)
        assert_equal({x.status()["lifecycle"]["founding_id"] for x in cluster.nodes}, {founding_id})
        check_rollback(cluster, old_program, model, load)


@case(since(V0_2), MODES, sample=lambda *_: False)
def new_cluster_rolls_back(release, mode):
    old_program = old_release.program(release)
    with Cluster(mode, placements_of(mode), flags=hold(release.cluster_version)) as cluster:
        model = Model(release.cluster_version)
        model.populate(cluster)
        check_rollback(cluster, old_program, model, Load(cluster.placements))


def check_rollback(cluster, old_program, model, load):
    """The old release opens directories that the new version created, and the reverse."""
    with load.on(*cluster.nodes):
        for program in (old_program, options.program):
            rolling_upgrade(cluster, install(program, hold(model.cluster_version)))
            model.write(cluster.nodes[0])
            model.verify(cluster)
    load.verify(cluster)


@cluster_case(on="cp", flags=["--witness=n3"], start=False)
def script_handles_a_witness(cluster):
    cluster.start(wait=False)
    cluster.wait_ready(*cluster.nodes[:2])
    cluster.nodes[0].cli("keyspace", "create", "a/", "--mode=ap")
    assert_equal(set(rolling_upgrade(cluster, Node.restart)), set(cluster.nodes))


@cluster_case(on="cp", auth=True)
def script_refuses_wrong_arguments(cluster):
    for flag, error in [(f"--endpoints={cluster.nodes[0].address}", "list every member"),
                        ("--only=n9", "no member: n9"), ("--restart=exit 3", "code 3")]:
        assert_equal(rolling_upgrade(cluster, None, flag, error=error), [])
    for cluster.login in (None, ("root", "wrong")):
        assert_equal(rolling_upgrade(cluster, None, error="CAPSTAN_USER"), [])


@cluster_case(on="ap")
def script_stops_at_the_first_problem(cluster):
    for restart, error, count in [(lambda _: None, "n1 still runs the same process", 1),
                                  (Node.stop, "n1 does not answer", 1),
                                  (None, "does not answer", 0)]:
        assert_equal(len(rolling_upgrade(cluster, restart, "--timeout=2", error=error)), count)


@cluster_case([placement for placement in PLACEMENTS if placement.is_keyspace])
def script_waits_for_a_lagging_member(cluster, placement):
    writer = cluster.leader(placement) if placement.mode == "cp" else cluster.nodes[0]
    leader = cluster.leader() if cluster.mode == "cp" else writer
    lagging = cluster.others(writer, leader)[0]
    for node in cluster.others(lagging):  # heartbeats still arrive
        node.lab("loss", to=[lagging.name], loss_percent=100, above_bytes=10_000)
    key = placement.prefix + "large"
    writer.redis("SET", key, "x" * 100_000)
    assert_equal(rolling_upgrade(cluster, None, "--timeout=1", error=lagging.name), [])
    cluster.heal()
    eventually_equal(lambda: lagging.redis("STRLEN", key), 100_000)


if __name__ == "__main__":
    main()
