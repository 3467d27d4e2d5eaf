"""Tests `capstan compare` with Lua workloads at every level."""

import functools
import json
import subprocess
import tempfile
from pathlib import Path

from cases import case, main, options
from cluster import assert_equal
from compare_command import EXAMPLES, Compare, Measure

SHORT = ("--net=virtual", "--duration=2s", "--rate=10")
HOLDS = ' invariant("holds", function() end)'
LWW = {"ap_quorum_lww", "ap_write_quorum_lww", "ap_bounded_lww", "ap_session_lww", "ap_lww"}
# The columns that violate the first invariant, and the answer.
TEXTBOOK = {"cart": (LWW, "ap_crdt"), "seats": (LWW, "ap_crdt"), "transfers": (LWW, "cp_local"),
            "rate-limiter": ({name.removesuffix("_lww") for name in LWW}, "cp_local")}


def run_script(text, *flags, **arguments):
    return Measure("--workload=w.lua", *flags, files={"w.lua": text}, **arguments)


def columns_with(report, figure):
    return {name for name in report["columns"] if figure(report[name])}


def violations(column):
    return column["invariants"][0]["violations"]


@functools.cache
def example(name):
    search = () if options.all else ("--trials=60",)
    return Compare(f"--workload={name}", "--levels=all", "--history", *search)


@case(TEXTBOOK, sample=lambda name: name != "rate-limiter")
def examples_give_the_textbook_results(name):
    run, (violating, answer) = example(name), TEXTBOOK[name]
    report = run.json
    assert len((EXAMPLES / f"{name}.lua").read_text().splitlines()) < 60
    assert_equal(columns_with(report, violations), violating)
    assert_equal(report["decision"]["column"], answer)
    assert_equal(columns_with(report, lambda c: c["stale_reads"] == 0),
                 columns_with(report, lambda c: c["level"] in ("cp", "ap-quorum")))
    assert_equal(columns_with(report, lambda c: c["lost_updates"]), violating & LWW)
    assert not any(one["violations"] for one in report["cp"]["invariants"])
    assert not columns_with(report, lambda c: c["guarantee"]["verdict"] != "yes")
    for text in run.text, run.file(".html"):
        assert text.index("is the fastest level") < text.index("capstan serve --mode=")
    assert "Requests and replies" in text and text.count("<mark>Answer</mark>") == 1
    broken = columns_with(report, lambda c: any(one["violations"] for one in c["invariants"]))
    assert_equal(text.split("Unsafe or unable")[1].count('<li class="unsafe">'), len(broken))
    assert "session, local" in run.text  # identical results share a row


@case
def double_bookings_match_a_recount():
    run = example("seats")
    for column in run.json["columns"]:
        sold = [op["key"] for op in run.operations(column)
                if op["op"] == "book" and op["result"] == "acknowledged"]
        first = run.json[column]["runs"][0]
        assert first["violations"] == first["lost_updates"] == len(sold) - len(set(sold)), column


@case
def quorum_counters_overdraw_in_every_seed():
    column = example("transfers").json["ap_quorum_crdt"]
    assert all(run["violations"] for run in column["runs"]), column["runs"]
    overdrafts = column["invariants"][1]
    assert 0 < overdrafts["keys"] <= overdrafts["violations"], overdrafts


@case
def a_history_of_registers_ends_with_final_reads():
    run = Measure("--workload=ycsb-a", "--net=virtual", "--quick", "--history")
    with tempfile.NamedTemporaryFile("w") as file:
        for column, check, code in (("cp", "accounts", 0), ("ap_lww", "accounts", 1),
                                    ("cp", "linearizable", 0), ("ap_lww", "convergence", 0),
                                    ("ap_lww", "level", 0)):
            Path(file.name).write_text(run.file(f".{column}.jsonl"))
            done = subprocess.run([options.program, "check", file.name, f"--for={check}"],
                                  capture_output=True, timeout=60)
            assert done.returncode == code, done


@case
def check_verifies_every_history():
    files = {name: text for name, text in example("cart").files.items() if ".seed" not in name}
    for flag in "--workload=social-feed", "--type=register", "--type=bounded", "--type=set":
        files |= Measure(flag, *SHORT, "--history").files
    with tempfile.TemporaryDirectory() as directory:
        def check(name, *flags):
            return subprocess.run([options.program, "check", name, *flags], cwd=directory,
                                  capture_output=True, timeout=60).returncode

        for name, text in files.items():
            Path(directory, name).write_text(text)
        for name in (name for name in files if name.endswith(".jsonl")):
            assert_equal((name, check(name, "--for=level")), (name, 0))
            assert check(name) in ((0,) if ".cp." in name else (0, 1, 5)), name
        for column, level, stronger in (("ap_crdt", "ap-local", "ap-quorum"),
                                        ("cp_local", "cp-local", "cp")):
            text = files[f"compare-7-cart-levels.{column}.jsonl"].replace(level, stronger)
            Path(directory, "relabelled").write_text(text)
            assert_equal(check("relabelled", "--for=level"), 1)


@case(TEXTBOOK, sample=lambda name: name == "seats")
def real_processes_agree_with_virtual_time(name):
    levels = "all" if options.all else "cp,ap-quorum-lww,ap-local-crdt"
    real = Measure(f"--workload={name}", f"--levels={levels}", "--net=loopback").json
    for column in real["columns"]:
        (got,), simulated = real[column]["runs"], example(name).json[column]["runs"]
        for figure in "violations", "stale_reads", "lost_updates", "unserved":
            values = [run[figure] for run in simulated]
            # A busy machine adds unserved operations, but no anomaly that a level excludes.
            assert got[figure] >= min(values) // 4, (column, figure, got, values)
            assert figure == "unserved" or any(values) or not got[figure], (column, figure, got)


@case
def only_sessions_read_their_writes_behind_a_load_balancer():
    report = run_script("""
        workload { client = { routing = "balanced" } }
        local last = {}
        operation("post", 1, function(op)
          op.missed = last[op.user] and not db.call("GET", last[op.user])
          db.call("SET", op.id, "v")
          last[op.user] = op.id
        end)
        invariant("read your writes", function(ops)
          for _, op in ipairs(ops) do if op.missed then violation("missed", op) end end
        end)""", "--levels=cp,ap-quorum,ap-session,ap-local", "--duration=2s", "--rate=30",
                        "--cut=n1", "--reach=all").json
    assert_equal(columns_with(report, violations), {"ap"})


@case(["pause", "kill", "minority-leader"])
def no_write_is_repeated(scenario):
    report = run_script("""
        operation("add", 1, function(op) db.call("INCR", op.id) end)
        invariant("at most once", function(ops)
          for _, op in ipairs(ops) do
            local count = tonumber(db.call("GET", op.id)) or 0
            if count > 1 or (op.outcome ~= "unknown" and op.ok ~= (count == 1)) then
              violation(count .. " after " .. op.outcome, op)
            end
          end
        end)""", "--levels=all", "--duration=3s", "--rate=20", "--rtt=40ms", "--reach=all",
                        f"--scenario={scenario}").json
    assert not columns_with(report, violations)
    assert report["cp"]["writes"]["unknown"] > 0 < report["cp"]["served_by_another_node"]


@case
def lost_writes_equal_the_shortfall_of_a_counter():
    for read in "call", "read_for_update":
        report = run_script("""
            operation("add", 1, function() db.call("SET", "n", (db.%s("GET", "n") or 0) + 1) end)
            invariant("sum", function() violation(db.call("GET", "n")) end)""" % read,
                            *SHORT, "--rtt=80ms", "--levels=all", "--seeds=1").json
        for name in report["columns"]:
            column = report[name]
            shortfall = column["writes"]["acknowledged"] - int(column["invariants"][0]["example"])
            assert_equal((name, column["lost_updates"]), (name, shortfall))
            assert (shortfall == 0) == (read != "call" and name.startswith("cp")), name


@case
def a_level_that_refuses_a_command_is_not_the_answer():
    for call in 'db.pcall("SETNX", op.id, 1)', 'db.multi { {"INCR", "n"}, {"SETNX", op.id, 1} }':
        run = run_script(f'operation("lock", 1, function(op) {call} end)' + HOLDS, *SHORT)
        assert run.json["decision"]["column"] == "cp" and 'AP cannot run "lock"' in run.text


@case
def an_answer_needs_evidence():
    def decision(body, invariant):
        text = f'operation("a", 1, function() {body} end)' + invariant
        return run_script(text, *SHORT).json["decision"]

    overwrite = 'db.call("HSET", "h", "f", 1)'
    assert "needs an invariant" in decision(overwrite, "")["text"]
    assert "had no fault" in decision(overwrite, HOLDS)["text"]
    assert decision('db.call("GET", "k") return false', HOLDS)["column"] is None


@case
def scripts_are_seeded():
    text = """operation("draw", 1, function(op)
        db.multi { { "SADD", op.id, 1, 2, 3, 4, 5 }, { "SPOP", op.id } }
        db.call("SET", "k" .. math.random(1e6), math.random()) end)"""
    first, again, other = (run_script(text, *SHORT, "--history", f"--seed={n}") for n in (1, 1, 2))
    assert first.files == again.files

    def keys(run, column):
        return {json.loads(line)["key"] for line in run.file(f".{column}.jsonl").splitlines()}

    assert keys(first, "cp") == keys(first, "ap") != keys(other, "ap")


@case
def errors_name_the_file_and_the_line():
    def operation(body):
        return f'operation("a", 1, function(op)\n{body}\nend)'

    valid = "\n" + operation("")
    for text, message in (
        ("\nx = = 1", "unexpected symbol"),
        ("\nworkload { rate = 'x' }" + valid, "an integer from 1"),
        ("\nworkload { rates = 1 }" + valid, 'unknown key "rates"'),
        ("\noperation('a', -1, print)", "a weight from 0"),
        ("\ndb.call('GET', 'k')", "use setup()"),
        ("\nquery('q', 1, function() db.call('DEL', 'k') end)", "a query cannot write"),
        ("\ninvariant('i', function() db.call('DEL', 'k') end)" + valid, "cannot write"),
        ("\ninvariant('i', function() violation('m', 5) end)" + valid, "expected violation("),
        (operation("db.call('NOPE')"), "NOPE: unknown command"),
        (operation("db.call('GET')"), "wrong number of arguments"),
        (operation("db.call('GET', op.absent)"), "argument 2 is a nil value"),
        (operation("db.call('SET', 'k', 'v'); db.call('INCR', 'k')"), "not an integer"),
        (operation("db.call('DEL', 'k'); db.read_for_update('GET', 'k')"), "must precede"),
        (operation("while true do db.call('GET', 'k') end"), "more than 1000 requests"),
        (operation("while true do pcall(function() while true do end end) end"), "instructions"),
        (operation("error({})"), "table"),
        *((operation(f"db.call({words})"), "name their keys")
          for words in ("'KEYS', '*'", "'FLUSHALL'", "'BLPOP', 'k', 0")),
        *((operation(f"{name}()"), "a nil value")
          for name in ("io", "os", "debug", "require", "dofile", "loadfile", "loadstring", "load",
                       "getfenv", "package", "coroutine")),
    ):
        said = run_script(text, *SHORT, code=2).text
        assert "w.lua:2: " in said and message in said, (text, said)
    assert "expected Lua source" in run_script("\x1bLuaQ", code=2).text
    assert "at least one operation" in run_script("", code=2).text


main()
