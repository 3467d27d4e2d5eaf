"""Tests `capstan compare -- COMMAND` with programs whose right level is known."""

import contextlib
import os
import signal
import socket
import subprocess
import sys
import tempfile
from pathlib import Path

from cases import case, main, options
from cluster import HOST, assert_equal, wait_until
from compare_command import EXAMPLES, Compare, is_running

ENVIRONMENT = {"PYTHONDONTWRITEBYTECODE": "1", "ETCDCTL_API": "3",
               "NODE_PATH": str(EXAMPLES.parent / "build/npm/node_modules")}
PYTEST = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider",
          str(EXAMPLES / "pytest-shop/test_shop.py")]
CLIENTS = """set -e
r() { redis-cli -e -u "$REDIS_URL" "$@"; }
e() { etcdctl --endpoints="$ETCD_ENDPOINTS" "$@"; }
h() { curl -fsS --noproxy '*' "$ETCD_ENDPOINTS/v3/$1" -d "$2"; }
"""


def compare(*arguments, code=0):
    return Compare(*arguments, env=ENVIRONMENT, code=code)


def shell(script, *flags, code=0):
    return compare(*flags, "--", "sh", "-c", CLIENTS + script, code=code)


def python(script, *flags, code=0):
    start = "import os, redis\ndef connect(): return redis.from_url(os.environ['REDIS_URL'])\n"
    return compare(*flags, "--", sys.executable, "-c", start + script, code=code)


def assert_answer(run, column, **results):
    assert run.json["decision"]["column"] == column, run.text
    assert {name: run.json[name]["result"] for name in results} == results, run.text


def first_run(run, column, condition):
    return next(one for one in run.json[column]["runs"] if one["condition"] == condition)


def counts(trial, anomaly):
    return {key["key"]: key[anomaly] for key in trial["keys"] if key[anomaly]}


@case(range(10), sample=lambda turn: turn == 0)
def the_pytest_example_needs_cp(_turn):
    run = compare("--", *PYTEST)
    assert_answer(run, "cp", cp_local="wrong_result", ap_quorum="refused", ap="refused")
    assert_equal(counts(first_run(run, "ap", "lag"), "refused"), {"name/admin": 3})
    assert "3 passed" in run.file(".log")
    page = run.file(".html")
    assert "CP <mark>Answer</mark>" in page and page.count('<li class="unsafe">') == 3


@case(range(10), sample=lambda _: False)
def the_node_example_needs_cp_local(_turn):
    run = compare("--", "node", str(EXAMPLES / "node-tickets/tickets.cjs"))
    assert_answer(run, "cp_local", ap_quorum="refused", ap="refused")


@case(["likes", "user_name", "password"], sample=lambda _: False)
def each_feature_of_the_shop_has_its_own_level(feature):
    answers = {"likes": "ap", "user_name": "cp_local", "password": "ap_quorum"}
    assert_answer(compare("--", *PYTEST, "-k", feature), answers[feature])


SCRIPTS = {
    "eventual_set": ("ap", """r sadd s a; r sadd s b
        until [ "$(r scard s)" = 2 ]; do sleep 0.1; done"""),
    "unique_ids": ("cp_local", """
        { r incr id & r incr id & r incr id & wait; } | sort -u | wc -l | grep -x 3"""),
    # A round robin sends each read to the node of its write.
    "three_apart": ("ap_quorum", """for k in a b c; do r set $k 1; done
        for k in a b c; do [ "$(r get $k)" = 1 ]; done"""),
    # The pause outlasts the lag, and the writes meet every isolated node before the read does.
    "late_read": ("ap_quorum", """r set a 1; r set b 1; r set c 1; sleep 0.5
        r get c | grep 1; r del a"""),
    # In a round robin, the writer at the lagging node ends last, so no node is behind.
    "final_check": ("ap_quorum", "r incr n & r incr n & r incr n & wait; r get n | grep -x 3"),
    "etcdctl": ("ap_quorum", "e put k v; e get k | grep -x v"),
    "curl": ("ap_quorum", """h kv/put '{"key":"aw==","value":"dg=="}'
        h kv/range '{"key":"aw=="}' | grep dg=="""),
}


@case(SCRIPTS, sample=lambda name: name == "eventual_set")
def a_shell_script_gets_its_known_answer(name):
    assert_answer(shell(SCRIPTS[name][1]), SCRIPTS[name][0])


@case
def a_failing_run_is_explained_by_key():
    run = shell(r"""printf '<b>\033[31m\n'; key=$(printf '<i>\377')
        r set "$key" first; r set "$key" second; r get other; r get "$key" | grep second""",
                "--levels=ap-local", "--rtt=20ms", "--program-partition=60s")
    assert_answer(run, "cp", ap="wrong_result")
    cp, ap = (first_run(run, column, "partition") for column in ("cp", "ap"))
    assert_equal((cp["result"], ap["result"]), ("unavailable", "wrong_result"))
    for trial, anomaly in (cp, "unavailable"), (ap, "stale_reads"), (ap, "lost_writes"):
        assert_equal(counts(trial, anomaly), {"<i>\\xff": 1})
    assert_equal(ap["keys"][0]["example"], '"first" from n1 lost to "second" from n2')
    assert not any(trial["stale_reads"] for trial in run.json["cp"]["runs"])
    assert "<b>\x1b[31m" in run.file(".log") and "&lt;b&gt;" in run.file(".html")
    assert "<i>" not in run.file(".html") and "\x1b" not in run.text


@case
def a_refusal_counts_although_the_program_ignores_it():
    run = shell(r"""printf '%s\n' 'setnx a 1' 'watch b' 'xadd c * f v' 'set d x' 'incr d' \
        "eval \"redis.call('set', KEYS[1], 1)\" 1 e" | redis-cli -u "$REDIS_URL" """,
                "--levels=ap-local", "--rtt=20ms")
    assert_answer(run, "cp", ap="refused")
    trial = first_run(run, "ap", "lag")
    assert_equal((trial["exit_code"], counts(trial, "refused")), (0, dict.fromkeys("abce", 1)))


LOCKS = {
    "gateway": ("/v3lockpb.Lock/Lock", """h lock/lock '{"name":"bA=="}'"""),
    "election": ("/v3electionpb.Election/Campaign", """h election/campaign '{"name":"bA=="}'"""),
    "grpc": ("/v3lockpb.Lock/Lock", r"""printf '\0\0\0\0\3\n\1l' | curl -sS --noproxy '*' -D - \
        -o /dev/null --http2-prior-knowledge -H content-type:application/grpc --data-binary @- \
        "$ETCD_ENDPOINTS/v3lockpb.Lock/Lock" | grep 'grpc-status: 0'"""),
    "etcdctl": ("compare-and-set", "e lock l true"),
}


@case(LOCKS, sample=lambda name: name == "grpc")
def a_refused_lock_is_a_refusal(name):
    call, script = LOCKS[name]
    run = shell(script, "--levels=ap-local", "--rtt=20ms")
    assert_answer(run, "cp", ap="refused")
    assert f"{call} requires CP mode" in run.json["decision"]["rejected"][0]["reason"], run.text


@case
def one_connection_is_no_evidence():
    for port in range(9000, 10_000):  # no node or outgoing connection takes these between two runs
        with contextlib.suppress(OSError), socket.create_server((HOST, port)):
            break
    run = shell(f"r flushall; redis-cli -e -h localhost -p {port} incr n", "--levels=ap-local",
                f"--program-port={port}", "--rtt=20ms", code=5)
    assert_answer(run, "cp", ap="no_evidence")
    assert "only one node" in run.json["decision"]["text"]


@case
def a_program_must_use_a_healthy_cluster_and_pass():
    for script, code, text in (("true", 5, "never connected"), ("r ping", 5, "used no key"),
                               (f"{options.program} put k v; exit 3", 1, "exited with code 3.")):
        run = shell(script, code=code)
        assert_answer(run, None, ap="not_run")
        assert text in run.json["decision"]["text"], run.text
    run = shell("r set k v; mkdir once", code=1)
    assert_answer(run, None, cp="wrong_result")
    assert "fails even at CP" in run.text


@case(sample=lambda: False)
def long_pipelines_and_large_values_pass_through():
    run = python("""
value = os.urandom(1 << 20)
for name, client in enumerate([connect(), connect()]):
    batch = client.pipeline(transaction=False)
    for i in range(10000): batch.set(f"{name}/{i}", i)
    for i in range(8): batch.set(name, value)
    for i in range(30): batch.get(name)
    assert batch.execute()[-30:] == [value] * 30
print("x" * 3000000)""", "--levels=ap-local", "--rtt=20ms")
    assert_answer(run, "ap")
    assert "No key was written at one node and used at another" in run.text
    assert "bytes omitted" in run.file(".log") and len(run.file(".html")) < 400_000


@case(["exit", "timeout", "SIGINT", "SIGKILL"])
def the_whole_process_group_ends(end):
    script = "trap '' TERM; r ping; sleep 300 & echo $! >pid; " + ("" if end == "exit" else "wait")
    flags = ["--program-timeout=5s"] if end == "timeout" else []
    with tempfile.TemporaryDirectory() as directory, subprocess.Popen(
            [options.program, "compare", *flags, "--", "sh", "-c", CLIENTS + script], cwd=directory,
            env=os.environ | {"TMPDIR": directory}, stdout=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL) as process:
        path = Path(directory, "pid")
        child = int(wait_until(lambda: path.exists() and path.read_text()))
        if end.startswith("SIG"):
            process.send_signal(getattr(signal, end))
        assert_equal(process.wait(), {"exit": 5, "timeout": 1, "SIGINT": 130, "SIGKILL": -9}[end])
        wait_until(lambda: not is_running(child), "the end of the program's child")
        assert end == "SIGKILL" or not list(Path(directory).glob("capstan-*"))


@case
def unusable_arguments_are_refused():
    with socket.create_server((HOST, 0)) as taken:
        for arguments, message in {
            "--workload=missing.lua --": "there is no command after --",
            "-- ./missing": "cannot run ./missing: No such file",
            "--program-timeout=1s": "--program-timeout requires -- COMMAND",
            "--workload=cart -- true": "--workload cannot be combined",
            "--levels=strong -- true": "--levels=strong is invalid",
            "--rtt=0 -- true": "1ms to 500ms",
            "--program-port=70000 -- true": "1 to 65535",
            "stray -- true": "stray",
            f"--program-port={taken.getsockname()[1]} -- true": "--program-port: listen",
        }.items():
            assert message in (text := compare(*arguments.split(), code=2).text), text


main(jobs=2)
