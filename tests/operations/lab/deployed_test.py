"""Tests `capstan compare --endpoints` on running clusters."""

import contextlib
import os
import select
import signal
import socket
import socketserver
import subprocess
import tempfile
import threading
import time

from authority import Authority
from cases import options
from cluster import HOST, MODES, assert_equal, cluster_case, eventually_equal, main, wait_until
from compare_command import Measure as Compare, is_running

# The expected replies are those of Redis.
SCRIPT = {"w.lua": """
workload { duration = "4s", rate = 10, fault = { kind = "partition", at = "1s", ["for"] = "3s" } }
setup(function()
  assert(db.call("GET", "mine") == false and db.call("MSET", "mine", 1, "b", "\\0\\255") == "OK")
  assert(db.call("RENAME", "b", "c") == "OK" and db.call("MGET", "b", "c")[2] == "\\0\\255")
  assert(db.call("RPUSH", "list", "x") == 1 and db.call("LMPOP", 1, "list", "LEFT")[1] == "list")
  assert(db.call("ZADD", "z", 1.5, "m") == 1 and db.call("ZUNIONSTORE", "u", 2, "z", "z") == 1)
  assert(db.call("ZSCORE", "u", "m") == "3" and db.pcall("INCR", "u").err:find("WRONGTYPE"))
  assert(db.call("EXPIRE", "u", 1000) == 1 and db.call("TTL", "u") > 900)
  assert(db.call("EVAL_RO", "return redis.call('GET', KEYS[1])", 1, "mine") == "1")
end)
operation("add", 1, function() db.call("SET", "mine", db.read_for_update("GET", "mine") + 1) end)
"""}


def prepare(cluster):
    cluster.nodes[0].redis("SET", "mine", "kept")
    for node in cluster.nodes:
        wait_until(lambda: node.status()["cluster_version"] >= 3, "cluster version 3")
    login = ["--user=" + ":".join(cluster.login)] if cluster.login else []
    return ["--endpoints=" + ",".join(node.address for node in cluster.nodes), *login]


def assert_untouched(cluster):
    for node in cluster.nodes:
        assert not node.lab("show")["faults"]
        eventually_equal(lambda: len(node.api("keyspaces")["keyspaces"]), 1)
        eventually_equal(lambda: node.redis("KEYS", "*"), ["mine"])
        assert_equal(node.redis("GET", "mine"), "kept")


@cluster_case(MODES, auth=True, sample=lambda mode: mode == "cp")
def a_run_leaves_nothing_behind(cluster, _mode):
    run = Compare("--workload=w.lua", *prepare(cluster), "--lab", "--levels=cp,ap-quorum,ap-local",
                  files=SCRIPT)
    cp, quorum, local = (run.json[name] for name in run.json["columns"])
    assert cp["unserved"] > 0 < quorum["unserved"] and cp["lost_updates"] == 0, run.text
    assert cp["stale_reads"] == quorum["stale_reads"] == 0 < local["stale_reads"], run.text
    assert local["lost_updates"] > 0
    assert "root:" not in run.text + "".join(run.files.values())
    assert_untouched(cluster)


@cluster_case(on="cp")
def the_users_commands_inject_the_fault(cluster):
    (endpoints,) = prepare(cluster)
    lab = f"{options.program} lab {endpoints}"

    def run(fault, code, heal=f"{lab} heal"):
        return Compare("--workload=w.lua", endpoints, "--levels=ap-local", files=SCRIPT, code=code,
                       *(f"--fault-command={fault}", f"--heal-command={heal}"))

    assert run(f"test $FAULT_KIND = partition && {lab} cut $FAULT_NODES", 0).json["ap"]["faults"]
    assert "did not take effect: n2 still reached n1" in run("true", 5).text
    assert "only after its heal was due" in run(f"{lab} cut n1 && sleep 3", 5).text
    assert "code 3\nno sudo" in run(f"echo no sudo; {lab} cut n1; exit 3", 5).text
    assert "the fault may remain" in run(f"{lab} cut n1", 5, heal=f"{lab} heal; exit 3").text
    assert_untouched(cluster)


@cluster_case(MODES, sample=lambda mode: mode == "ap")
def an_interrupt_heals_and_removes_the_keyspace(cluster, _mode):
    with tempfile.TemporaryDirectory() as out:
        with open(f"{out}/w.lua", "w") as file:
            file.write(SCRIPT["w.lua"].replace('"4s"', '"200s"').replace('"3s"', '"199s"'))
        with subprocess.Popen([options.program, "compare", "--workload=w.lua", "--lab",
                               *prepare(cluster)], cwd=out, stdout=subprocess.DEVNULL,
                              stderr=subprocess.PIPE, text=True) as process:
            try:
                wait_until(lambda: cluster.nodes[0].lab("show")["faults"], "the partition")
            finally:
                process.send_signal(signal.SIGINT)
                process.send_signal(signal.SIGTERM)  # timeout(1) also sends two
            assert "the temporary keyspace was removed" in process.stderr.read()
        assert_equal(process.returncode, 130)
    assert_untouched(cluster)


@cluster_case(["interrupt", "failure", "timeout"], on="cp", sample=lambda end: end != "timeout")
def a_fault_command_ends_with_its_children_before_the_heal(cluster, end):
    def pid(name):
        path = cluster.directory / name
        return int(wait_until(lambda: path.exists() and path.read_text()))

    fault = "sleep 300 & echo $! >fault; " + ("exit 1" if end == "failure" else "wait")
    with subprocess.Popen([options.program, "compare", *prepare(cluster), "--quick", "--rate=1",
                           "--levels=ap-local", f"--fault-command={fault}",
                           "--heal-command=sleep 300 & echo $! >heal"], cwd=cluster.directory,
                          stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        child = pid("fault")
        if end == "interrupt":
            process.send_signal(signal.SIGINT)
        code = process.wait(50 if end == "interrupt" else None)
    assert is_running(pid("heal")), "a heal command must be able to restart a node"
    os.kill(pid("heal"), signal.SIGKILL)
    assert_equal(code, 130 if end == "interrupt" else 5)
    wait_until(lambda: not is_running(child), "the end of the fault command's child")
    assert_untouched(cluster)


@cluster_case(MODES, sample=lambda mode: mode == "cp")
def streams_keep_their_names_and_are_removed(cluster, _mode):
    script = """workload { duration = "1s", rate = 2 }
    setup(function() for i = 1, 300 do db.call("XADD", "s" .. i, "*", "f", "v") end end)
    query("read", 1, function()
      local streams = db.call("XREAD", "STREAMS", "s1", "s2", 0, 0)
      assert(streams[1][1] == "s1" and streams[2][1] == "s2")
    end)"""
    Compare("--workload=w.lua", "--levels=cp", *prepare(cluster), files={"w.lua": script})
    assert_untouched(cluster)


@cluster_case(on="cp")
def only_the_flag_selects_a_cluster_and_mistakes_change_nothing(cluster):
    (endpoints,) = prepare(cluster)
    run = Compare("--levels=cp", "--quick", "--rate=5",
                  env={"CAPSTAN_ENDPOINTS": endpoints.split("=")[1], "CAPSTAN_USER": "a:secret"})
    assert run.json["plan"]["net"] == "virtual" and "secret" not in run.text
    for flags, message in {"": "requires --lab", "--workload=cart --lab": "--rtt=0",
                           "--lab --scenario=kill": "require --fault-command",
                           "--fault-command=true": "require each other",
                           "--net=virtual": "cannot be combined"}.items():
        assert message in Compare(endpoints, *flags.split(), code=2).text, flags
    partial = Compare(endpoints.rsplit(",", 1)[0], "--scenario=none", code=5)
    assert "each of the 3 members" in partial.text, partial.text
    broken = {"w.lua": 'operation("a", 1, function() db.call("SET", "k", 1); error("stop") end)'}
    assert "w.lua:1: stop" in Compare("--workload=w.lua", endpoints, files=broken, code=2).text
    assert_untouched(cluster)


class BusyProxy(socketserver.ThreadingTCPServer):
    """Makes a node look busy: it accepts 20 connections per second, and stalls once under load."""

    daemon_threads, request_queue_size = True, 1024

    def __init__(self, node):
        super().__init__((HOST, 0), None)
        self.node, self.large_requests, self.stalled_until = node, 0, 0
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()

    def get_request(self):
        time.sleep(0.05)
        return super().get_request()

    def finish_request(self, client, _address):
        with contextlib.suppress(OSError), socket.create_connection((HOST, self.node.port)) as node:
            while data := (source := select.select([client, node], [], [])[0][0]).recv(65536):
                if source is client and len(data) > 3000:
                    self.large_requests += 1
                    if self.large_requests == 10:
                        self.stalled_until = time.monotonic() + 1.5
                time.sleep(max(0, self.stalled_until - time.monotonic()))
                (node if source is client else client).sendall(data)


@cluster_case(on="cp", size=2, start=False)
def tls_clients_recover_from_a_stall(cluster):
    authority, (n1, n2) = Authority(cluster.directory), cluster.nodes
    members = ",".join(f"{node}=http://{node.peer_address}" for node in cluster.nodes)
    for node in cluster.nodes:
        node.member_flags = [f"--initial-cluster={members}",
                             f"--initial-advertise-peer-urls=http://{node.peer_address}"]
    cluster.bootstrap()
    prepare(cluster)
    cluster.stop()
    authority.serve_clients(cluster, authority.issue("server", "/CN=server"))
    wait_until(lambda: all(authority.curl(node, "/readyz").endswith(" 200") for node in (n1, n2)))
    script = """workload { duration = "6s", rate = 50 }
                operation("get", 1, function() db.call("GET", string.rep("k", 3000)) end)"""
    with BusyProxy(n2) as proxy:
        run = Compare("--workload=w.lua", "--levels=ap-local", "--routing=pinned", "--history",
                      f"--endpoints={n1.address},{HOST}:{proxy.server_address[1]}",
                      f"--cacert={authority.file}", files={"w.lua": script})
    assert run.json["ap"]["retries"] > 0, "the stall caused no timeout"
    last = [op["result"] for op in run.operations("ap")
            if op.get("node") == "n2" and op["start_us"] > 3_000_000]
    assert last.count("acknowledged") > len(last) / 2, run.text


main()
