"""The monitoring, space and timing routines of an etcd operator."""

import re
import subprocess

from cluster import (DEADLINE, Cluster, Refused, assert_equal, case, eventually_equal, main,
                     wait_until)

# The metrics in the alerts and the dashboard of etcd's contrib/mixin.
MIXIN_METRICS = """
    etcd_disk_backend_commit_duration_seconds_bucket etcd_disk_wal_fsync_duration_seconds_bucket
    etcd_mvcc_db_total_size_in_bytes etcd_mvcc_db_total_size_in_use_in_bytes
    etcd_network_client_grpc_received_bytes_total etcd_network_client_grpc_sent_bytes_total
    etcd_network_peer_received_bytes_total etcd_network_peer_round_trip_time_seconds_bucket
    etcd_network_peer_sent_bytes_total etcd_network_peer_sent_failures_total etcd_server_has_leader
    etcd_server_leader_changes_seen_total etcd_server_proposals_failed_total
    etcd_server_quota_backend_bytes grpc_server_handled_total grpc_server_handling_seconds_bucket
    grpc_server_started_total process_resident_memory_bytes""".split()
QUOTA = 12 << 20


def etcdctl(node, *arguments):
    return ["etcdctl", f"--endpoints={node.address}", f"--command-timeout={DEADLINE}s",
            f"--dial-timeout={DEADLINE}s", *map(str, arguments)]


def run_etcdctl(node, *arguments):
    subprocess.run(etcdctl(node, *arguments), env=node.cluster.environment() | {"ETCDCTL_API": "3"},
                   capture_output=True, check=True)


def total(node, name, *labels):
    return sum(value for series, value in node.metrics().items()
               if series.split("{")[0] == name and all(label in series for label in labels))


def watch_streams(node):
    labels = ('grpc_service="etcdserverpb.Watch"', 'grpc_type="bidi_stream"')
    return (total(node, "grpc_server_started_total", *labels)
            - total(node, "grpc_server_handled_total", *labels))


@case
def the_queries_of_etcds_mixin_have_their_metrics():
    with Cluster("cp", flags=[f"--quota-backend-bytes={QUOTA}"]) as cluster:
        node = cluster.leader()
        run_etcdctl(node, "put", "k", "v")
        names = {series.split("{")[0] for series in node.metrics()}
        assert_equal([name for name in MIXIN_METRICS if name not in names], [])
        assert_equal(total(node, "grpc_server_started_total", '"Put"'), 1)
        assert_equal(total(node, "grpc_server_handling_seconds_count", '"Put"'), 1)
        wait_until(lambda: total(node, "etcd_network_peer_round_trip_time_seconds_count") > 0)
        assert total(node, "etcd_network_peer_sent_bytes_total") > 0

        with subprocess.Popen(etcdctl(node, "watch", "k"),
                              env=cluster.environment() | {"ETCDCTL_API": "3"}) as watcher:
            try:
                eventually_equal(lambda: watch_streams(node), 1)
            finally:
                watcher.kill()
        eventually_equal(lambda: watch_streams(node), 0)

        cluster.others(node)[0].kill()
        for _ in range(2):  # etcdMembersDown needs a rate, not one failure
            before = total(node, "etcd_network_peer_sent_failures_total")
            wait_until(lambda: total(node, "etcd_network_peer_sent_failures_total") > before)


@case
def the_size_follows_the_quota_and_defragmentation_frees_space():
    with Cluster("cp", size=1, flags=[f"--quota-backend-bytes={QUOTA}"]) as cluster:
        node = cluster.nodes[0]
        node.pipeline(("SET", f"k{i}", "x" * 100_000) for i in range(110))

        def is_refused():
            return isinstance(node.redis("APPEND", "more", "x" * 100_000, check=False), Refused)
        wait_until(is_refused, "the quota")
        assert total(node, "etcd_mvcc_db_total_size_in_bytes") > 0.95 * QUOTA
        assert_equal(total(node, "capstan_writes_allowed"), 0)

        run_etcdctl(node, "del", "--prefix", "")
        run_etcdctl(node, "compact", "--physical", node.status()["revision"])
        run_etcdctl(node, "defrag")
        assert total(node, "etcd_mvcc_db_total_size_in_bytes") < QUOTA / 10


def timings(cluster, *flags, env=None):
    text = cluster.run("config", "show", "--mode=cp", *flags, env=env).stdout
    return [int(re.search(name + r'\D+(\d+)', text)[1])
            for name in ("heartbeat-interval", "election-timeout")]


@case
def etcds_configuration_gets_etcds_timings():
    with Cluster("cp", start=False) as cluster:
        url = "--listen-client-urls=http://127.0.0.1:2379"
        (cluster.directory / "etcd.yml").write_text("name: n1\n")
        assert_equal(timings(cluster, "--name=n1"), [50, 250])
        assert_equal(timings(cluster, url), [100, 1000])
        assert_equal(timings(cluster, url, "--election-timeout=300"), [50, 300])
        assert_equal(timings(cluster, env={"ETCD_NAME": "n1"}), [100, 1000])
        assert_equal(timings(cluster, "--config-file=etcd.yml"), [100, 1000])


@case
def a_killed_leader_is_replaced_long_before_the_election_timeout():
    with Cluster("cp", start=False) as cluster:
        members = ",".join(f"{node}=http://{node.peer_address}" for node in cluster.nodes)
        for node in cluster.nodes:
            node.member_flags = [f"--initial-cluster={members}"]
        cluster.start()
        assert "the election timeout is 1000 ms" in cluster.nodes[0].log()
        leader = cluster.leader()
        for node in cluster.others(leader):
            node.flags.append("--election-timeout=50000")
            node.restart()
            node.wait_ready()
        cluster.wait_connected()
        leader = cluster.leader()
        leader.kill()
        eventually_equal(lambda: cluster.running()[0].redis("SET", "k", "v"), "OK", seconds=20)


@case
def a_restore_takes_the_flags_of_a_member_that_joined():
    with Cluster("cp", size=1) as source, Cluster("cp", size=1, start=False) as target:
        source.nodes[0].redis("SET", "k", "v")
        source.nodes[0].cli("backup", source.directory / "backup")
        node = target.nodes[0]
        node.member_flags = ["--initial-cluster-state=existing",
                             f"--initial-cluster={node}=http://{node.peer_address}"]
        target.run("restore-backup", source.directory / "backup", *node.serve_flags())
        target.start()
        assert_equal(node.redis("GET", "k"), "v")


main(jobs=2)
