"""Redis's server commands, the tools that read them, and the warning about history."""

import http.client
import re
import subprocess
from contextlib import closing
from pathlib import Path

from cluster import (HOST, MODES, Cluster, Refused, Skip, assert_equal, case,
                     eventually_equal, free_port, main, placements_of, wait_until)
from data_types import DATA_TYPES, command
from resp_wire import Connection

EXPORTER = Path(__file__).parents[3] / "build/redis-exporter/usr/bin/prometheus-redis-exporter"


def info(node, *sections):
    return dict(line.split(":", 1) for line in node.redis("INFO", *sections).splitlines()
                if ":" in line)


def refusal(node, *words, **keywords):
    reply = node.redis(*words, check=False, **keywords)
    assert isinstance(reply, Refused), reply
    return str(reply)


@case(MODES)
def flush_deletes_the_keys_of_all_keyspaces_and_nothing_else(mode):
    placements = placements_of(mode)
    with Cluster(mode, placements, auth=True, flags=["--election-timeout=2000"]) as cluster:
        node = cluster.nodes[0]
        node.api("user_add", user="writer", password="writer")
        node.api("role_add", role="writer")
        node.api("user_grant", user="writer", role="writer")
        node.api("role_grant", role="writer", access="readwrite", key="", prefix=True)
        lease = node.api("lease_grant", ttl=3600)["lease"]
        node.api("put", key="leased", value="1", lease=lease)
        prefixes = ["\0", "\udcff\udcfe", *(placement.prefix for placement in placements)]
        for prefix in prefixes:
            node.pipeline([
                *(command(kind.update, prefix + name, 1) for name, kind in DATA_TYPES.items()),
                ("MSET", *(word for i in range(300) for word in (f"{prefix}{i}", i))),
                ("EXPIRE", prefix + "hash", 3600)])
        for placement in placements:
            node.redis("SADD", placement.prefix + "large", *range(4500))
        keys = node.redis("DBSIZE")

        assert refusal(node, "FLUSHALL", login=("writer", "writer")).startswith("NOPERM")
        replies = node.pipeline([["MULTI"], ["FLUSHDB"], ["EXEC"]], check=False)
        assert str(replies[2]).startswith("EXECABORT"), replies
        assert_equal(node.redis("DBSIZE"), keys)

        cluster.wait_converged()
        late = [placement.prefix + "large" for placement in placements]
        replies = node.pipeline([("SET", "early", 1), ["FLUSHALL"], ("KEYS", "*"),
                                 *(("SADD", key, "late") for key in late)])
        assert_equal(replies, ["OK", "OK", []] + [1] * len(late))
        cluster.wait_converged()
        cluster.restart()
        for member in cluster.nodes:
            eventually_equal(lambda: sorted(member.redis("KEYS", "*")), sorted(late))
            eventually_equal(lambda: info(member)["db0"], f"keys={len(late)},expires=0,avg_ttl=0")
            assert_equal(member.pipeline(("SMEMBERS", key) for key in late), [["late"]] * len(late))
        assert node.api("lease_time_to_live", lease=lease)["ttl"] > 0
        assert_equal(node.redis("SET", "a", 1, login=("writer", "writer")), "OK")


@case
def new_commands_wait_for_the_cluster_version():
    with Cluster("cp", size=1, flags=["--max-cluster-version=1"]) as cluster:
        node = cluster.nodes[0]
        lines = "SETNX a 1", "MSETNX a 2 b 2", "SETNX b 3", "GETSET a 4", "GETDEL a"
        assert_equal(node.pipeline(map(str.split, lines)), [1, 0, 1, "1", "4"])
        for words in ["FLUSHDB"], ["MEMORY", "USAGE", "b"]:
            assert "cluster version" in refusal(node, *words)
        assert_equal(node.redis("KEYS", "*"), ["b"])


@case(MODES)
def a_deadline_in_the_past_hides_a_string_at_once(mode):
    with Cluster(mode, size=1) as cluster:
        lines = "MULTI", "SET a 1 EXAT 1", "SET b 2", "GETEX b PXAT 1", "MGET a b", "EXEC"
        assert_equal(cluster.nodes[0].pipeline(map(str.split, lines))[-1],
                     ["OK", "OK", "2", [None, None]])


@case(MODES, [1, 4500])
def keepttl_keeps_the_ttl_of_a_replaced_collection(mode, size):
    with Cluster(mode, size=1) as cluster:
        lines = "EXPIREAT a 4000000000", "SET a 1 KEEPTTL", "GET a", "EXPIRETIME a"
        replies = cluster.nodes[0].pipeline([("SADD", "a", *range(size)), *map(str.split, lines)])
        assert_equal(replies, [size, 1, "OK", "1", 4_000_000_000])


@case
def msetnx_respects_the_types_of_every_keyspace():
    with Cluster("cp", size=1) as cluster:
        node = cluster.nodes[0]
        node.cli("keyspace", "create", "sets/", "--mode=cp", "--types=set")
        assert "accepts only" in refusal(node, "MSETNX", "a", 1, "sets/a", 1)
        assert_equal(node.redis("DBSIZE"), 0)


@case(MODES)
def a_cursor_outlives_its_cache_entry_and_its_process(mode):
    with Cluster(mode, size=2) as cluster:
        n1, n2 = cluster.nodes
        n1.redis("MSET", *(word for i in range(100) for word in (f"k{i:02}", i)))
        cluster.wait_converged()
        n2.redis("SCAN", 0, "COUNT", 90)
        cursor, first = n1.redis("SCAN", 0)
        assert int(cursor) < 2**53
        assert_equal(n2.redis("SCAN", cursor)[1][0], f"k{len(first):02}")

        n1.pipeline([("SCAN", 0, "COUNT", 1)] * 10_100)
        for _ in range(2):  # a client may repeat a call
            assert_equal(first + n1.redis("SCAN", cursor, "COUNT", 100)[1],
                         [f"k{i:02}" for i in range(100)])
        cluster.restart()
        n1.redis("SCAN", 0)
        assert_equal(n1.redis("SCAN", cursor)[1][0], f"k{len(first):02}")


@case(MODES)
def info_and_memory_usage_report_measured_values(mode):
    with Cluster(mode, size=1) as cluster:
        node = cluster.nodes[0]
        node.api("lease_grant", ttl=3600)
        node.pipeline([("SET", "text", "x" * 1000, "EX", 3600), ("SET", "kept", 1, "EX", 3600),
                       ("PERSIST", "kept"), ("HSET", "hash", "a", "1", "b", "x" * 101),
                       ("SADD", "large", *range(600)), ("DEL", "large")])
        # The status repeats its earlier counts while the removal of the large set is suspended.
        eventually_equal(lambda: info(node, "KEYSPACE"), {"db0": "keys=3,expires=1,avg_ttl=0"})
        assert_equal(info(node, "server")["process_id"], str(node.process.pid))
        with closing(Connection(node.port)) as idle:
            idle.call(b"ping")
            eventually_equal(lambda: info(node, "clients")["connected_clients"], "2")
        assert_equal(node.pipeline(("MEMORY", "USAGE", *words) for words in [
            ["text"], ["hash"], ["hash", "SAMPLES", 1], ["hash", "SAMPLES", 0], ["none"]]),
            [1004, 108, 8, 108, None])


@case
def redis_cli_shows_statistics_and_key_sizes():
    with Cluster("cp", size=1) as cluster:
        node = cluster.nodes[0]
        node.redis("SET", "text", "x" * 1000)
        cli = ["redis-cli", "-h", HOST, "-p", str(node.port)]
        sizes = subprocess.run([*cli, "--memkeys"], capture_output=True, text=True, check=True)
        assert re.search(r"Biggest string found .*text.* has 1004 bytes", sizes.stdout), sizes
        assert_equal(sizes.stderr, "")
        with subprocess.Popen(["stdbuf", "-oL", *cli, "--stat"], stdout=subprocess.PIPE,
                              text=True) as stat:
            lines = [stat.stdout.readline() for _ in range(3)]
            stat.kill()
        assert re.fullmatch(r"1 +[\d.]+[MG] +[12] +0 +\d+ \(\+0\) +\d+\s*", lines[2]), lines


@case
def the_prometheus_exporter_scrapes_without_errors():
    if not EXPORTER.exists():
        raise Skip("run tools/packages.sh test")
    with Cluster("cp", size=1) as cluster:
        node, port = cluster.nodes[0], free_port()
        node.redis("SET", "text", "x", "EX", 3600)

        def scrape():
            with closing(http.client.HTTPConnection(HOST, port)) as connection:
                connection.request("GET", "/metrics")
                return connection.getresponse().read().decode().splitlines()

        with subprocess.Popen([EXPORTER, f"-redis.addr=redis://{node.address}", "-check-keys=text",
                               f"-web.listen-address={HOST}:{port}"], stderr=subprocess.PIPE,
                              text=True) as exporter:
            try:
                metrics = wait_until(scrape, "the exporter")
            finally:
                exporter.kill()
            log = exporter.stderr.read()
        assert "level=error" not in log and "level=warn" not in log, log
        for line in ("redis_up 1", 'redis_exporter_last_scrape_error{err=""} 0',
                     'redis_db_keys{db="db0"} 1', 'redis_db_keys_expiring{db="db0"} 1',
                     "redis_blocked_clients 0", "redis_slowlog_length 0"):
            assert line in metrics, line
        for name in "memory_used_bytes", "connected_clients", "cpu_user_seconds_total":
            assert any(line.startswith(f"redis_{name} ") for line in metrics), name


@case(["history", "live"])
def status_warns_only_if_history_outweighs_live_data(contents):
    with Cluster("cp", size=1, flags=["--durability=none"]) as cluster:
        node = cluster.nodes[0]
        for i in range(140):
            node.redis("SET", "key" if contents == "history" else f"key{i % 20}", "x" * (1 << 20))
        cluster.checkpoint()
        if contents == "live":
            uptime = node.status()["uptime_micros"]  # the measurement takes 15 ticks
            wait_until(lambda: node.status()["uptime_micros"] > uptime + 1_000_000)
            assert "warnings" not in node.status() and "history" not in node.log()
            return
        wait_until(lambda: "The rest is history" in node.cli("status").stdout, "the warning")
        assert "The rest is history" in node.log()
        assert_equal(node.status()["errors"], [])
        node.api("compact", revision=node.status()["revision"])
        wait_until(lambda: "warnings" not in node.status(), "the warning to end")


main(jobs=2)
