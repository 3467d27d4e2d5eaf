"""`capstan bench --app` accepts correct servers, detects wrong data and deletes only its keys."""

import contextlib
import json
import os
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

from cases import Skip, options
from cluster import (AP_IN_CP, CP_IN_AP, DEADLINE, HOST, assert_equal, case, cluster_case, main,
                     wait_until)
from resp_wire import redis_server

ROOT = Path(__file__).resolve().parents[3]
REQUESTS = {"sessions": {"GETEX", "SET", "DEL"}, "queue": {"LPUSH", "RPOPLPUSH", "LREM"},
            "leaderboard": {"ZINCRBY", "ZSCORE", "ZREVRANK", "ZREVRANGE"},
            "kubernetes": {"update", "conflict", "get", "list page", "watch"}}
APPS = list(REQUESTS)


@cluster_case([AP_IN_CP, CP_IN_AP], size=1, auth=True)
def a_run_counts_its_requests_and_leaves_other_keys(cluster, placement):
    node, prefix = cluster.nodes[0], placement.prefix
    others = [f"{prefix}000000000", f"{prefix}board"]
    for key in others:
        node.redis("SET", key, "mine")
    for app, names in REQUESTS.items():
        done = node.cli("bench", f"--app={app}", f"--key-prefix={prefix}", "--keys=2600", "--json",
                        "--clients=4", "--inflight=500", "--rate=4000", "--duration=500ms",
                        "--warmup=0s", check=False)
        if (app, placement.mode) == ("kubernetes", "ap"):
            assert done.returncode == 1 and "AP" in done.stderr, done
            continue
        assert done.returncode == 0, done
        *parts, result = map(json.loads, done.stdout.splitlines())
        counts = {name: each["count"] for name, each in result["requests"].items()}
        assert names - {"LREM"} <= set(counts) <= names, counts  # LREM follows a timely reply
        assert_equal(sum(counts.values()) - counts.get("watch", 0) + result["never_sent"],
                     4000 * result["seconds"])
        assert_equal(sum(part["latency"]["count"] for part in parts), result["ok"])
        assert_equal(len(node.redis("KEYS", f"{prefix}*")), len(others))
        assert_equal(node.redis("EXISTS", *others), len(others))


class Load(contextlib.ExitStack):
    """A run that lasts until it is interrupted."""

    def __init__(self, node, app):
        super().__init__()
        self.process = self.enter_context(subprocess.Popen(
            [options.program, "bench", f"--app={app}", f"--endpoints={node.address}", "--json",
             "--keys=32", "--clients=2", "--inflight=2", "--rate=2000", "--warmup=0s",
             f"--duration={DEADLINE:g}s", "--every=100ms"], stdout=subprocess.PIPE, bufsize=0))
        self.callback(self.process.kill)
        self.await_replies(1)

    def await_replies(self, count):
        """Waits for so many further successful requests."""
        os.set_blocking(self.process.stdout.fileno(), False)
        self.process.stdout.read()
        os.set_blocking(self.process.stdout.fileno(), True)
        self.process.stdout.readline()
        while count > 0:
            count -= json.loads(self.process.stdout.readline())["latency"]["count"]

    def interrupt(self):
        self.process.send_signal(signal.SIGINT)
        out, _ = self.process.communicate(timeout=DEADLINE)
        assert_equal(self.process.returncode, 130)
        return json.loads(out.splitlines()[-1])


@cluster_case(APPS, on="cp", size=1)
def a_crash_is_no_wrong_reply_and_an_interruption_cleans_up(cluster, app):
    node = cluster.nodes[0]
    with Load(node, app) as load:
        node.kill()
        node.start()
        load.await_replies(500)
        result = load.interrupt()
    assert result["wrong"] == 0 < result["reconnects"] and result["failed"] > 0, result
    assert_equal(node.redis("KEYS", "bench/*"), [])


@cluster_case(on="ap", size=1)
def a_failed_cleanup_names_the_prefix(cluster):
    with Load(cluster.nodes[0], "queue") as load:
        cluster.nodes[0].kill()
        result = load.interrupt()
    assert any(f"{result['key_prefix']} may remain" in error for error in result["errors"]), result


# The app, a script that changes each of its keys, and the expected errors.
DAMAGE = {
    "lost_session": ("sessions", "call('del', key)", ["ended before its TTL"]),
    "damaged_session": ("sessions", "call('setrange', key, 99, '~')", ["the value is damaged"]),
    "stale_session": ("sessions", "call('setrange', key, 16, '0')", ["the value is stale"]),
    "lost_job": ("queue", "call('del', key)", ["is empty"]),
    "repeated_job": ("queue", "call('rpush', key, call('lindex', key, -1) or '')", ["twice"]),
    "lost_player": ("leaderboard", "call('zpopmax', key, 16)", ["not the sum", "highest score"]),
    "lost_object": ("kubernetes", "call('del', key)", ["object is missing", "watch: the value"]),
    "foreign_write": ("kubernetes", "call('set', key, call('get', key))", ["not the last one"]),
}


@cluster_case(list(DAMAGE), on="cp", size=1)
def damage_is_detected(cluster, name):
    node, (app, script, messages) = cluster.nodes[0], DAMAGE[name]
    with Load(node, app) as load:
        keys = wait_until(lambda: node.redis("KEYS", "bench/*"))
        node.redis("EVAL", f"local call = redis.call for _, key in ipairs(KEYS) do {script} end",
                   len(keys), *keys)
        load.await_replies(500)
        result = load.interrupt()
    for message in messages:
        assert result["wrong"] > 0 and any(message in x for x in result["errors"]), result["errors"]


@case(APPS)
def real_peers_pass_the_checks(app):
    if app == "kubernetes":
        peer, modes = "etcd", ["CP"]
        program = shutil.which("etcd", path=f"{os.environ['PATH']}:{ROOT}/build/etcd/usr/bin")
    else:
        peer, modes = "redis", ["CP", "AP"]
        program = shutil.which("redis-check-rdb")  # the server, under another name
    if not program:
        raise Skip(f"{peer} is not installed")
    with tempfile.TemporaryDirectory() as directory:
        Path(directory, "server").symlink_to(program)
        done = subprocess.run(
            [options.program, "bench", "--compare", f"--app={app}", f"--against={peer}=./server",
             "--nodes=1", "--keys=600", "--inflight=2", "--duration=600ms", "--warmup=0s",
             *(["--session-ttl=20ms"] if app == "sessions" else [])],
            cwd=directory, capture_output=True, text=True)
        assert done.returncode == 0, done
        page, data = (path.read_text() for path in sorted(Path(directory, "out").iterdir()))
    results = json.loads(data)["results"]
    *own, label = results
    assert_equal(own, modes)
    for result in results.values():
        (run,) = result["runs"]
        assert run["ok"] > 0 == run["wrong"], run
        assert all(point["memory_mib"] > 0 < point["disk_mib"] for point in run["trend"]), run
    ratio = results["CP"]["per_second"]["median"] / results[label]["per_second"]["median"]
    assert f"{ratio:.2f}" in done.stdout and f"{ratio:.2f}" in page and "<svg" in page


@case
def an_unsuitable_server_is_explained():
    with redis_server() as port:
        done = subprocess.run(
            [options.program, "bench", "--app=kubernetes", f"--endpoints={HOST}:{port}"],
            capture_output=True, text=True)
    assert done.returncode != 0 and "requires Capstan in CP mode, or etcd" in done.stderr, done


@case
def invalid_flags_are_explained():
    for flags, message in [
            ("--app=shop", "expected sessions, queue, leaderboard or kubernetes"),
            ("--session-ttl=1s", "requires --app"),
            ("--app=queue --op=get", "--op cannot be used with --app"),
            ("--app=queue --get-percent=1", "cannot be used with --app=queue"),
            ("--app=queue --value-bytes=31", "expected 32 to"),
            ("--app=sessions --session-ttl=0s", "expected 1ms to 24h"),
            ("--app=sessions --keys=255", "at least 256"),
            ("--app=sessions --against=etcd", "--app=sessions requires RESP"),
            ("--app=kubernetes --against=redis", "--app=kubernetes requires gRPC"),
            ("--app=kubernetes --modes=ap", "refuses conditional writes")]:
        done = subprocess.run([options.program, "bench", "--compare", *flags.split()],
                              capture_output=True, text=True)
        assert done.returncode == 2 and message in done.stderr, done


main(jobs=2)
