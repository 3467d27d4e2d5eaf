"""`capstan bench` counts what the servers did, reports failures and leaves nothing behind."""

import contextlib
import json
import os
import re
import shutil
import signal
import socket
import subprocess
import tempfile
import threading
import time
from pathlib import Path
from xml.etree import ElementTree

from cases import Skip, options
from cluster import (AP_IN_CP, CP_IN_AP, DEADLINE, HOST, MODES, assert_equal, case, cluster_case,
                     main, wait_until)

ROOT = Path(__file__).resolve().parents[3]
SHORT = ["--duration=200ms", "--warmup=0s", "--clients=3", "--json"]
PROTOCOLS = ["--protocol=grpc", "--protocol=resp"]


def measure(node, *flags):
    return json.loads(node.cli("bench", *SHORT, "--inflight=100", "--rate=500", *flags).stdout)


def workload(directory, text):
    (directory / "w.toml").write_text(text)
    return f"--workload={directory}/w.toml"


def dataset(name, kind, mix, more=""):
    return f'[[data]]\nname = "{name}"\ntype = "{kind}"\nkeys = 1\nmix = {{ {mix} }}\n{more}\n'


class Sandbox(contextlib.ExitStack):
    """Runs the command with a TMPDIR and a PATH of its own."""

    def __init__(self):
        super().__init__()
        self.path = Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.tmp = self.path / "tmp"
        self.tmp.mkdir()

    def start(self, *flags):
        env = {**os.environ, "TMPDIR": str(self.tmp), "PATH": str(self.path)}
        process = self.enter_context(subprocess.Popen(
            [options.program, "bench", *flags], cwd=self.path, env=env, text=True,
            stdout=subprocess.PIPE, stderr=subprocess.PIPE))
        self.callback(process.kill)
        return process

    def finish(self, process, code):
        out, err = process.communicate(timeout=6 * DEADLINE)
        assert process.returncode == code, (process.returncode, out, err)
        assert_equal((list(self.tmp.iterdir()), self.servers()), ([], []))
        return json.loads(out) if out.startswith("{") else out + err

    def run(self, *flags, code=0):
        return self.finish(self.start(*flags), code)

    def servers(self):
        """The processes that log to the temporary directory."""
        found = []
        for pid in filter(str.isdigit, os.listdir("/proc")):
            with contextlib.suppress(OSError):
                if os.readlink(f"/proc/{pid}/fd/1").startswith(str(self.tmp)):
                    found.append(int(pid))
        return found


@cluster_case([AP_IN_CP, CP_IN_AP], size=1)
def counts_and_labels_match_the_server(cluster, placement):
    node, name = cluster.nodes[0], placement.prefix.rstrip("/")
    labels = {"cp": "(linearizable)", "ap": "(AP, local)"}
    assert_equal(measure(node, "--op=get")["op"], "get " + labels[cluster.mode])

    def run(kind, mix, more="", *flags):
        for key in node.redis("KEYS", name + "/*"):
            node.redis("DEL", key)
        file = workload(cluster.directory, dataset(name, kind, mix, more))
        result = measure(node, file, *flags)
        assert_equal(result["latency"]["count"], 100)  # 500/s for 200 ms
        return result, node.redis("KEYS", name + "/*")

    assert_equal(run("register", "scan = 1")[0]["op"], "w " + labels[placement.mode])
    for protocol in PROTOCOLS:
        assert_equal(len(run("register", "insert = 1", "", protocol)[1]), 101)
        assert_equal(run("register", "delete = 1", "", protocol)[1], [])
    assert_equal(len(run("register", "read-modify-write = 1", "", "--preload=false")[1]), 1)
    _, [key] = run("counter", "decrement = 1", "initial = 1000\namount = 3")
    assert_equal(int(node.redis("GET", key)), 700)
    result, [key] = run("set", "add = 1, read = 1")
    assert_equal(node.redis("SCARD", key), result["latency_put"]["count"])
    _, [key] = run("bounded", "decrement = 1", "initial = 5")
    assert_equal(node.redis("BOUNDED.GET", key), [0, 0])
    _, [key] = run("siblings", "update = 1", "", "--clients=1", "--inflight=1")
    assert_equal(len(node.redis("MV.GET", key)[1:]), 1)
    run("set", "add = 1", dataset("posts", "register", "scan = 1"))  # both protocols


@cluster_case(MODES, size=1, auth=True)
def login(cluster, mode):
    node = cluster.nodes[0]
    for protocol in PROTOCOLS:
        assert_equal(measure(node, protocol, "--leader")["latency_put"]["count"], 100)
        for flags, codes in (["--user=root:wrong"], [8]), ([], [1, 8]):
            done = cluster.run("bench", *SHORT, protocol, f"--endpoints={node.address}", *flags,
                               check=False)
            assert done.returncode in codes, done


@contextlib.contextmanager
def resp_server(answer):
    """Serves one connection. `answer(n)` gives the reply to the n-th request, or None to close."""
    def serve():
        connection, _ = listener.accept()
        with connection, connection.makefile("rb") as lines:
            commands = (line for line in lines if line in (b"PING\r\n", b"GET\r\n"))
            for n, _ in enumerate(commands):
                if (reply := answer(n) if n else b"+PONG\r\n") is None:
                    return
                connection.sendall(reply)

    with socket.create_server((HOST, 0)) as listener:
        threading.Thread(target=serve, daemon=True).start()
        yield [*SHORT, f"--endpoints={HOST}:{listener.getsockname()[1]}", "--protocol=resp",
               "--op=get", "--clients=1"]


@case
def failures_are_counted_and_exit_with_1():
    for reply, field in [(b"-OOM\r\n", "failed"), (b"-UNKNOWN\r\n", "unknown"), (None, "unknown"),
                         (b"not RESP\r\n", "unknown")]:
        with Sandbox() as box, resp_server(lambda _: reply) as flags:
            result = box.run(*flags, code=1)
            assert result["ok"] == 0 and result[field] > 0, result


@case
def a_run_without_a_success_fails_also_with_every():
    with Sandbox() as box, resp_server(lambda _: b"-NOPERM\r\n") as flags:
        assert "no request succeeded" in box.run(*flags, "--json=false", "--every=100ms", code=1)


@cluster_case(PROTOCOLS, on="ap", size=1)
def misses_are_printed(cluster, protocol):
    def run(*flags):
        return cluster.nodes[0].cli("bench", *SHORT[:-1], protocol, "--op=get", "--keys=10",
                                    "--rate=100", "--every=100ms", *flags).stdout

    assert re.search(r"(?s) \d+ misses\n.*\nmisses: (\d+) of the \1 ok", text := run()), text
    assert "misses" not in run("--preload")


@cluster_case(PROTOCOLS, ["--rate=100", "--inflight=2"], on="ap", size=1)
def the_load_resumes_after_a_restart(cluster, protocol, pace):
    def await_part(condition):
        assert any(condition(part) for part in map(json.loads, process.stdout)
                   if part["kind"] == "bench_part"), "the run ended first"

    (node,) = cluster.nodes
    with Sandbox() as box:
        process = box.start(f"--endpoints={node.address}", protocol, pace, "--clients=1", "--json",
                            "--warmup=0s", f"--duration={DEADLINE:g}s", "--every=100ms")
        await_part(lambda part: part["per_second"] > 0)
        node.kill()
        for _ in range(3):  # the errors last as long as the outage
            await_part(lambda part: part["per_second"] == 0 < part["not_ok"])
        node.start()
        await_part(lambda part: part["not_ok"] == 0 < part["per_second"])
        process.send_signal(signal.SIGINT)
        assert json.loads(process.stdout.readlines()[-1])["reconnects"] > 0


@case
def a_silent_server_times_out():
    with Sandbox() as box, resp_server(lambda _: b"") as flags:
        assert_equal(box.run(*flags, code=1)["unknown"], 1)


@case
def an_interrupted_measurement_is_reported():
    with Sandbox() as box, resp_server(lambda _: b"$-1\r\n") as flags:
        process = box.start(*flags, "--duration=1h", "--rate=1", "--every=100ms")
        process.stdout.readline()
        process.send_signal(signal.SIGINT)
        result = json.loads(process.stdout.readlines()[-1])
        assert 0.1 <= result["seconds"] < 3600, result
        box.finish(process, 130)


@case(["server", "generator"])
def a_stall_delays_every_request_that_was_due(stalled):
    def answer(n):
        if n == 1:
            if stalled == "generator":
                process.send_signal(signal.SIGSTOP)
            time.sleep(0.8)
            process.send_signal(signal.SIGCONT)
        return b"$-1\r\n"

    with Sandbox() as box, resp_server(answer) as flags:
        process = box.start(*flags, "--rate=100", "--duration=1s",
                            f"--inflight={1 if stalled == 'server' else 100}")
        result = box.finish(process, 0)
        assert result["latency"]["p50_us"] > 280_000, result  # due at 0.5 s, answered after 0.8 s
        assert_equal(result["generator_limited"], stalled == "generator")


@case
def rounds_alternate_and_cp_pays_the_round_trip():
    with Sandbox() as box:
        out = box.run("--compare", "--quick", "--duration=200ms", "--warmup=0s", "--inflight=1",
                      "--rate=50", "--rtt=40ms", "--repeat=2", "--durability=none", "--out=a/b")
        order = [line.split("]")[1].split()[0] for line in out.splitlines() if "peak:" in line]
        assert_equal(order, ["CP", "AP", "CP", "AP"])
        page, data, chart = sorted((box.path / "a/b").iterdir())
        assert "Peak throughput" in page.read_text() and "p99 range" in out
        assert ElementTree.parse(chart).getroot().tag.endswith("svg")
        system = json.loads(data.read_text())["systems"][0]
        cp = system["common"]
        # The peak queues nothing, unless other processes delay it.
        queued = system["peak"]["p50_ms"]["median"] >= 1.25 * cp["p50_ms"]["median"]
        assert ("The number of open requests limited the peak of CP" in out) != queued, out
        text = " ".join(out.split())
        assert "Other processes used" not in text or "Raise --clients" not in text, out
        low, high = sorted(run["p50_ms"] for run in cp["runs"])
        assert_equal(cp["p50_ms"], {"median": (low + high) / 2, "min": low, "max": high})
        assert low >= 40, cp


@case
def against_etcd_and_redis():
    etcd = shutil.which("etcd", path=f"{os.environ['PATH']}:{ROOT}/build/etcd/usr/bin")
    redis = shutil.which("redis-check-rdb")  # the server, under another name
    if not (etcd and redis):
        raise Skip("etcd or Redis is not installed")
    with Sandbox() as box:
        (box.path / "etcd").symlink_to(etcd)
        (box.path / "redis-server").symlink_to(redis)
        report = box.run("--compare", "--quick", *SHORT, "--against=etcd,redis", "--inflight=4",
                         "--workload=ycsb-a", "--keys=50")
        assert_equal([(system["name"], system["protocol"]) for system in report["systems"]],
                     [("CP", "grpc"), ("AP", "grpc"), ("etcd", "grpc"), ("AP (RESP)", "resp"),
                      ("Redis", "resp")])
        for system in report["systems"]:
            points = system["common"], system["peak"], *system["sweep"]
            assert any(point["cpu_us_per_op"]["median"] for point in points), system


@cluster_case(MODES, size=1)
def operations_write_what_they_name(cluster, mode):
    node = cluster.nodes[0]
    assert_equal([measure(node, protocol, "--op=get")["not_found"] > 0 for protocol in PROTOCOLS],
                 [True, True])
    for op in "set", "hset", "zadd", "incr":
        result = measure(node, f"--op={op}", "--keys=7", "--key-bytes=1", "--preload")
        assert_equal((result["op"], result["protocol"], result["errors"]), (op, "resp", {}))
    assert_equal((node.redis("HLEN", "hash"), node.redis("ZCARD", "zset")), (7, 7))
    assert_equal(sum(int(node.redis("GET", f"counter:{n}")) for n in range(7)), 7 + 100)
    for protocol in PROTOCOLS:
        result = measure(node, protocol, "--op=get", "--keys=7", "--key-bytes=1")
        assert_equal(result["not_found"], 0)


@case
def loads_are_compared_round_by_round():
    with Sandbox() as box:
        (box.path / "Old").symlink_to(options.program)
        out = box.run("--compare", "--loads=get:1x1,PUT:2x4", "--modes=cp", "--keys=9", "--nodes=1",
                      "--against=capstan=./Old", "--duration=100ms", "--warmup=0s", "--repeat=2")
        page, data = sorted((box.path / "out").iterdir())
        report = json.loads(data.read_text())
        own, peer = report["systems"]
        assert "CP reads are linearizable" in " ".join(report["conditions"]), report["conditions"]
        assert_equal((own["name"], peer["name"]), ("CP", "baseline CP " + own["version"]))
        order = [line.split("]")[1].split()[0] for line in out.splitlines() if line.startswith("[")]
        assert_equal(order, ["CP", "CP", "baseline", "baseline"] * 2)
        assert_equal([(load["op"], load["clients"], load["inflight"]) for load in report["loads"]],
                     [("get", 1, 1), ("put", 2, 4)])
        for load in report["loads"]:
            ours, theirs = load["results"].values()
            assert_equal([run["not_found"] for run in ours["runs"]], [0, 0])
            ratios = [a["per_second"] / b["per_second"]
                      for a, b in zip(ours["runs"], theirs["runs"]) if b["ok"]]
            if ratios:  # a stalled disk can leave a round without replies
                ratio = ours["ratio_to"][peer["name"]]["median"]
                assert_equal(ratio, sum(ratios) / len(ratios))
                assert f"{ratio:.2f}" in out and f"{ratio:.2f}" in page.read_text(), out


@case
def peers_are_named_by_their_versions():
    redis = shutil.which("redis-check-rdb")
    if not redis:
        raise Skip("Redis is not installed")
    with Sandbox() as box:
        (box.path / "redis-server").symlink_to(redis)
        # Redis, with the version line of Valkey.
        valkey = box.path / "valkey-server"
        valkey.write_text('#!/bin/sh\n[ "$1" = --version ] && echo "Valkey server v=9.8.7 sha=0" '
                          '&& exit\nexec redis-server "$@"\n')
        valkey.chmod(0o755)
        report = box.run("--compare", "--loads=incr:2x2", "--modes=ap", "--keys=20", "--json",
                         "--against=redis,valkey,redis=valkey-server", "--nodes=2", "--quick")
        version = report["systems"][1]["version"]
        assert version.encode() in subprocess.check_output([redis, "--version"])
        assert_equal(list(report["loads"][0]["results"]["AP"]["ratio_to"]),
                     ["Redis " + version, "Valkey 9.8.7", "Valkey 9.8.7 #2"])
        conditions = " ".join(report["conditions"])
        assert "AP uses RESP" in conditions and "linearizable" not in conditions, conditions
        assert_equal(conditions.count("appendfsync always"), 3)
        assert "is not etcd" in box.run("--compare", "--against=etcd=redis-server", code=5)


@case
def growth_inserts_every_key_once():
    with Sandbox() as box:
        # Three digits allow 512 keys, so a repeated key would leave one out.
        process = box.start("--compare", "--grow", "--keys=512", "--key-bytes=3", "--modes=cp",
                            "--nodes=1", "--idle=1h", "--clients=2", "--inflight=3")
        next(line for line in process.stderr if line.startswith("[5/5]"))
        words = Path(f"/proc/{box.servers()[0]}/cmdline").read_text().split("\0")
        address = next(word for word in words if word.startswith("--listen=")).split("=")[1]
        result = box.start("--op=get", "--keys=512", "--key-bytes=3", "--rate=10000", *SHORT,
                           "--duration=500ms", "--inflight=100", f"--endpoints={address}")
        reads = json.loads(result.communicate()[0])
        assert reads["ok"] > 0 and reads["not_found"] == 0, reads
        process.send_signal(signal.SIGINT)
        box.finish(process, 130)


@case
def growth_is_reported():
    with Sandbox() as box:
        grow = ["--compare", "--grow", "--keys=1003", "--idle=100ms", "--nodes=2", "--json"]
        report = box.run(*grow, "--against=capstan", "--serve-flags=--log-level=error")
        assert_equal([system["serve_flags"] for system in report["systems"]],
                     [["--log-level=error"], []] * 2)
        for mode in "CP", "AP":
            [peer] = report["results"][mode]["ratio_to"]
            assert peer.startswith("baseline " + mode), peer
            [run] = report["results"][mode]["runs"]
            rates = [run[f"fifth_{n}_per_second"] for n in range(1, 6)]
            assert_equal(run["ok"], 1003)
            seconds = sum(keys / rate for keys, rate in zip([201, 201, 200, 201, 200], rates))
            assert abs(seconds * run["per_second"] - 1003) < 1, run
            assert_equal(run["last_to_first_percent"], 100 * rates[4] / rates[0])
            assert_equal(run["peak_mib"], max(node["peak_mib"] for node in run["nodes"]))
            assert 0 < run["idle_mib"] <= run["peak_mib"], run
            assert run["written_per_payload_byte"] >= 1 or "tmpfs" in str(report["warnings"]), run
        assert "Raise --keys" in str(report["warnings"]), report["warnings"]
        assert "inflate the written bytes" in str(report["warnings"]), report["warnings"]
        assert "unknown flag --nonsense" in box.run(*grow, "--serve-flags=--nonsense", code=5)
        refusal = box.run(*grow, "--serve-flags=--memory-target-bytes=1", code=5)
        assert "64MiB to 64GiB" in refusal and "more than once" not in refusal, refusal


@case(["SIGINT", "SIGTERM", "crash"])
def nothing_is_left_after(event):
    with Sandbox() as box:
        process = box.start("--compare", "--duration=300ms", "--warmup=0s", "--inflight=1")
        wait_until(lambda: len(box.servers()) == 3)
        if event != "SIGTERM":  # which arrives during the start
            next(line for line in process.stderr if line.startswith("["))
        if event == "crash":
            os.kill(box.servers()[0], signal.SIGKILL)
            assert "terminated by signal 9" in box.finish(process, 5)
        else:
            process.send_signal(getattr(signal, event))
            box.finish(process, 130)


@case
def settings_are_used_or_refused():
    with Sandbox() as box:
        faulty = workload(box.path, dataset("d", "set", "add = 1") + '[network]\nrtt = "9ms"\n'
                          '[[fault]]\nkind = "kill"\nnodes = "n1"\nat = "1s"\nfor = "1s"')
        for flags, message in [
                ("--repeat=2", "--repeat requires --compare"), ("--rtt=1ms", "requires --compare"),
                (faulty, "w.toml:9: faults and invariants require capstan compare"),
                (faulty + " --scenario=none", "[network] requires --compare"),
                ("--workload=ycsb-e --protocol=resp", "scan requires gRPC"),
                ("--workload=ycsb-a --op=get", "--op cannot be used with --workload"),
                ("--compare --user=a", "--user cannot be used with --compare"),
                ("--compare --against=mongo", "expected etcd, redis"),
                ("--compare --against=redis", "install the redis-server package"),
                ("--compare --against=etcd --protocol=resp", "requires gRPC"),
                ("--compare --against=etcd --durability=none", "requires --durability=sync"),
                ("--compare --against=etcd --rtt=1ms", "requires --rtt=0"),
                ("--op=hset --protocol=grpc", "the operation hset requires RESP"),
                ("--op=lpush", "expected put, get, mixed, set"),
                ("--loads=put:1x1", "--loads requires --compare"),
                ("--grow", "--grow requires --compare"),
                *((f"--compare --loads={load}", "expected items such as put:16x64") for load in [
                    "put", "put:1", "put:0x1", "put:1x", "put:1x1x1", "put:-1x1", "pop:1x1",
                    "put:10001x1", "put:9999x9999", "put:1x1,get"]),
                ("--compare --loads=put:1x1 --clients=2", "--clients cannot be used with --loads"),
                ("--compare --loads=zadd:1x1 --against=etcd", "the operation zadd requires RESP"),
                ("--compare --modes=cp", "--modes requires --loads or --grow"),
                ("--compare --grow --modes=cp,xp", "expected cp, ap or cp,ap"),
                ("--compare --grow --duration=1s", "--duration cannot be used with --grow"),
                ("--compare --grow --keys=4", "expected 5 to"),
                ("--compare --grow --key-bytes=3", "allows --grow only 512 keys"),
                ("--compare --idle=1s", "--idle requires --grow"),
                ("--compare --serve-flags=lab", "expected flags such as"),
                ("--compare --serve-flags=--mode=ap", "cannot contain --mode"),
                ("--compare --against=valkey", "install the valkey-server package"),
                ("--compare --against=etcd=", "expected etcd, redis"),
                ("--compare --against=capstan=./w.toml", "./w.toml is not an executable file"),
                ("--compare --out=w.toml/x", "cannot write to w.toml/x")]:
            output = box.run(*flags.split(), code=2)
            assert message in output, output


@case
def a_window_without_replies_is_no_result():
    with Sandbox() as box:
        out = box.run("--compare", "--quick", "--rtt=200ms", "--duration=150ms", "--warmup=0s",
                      "--inflight=4")
        assert "measuring four times as long" in out and "reached 0 ops/s" not in out, out


main(jobs=3)
