"""Tests `capstan compare -- COMMAND` with programs whose right level is known."""

import contextlib
import os
import resource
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
    assert run.json and run.json["decision"]["column"] == column, run.text
    assert {name: run.json[name]["result"] for name in results} == results, run.text


def first_run(run, column, condition):
    return next(one for one in run.json[column]["runs"] if one["condition"] == condition)


def counts(trial, anomaly):
    return {key["key"]: key[anomaly] for key in trial["keys"] if key[anomaly]}


@case(range(10), sample=lambda turn: turn == 0)
def the_pytest_example_needs_cp(_turn):
    run = compare("--", *PYTEST)
    assert_answer(run, "cp", cp_local="wrong_result", ap_quorum="refused", ap="refused",
                  ap_conditions="wrong_result")
    assert_equal(counts(first_run(run, "ap", "lag"), "refused"), {"name/admin": 3})
    assert "3 passed" in run.file(".log")
    assert_equal([test["column"] for test in run.json["tests"][:2]], ["ap", "cp_local"])
    assert run.text.rstrip().endswith("capstan serve --mode=cp"), run.text
    page = run.file(".html")
    assert "CP <mark>Answer</mark>" in page and page.count('<li class="unsafe">') == 4


@case(range(10), sample=lambda _: False)
def the_node_example_needs_cp_local(_turn):
    run = compare("--", "node", str(EXAMPLES / "node-tickets/tickets.cjs"))
    assert_answer(run, "cp_local", ap_quorum="refused", ap="refused")


@case(["likes", "user_name"], sample=lambda _: False)
def each_feature_of_the_shop_has_its_own_level(feature):
    run = compare("--", *PYTEST, "-k", feature)
    assert_answer(run, {"likes": "ap", "user_name": "cp_local"}[feature])
    assert run.json["decision"]["commands"], run.text


SCRIPTS = {
    "eventual_set": ("ap", """r sadd s a; r sadd s b
        until [ "$(r scard s)" = 2 ]; do sleep 0.1; done"""),
    # CP local is correct too, but a program without reads gains nothing from it.
    "unique_ids": ("cp", """
        { r incr id & r incr id & r incr id & wait; } | sort -u | wc -l | grep -x 3"""),
}


@case(SCRIPTS, sample=lambda name: name == "eventual_set")
def a_shell_script_gets_its_known_answer(name):
    run = shell(SCRIPTS[name][1])
    cp_local = "passed" if name == "unique_ids" else "no_evidence"
    assert_answer(run, SCRIPTS[name][0], cp_local=cp_local)
    assert_equal(run.json["decision"]["commands"], [f"capstan serve --mode={SCRIPTS[name][0]}"])


CONDITIONS = {
    "cache_fill": ("ap_conditions", "passed", """
        fill() { r set page html NX; r get page | grep -x html; }
        fill & a=$!; fill & b=$!; fill; wait $a; wait $b"""),
    "lock": ("cp", "wrong_result", """
        { r set lock 1 NX & r set lock 2 NX & r set lock 3 NX & wait; } |
        grep -c OK | grep -x 1"""),
}


@case(CONDITIONS, sample=lambda name: name == "lock")
def local_conditions_suit_a_cache_fill_but_no_lock(name):
    answer, result, script = CONDITIONS[name]
    run = shell(script, *["--levels=ap-local,ap-local-conditions"] * (name == "lock"))
    assert_answer(run, answer, ap="refused", ap_conditions=result)
    flags = {"cp": "--mode=cp", "ap_conditions": "--mode=ap --conditions=local"}[answer]
    assert_equal(run.json["decision"]["commands"], [f"capstan serve {flags}"])


SEQUENTIAL_SCRIPTS = {
    # A round robin sends each read to the node of its write.
    "three_apart": """for k in a b c; do r set $k 1; done
        for k in a b c; do [ "$(r get $k)" = 1 ]; done""",
    "etcdctl": "e put k v; e get k | grep -x v",
    "curl": """h kv/put '{"key":"aw==","value":"dg=="}'
        h kv/range '{"key":"aw=="}' | grep dg==""",
}


@case(SEQUENTIAL_SCRIPTS, sample=lambda _: False)
def a_sequential_script_rules_levels_out_but_gets_no_weak_one(name):
    run = shell(SEQUENTIAL_SCRIPTS[name], code=5)
    assert_answer(run, "cp", ap="wrong_result", cp_local="wrong_result", ap_quorum="no_evidence")
    decision = run.json["decision"]
    assert_equal((decision["passed_without_evidence"], decision["commands"]), ("ap_quorum", []))
    assert "<mark>Answer" not in run.file(".html") and "capstan serve" not in run.text


@case(sample=lambda: False)
def a_check_on_the_last_connection_meets_a_stale_node():
    # In a round robin, the writer at the lagging node ends last, so no node is behind.
    run = shell("r incr n & r incr n & r incr n & wait; r get n | grep -x 3", "--levels=ap-local")
    assert_answer(run, "cp", ap="wrong_result")


@case(sample=lambda: False)
def a_written_prefix_without_a_race_gets_no_deploy_command():
    run = shell("r set owner/1 ann; r incr hits/1 & r incr hits/1 & wait", "--levels=ap-local")
    assert_answer(run, "ap")
    decision = run.json["decision"]
    assert_equal((decision["unraced_prefixes"], decision["commands"]), (["owner/"], []))
    assert '"owner/"' in decision["warnings"][0]


@case
def a_crash_hides_an_acknowledged_write_from_one_connection():
    # The pause outlasts the lag.
    run = python("import time; r = connect(); r.set('k', 1); time.sleep(0.4); assert r.get('k')",
                 "--levels=ap-local", "--rtt=20ms", "--program-partition=60s")
    assert_answer(run, "cp", ap="wrong_result")
    assert_equal(counts(first_run(run, "ap", "kill"), "stale_reads"), {"k": 1})
    assert "n1 is killed" in run.file(".html")


@case
def a_moved_connection_keeps_its_state():
    run = python("""
r = redis.from_url(os.environ["REDIS_URL"] + "/3", client_name="shop", decode_responses=True)
other = connect()
digest = r.script_load("return redis.call('get', KEYS[1])")
read_only = lambda digest: r.execute_command("EVALSHA_RO", digest, 1, "k")
r.set("k", "v")
assert (r.get("k"), other.get("k"), read_only(digest)) == ("v", None, "v")
r.eval("return 7", 0)
assert read_only(__import__("hashlib").sha1(b"return 7").hexdigest()) == 7
r.script_flush()
try: read_only(digest); assert False
except redis.exceptions.NoScriptError: pass
with r.pipeline() as watched:
    watched.watch("k"); watched.get("k"); r.set("k", "w"); watched.multi(); watched.set("k", "x")
    try: watched.execute(); assert False
    except redis.WatchError: pass
r.mset({i: i for i in range(30)})
assert len(set(r.scan_iter(count=10))) == 31 and r.client_getname() == "shop"
news = r.pubsub(); news.subscribe("news"); news.get_message(timeout=30); r.publish("news", "a")
assert news.get_message(timeout=30)["data"] == "a"
import socket
raw = socket.create_connection(("127.0.0.1", other.connection_pool.connection_kwargs["port"]))
def ask(*words):
    raw.sendall(b"".join(redis.Connection().pack_command(*words))); return raw.recv(9999)
ask("HELLO", 3); ask("MULTI"); ask("SELECT", 3); ask("GET", "k"); ask("EXEC")
assert (ask("GET", "k"), ask("GET", "none")) == (b"$1\\r\\nw\\r\\n", b"_\\r\\n")
ask("RESET")
assert ask("GET", "k") == b"$-1\\r\\n"
""", "--levels=cp", "--rtt=20ms")
    moved = first_run(run, "cp", "move")
    assert (moved["result"], moved["nodes"]) == ("passed", ["n1", "n2"]), moved


@case(sample=lambda: False)
def a_moved_connection_keeps_its_login():
    # The comparison cannot inspect a cluster that still requires a login.
    run = shell(r"""e user add root:secret; e user grant-role root root
        trap 'until e --user=root:secret auth disable || e auth disable; do :; done' EXIT
        e auth enable
        printf 'auth root secret\nset k v\nget k\n' | redis-cli -u "$REDIS_URL" | grep -x v""",
                "--levels=cp", "--rtt=20ms")
    assert_equal(first_run(run, "cp", "move")["result"], "passed")


SUITE = """
import os, time, pytest, redis
@pytest.fixture
def r():
    client = redis.from_url(os.environ["REDIS_URL"] + "/1", decode_responses=True)
    client.flushall()
    return client
def test_names(r): assert [r.sadd("names", "ann"), r.sadd("names", "ann")] == [1, 0]
def test_broken(r): assert r.get("nothing")
def test_jobs(r):
    r.rpush("jobs", 1); assert r.blpop("jobs", 30) and not r.blpop("jobs", 0.01)
def test_log(r): assert r.set("log", "x")
def test_lock(r): assert r.set("lock", 1, nx=True)
def test_pure(): pass
@pytest.mark.skip
def test_skipped(): pass
"""


def suite(text, *flags, code=0):
    return Compare(*flags, "--", *PYTEST[:-1], files={"test_suite.py": text}, code=code,
                   env=ENVIRONMENT | {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1"})


@case
def each_test_of_a_suite_gets_a_verdict():
    run = suite(SUITE, "--levels=ap-local")
    tests = {test["name"]: test for test in run.json["tests"]}
    assert_equal({name: (test["status"], test["column"], test["column_on_one_node"])
                  for name, test in tests.items()},
                 {"test_names": ("judged", "cp", "ap"), "test_broken": ("left_out", None, None),
                  "test_jobs": ("judged", "cp", "ap"), "test_log": ("judged", "ap", None),
                  "test_lock": ("judged", "cp", None), "test_pure": ("no_requests", None, None)})
    assert_equal([(failure["request"], failure["key"]) for name in ("test_names", "test_lock")
                  for failure in tests[name]["failures"]],
                 [("SADD names ann", "names in database 1"),
                  ("SET lock 1 NX", "lock in database 1")])
    assert tests["test_jobs"]["failures"][0]["request"].startswith("BLPOP jobs")
    for internal in "lmpop", "llen", "__capstan_db":
        assert internal not in run.file(".json") + run.file(".html")
    assert_equal(run.json["decision"]["commands"], [])
    assert "sequential" in run.json["decision"]["warnings"][0]


@case(sample=lambda: False)
def a_test_that_fails_only_by_timing_is_left_out():
    # A read at the lagging node takes 500 ms. At AP quorum, APPEND takes two round trips of 50 ms.
    run = suite("""
import os, time, redis
r = redis.from_url(os.environ["REDIS_URL"])
def test_count(): assert r.incr("n") == 1
def test_fast():
    start = time.time(); r.get("a"); assert time.time() - start < 0.4
def test_mode():
    start = time.time(); r.append("b", "x")
    assert r.info()["capstan_mode"] == "cp" or time.time() - start < 0.09
""", "--levels=ap-quorum", "--rtt=500ms", code=5)
    assert_equal([(test["status"], [(one["column"], one["result"]) for one in test["failures"]])
                  for test in run.json["tests"]],
                 [("judged", []), ("left_out", [("cp", "wrong_result")]),
                  ("left_out", [("ap_quorum", "timing")])])


# A pause makes the times of the requests fit either test.
@case([(0, 0), (0, 0.05), (0.3, 0.05)], sample=lambda pauses: pauses[0] > 0)
def the_race_of_a_test_that_is_left_out_is_no_evidence(pauses):
    run = suite(f"""
import os, time, redis
from concurrent.futures import ThreadPoolExecutor
def connect(): return redis.from_url(os.environ["REDIS_URL"])
def take(r): r.get("n/1"); time.sleep({pauses[1]}); r.incr("n/1")
def test_log(): assert connect().set("n/log", 1); time.sleep({pauses[0]})
def test_race():
    list(ThreadPoolExecutor().map(take, [connect(), connect(), connect()]))
    assert False
""", "--levels=ap-local", code=5)
    assert_answer(run, "cp", ap="no_evidence")


@case(sample=lambda: False)
def the_race_of_a_test_beside_one_that_is_left_out_is_evidence():
    run = suite("""
import os, redis
from concurrent.futures import ThreadPoolExecutor
def connect(): return redis.from_url(os.environ["REDIS_URL"])
def test_before(): assert False
def test_race():
    list(ThreadPoolExecutor().map(lambda r: r.incr("n/1"), [connect(), connect(), connect()]))
def test_after(): assert False
""", "--levels=ap-local")
    assert_equal(run.json["decision"]["commands"], ["capstan serve --mode=ap"])


@case(sample=lambda: False)
def a_test_that_misses_the_write_of_another_node_is_not_marked_as_one_node():
    # The second connection uses the lagging node, so its write is everywhere when it returns.
    run = suite("""
import os, redis
def connect(): return redis.from_url(os.environ["REDIS_URL"])
def test_two_connections():
    reader, writer = connect(), connect()
    reader.ping(); writer.set("k", 1); assert reader.get("k")
    assert not any(writer.get(key) for key in "abc")
""", "--levels=cp-local")
    assert_equal(first_run(run, "cp_local", "lag")["result"], "passed")
    assert_equal(run.json["tests"][0]["column_on_one_node"], None)


@case
def an_unusable_junit_report_is_named():
    for script, message in {"r get k": "wrote no report to r.xml",
                            "r get k; echo '<testsuite' >r.xml": "r.xml: invalid XML in line 1",
                            "r get k; echo '<a/>' >r.xml": "the root element is <a>"}.items():
        assert message in (text := shell(script, "--program-junit=r.xml", code=2).text), text
    text = shell("r get k; false", "--program-junit=r.xml", code=1).text
    assert "wrote no report to r.xml" in " ".join(text.split()), text


@case
def inherited_process_settings_are_not_blamed_on_the_program():
    script = """import os, resource, socket
assert resource.getrlimit(resource.RLIMIT_NOFILE)[0] == 256
host, port = os.environ["CAPSTAN_ENDPOINTS"].split(":")
for one in (connections := [socket.create_connection((host, port)) for _ in range(200)]):
    one.sendall(b"PING\\r\\n"); assert one.recv(9) == b"+PONG\\r\\n"
"""
    for hard, message in (1024, "used no key"), (256, "the open file limit of 256 is too low"):
        def inherit(hard=hard):
            resource.setrlimit(resource.RLIMIT_NOFILE, (256, hard))
            signal.signal(signal.SIGCHLD, signal.SIG_IGN)

        with tempfile.TemporaryDirectory() as directory:
            done = subprocess.run([options.program, "compare", "--", sys.executable, "-c", script],
                                  cwd=directory, preexec_fn=inherit, capture_output=True, text=True,
                                  timeout=300)
        assert done.returncode == 5 and message in done.stdout + done.stderr, done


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
    assert "only one node" in run.json["decision"]["text"] and "capstan serve" not in run.text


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
print("x" * 3000000)""", "--levels=ap-local", "--rtt=20ms", code=5)
    assert_answer(run, "cp", ap="no_evidence")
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
