"""Tests the counterexample search of `capstan compare`, and the fairness of its measured runs.

Each file in known_answers/ begins with its answer and the reason. The answers are model-labelled.
They follow from invariant confluence, the roles in Terry's baseball game and session guarantees.
"""

import collections
import itertools
import json
import re
import shlex
from pathlib import Path

from cases import case, main
from cluster import assert_equal
from compare_command import Compare

KNOWN = {path.stem: path for path in sorted(Path(__file__).with_name("known_answers").iterdir())}
SAMPLE = ("unique-names", "likes")
SHORT = ("--seeds=1", "--rtt=40ms", "--rate=10", "--duration=2s")
# It holds at every level, and a faulty store breaks it.
HOLDS = ' invariant("holds", function() return not db.call("GET", "unused") end)'
WRITE = 'operation("write", 1, function() db.call("SET", "k/1", 1) end) '


def run_known(name, levels, *flags, **arguments):
    return Compare(f"--workload={KNOWN[name]}", f"--levels={levels}", *SHORT, *flags, **arguments)


def run_script(text, *flags, levels="ap-local", trials=40, **arguments):
    return Compare("--workload=w.lua", f"--levels={levels}", f"--trials={trials}", *SHORT, *flags,
                   files={"w.lua": text}, **arguments)


def answer_of(report):
    decision = report["decision"]
    if decision["column"]:
        return report[decision["column"]]["level"]
    return "bug" if decision["application_bug"] else None


@case(KNOWN, range(10), sample=lambda name, seed: name in SAMPLE and seed == 0)
def a_workload_gets_its_known_answer(name, seed):
    run = run_known(name, "all", f"--seed={seed}")
    assert answer_of(run.json) in KNOWN[name].read_text().splitlines()[0].split(), run.text
    for column in map(run.json.get, run.json["columns"]):
        assert not column["search"] or column["search"]["undecided"] == 0, run.text
        assert not column["search"] or not column["search"]["unreached"], run.text
    if chosen := run.json["decision"]["column"]:
        assert_equal(run.json[chosen]["search"]["orders"]["completed"], "one_fault")
        assert not run.json["decision"]["gaps"] and run.json["decision"]["commands"], run.text


def replay_steps(report):
    found = report[report["columns"][0]]["search"]["counterexample"]
    return [step.split(":")[0] for step in found["replay"].split()[-1].split(",")]


# The script, the level, its accepted risks, and the steps that only the enumeration tries.
ORDERS = ["cache-aside/cp//run", "published-bundle/ap-local/disk-loss/kill",
          "incr-then-expire/cp/crash,lag,partition/abort", "exists-then-incr/cp/client-pause/wait",
          "unfenced-lock/cp/none/pause", "mutual-likes/ap-write-quorum/partition/hold",
          "rare-branch/ap-local//run", "offset-ranges/ap-local//run"]


@case(ORDERS, ["0ms", "40ms"], sample=lambda _row, rtt: rtt == "40ms")
def the_enumeration_finds_a_race_at_every_seed(row, rtt):
    name, level, accepted, step = row.split("/")
    flags = [f"--workload={KNOWN[name]}", f"--levels={level}", "--seeds=1", f"--rtt={rtt}",
             "--rate=1", "--duration=1s", *([f"--accept={accepted}"] if accepted else [])]
    first, again = (Compare(*flags, f"--seed={seed}") for seed in (1, 2))
    searches = [run.json[run.json["columns"][0]]["search"] for run in (first, again)]
    assert step in replay_steps(first.json), first.text
    assert_equal(searches[0]["orders"], searches[1]["orders"])
    assert_equal(searches[0]["trials"], searches[1]["trials"])
    assert searches[0]["orders"]["completed"] != "one_fault", searches[0]
    assert " violates " in Compare(*shlex.split(searches[1]["counterexample"]["replay"])[2:]).text


@case(sample=lambda: False)
def the_answer_states_the_completed_bound():
    reports = [run_known("unique-names", "cp-local", f"--trials={trials}", f"--seed={trials}").json
               for trials in (1, 15, 60, 61)]
    orders = [report["cp_local"]["search"]["orders"] for report in reports]
    assert_equal([one["completed"] for one in orders], ["none", "no_fault"] + 2 * ["one_fault"])
    assert_equal(orders[2], orders[3])
    phrases = ["did not complete those without a fault", "did not complete those with one fault",
               f"all {orders[2]['run']} orders of two operations"]
    for report, phrase in zip(reports, phrases):
        assert phrase in report["decision"]["text"], report["decision"]


@case(["unfenced-lock/client-pause", "lease/client-pause", "incr-then-expire/client-crash"],
      sample=lambda row: "lease" not in row)
def a_client_fault_can_be_accepted(row):
    name, risk = row.split("/")
    text = KNOWN[name].read_text().replace("db.sleep(2)", "")
    others = "crash,lag,partition,clock-offset,disk-loss"
    decision = run_script(text, f"--accept={others}", levels="cp").json["decision"]
    assert decision["application_bug"] and f"--accept={risk}" in decision["text"], decision
    assert_equal(answer_of(run_script(text, f"--accept={others},{risk}", levels="cp").json), "cp")


COUNTED = """
    operation("count", 1, function() db.call("INCR", "hits/" .. math.random(9)) end)
    invariant("no negative count", function() return (db.call("GET", "hits/1") or 0) + 0 >= 0 end)
"""
GAPS = {
    "invariant": (KNOWN["unique-names"].read_text()
                  + 'invariant("typo", function(ops) return not ops[1] or ops[1].name ~= "x" end)',
                  {"kind": "invariant_never_failed", "names": ["typo"]}, []),
    "lines": (COUNTED + """operation("buy", 1, function()
          db.call("INCR", "sold/" .. math.random(9))
          if db.call("GET", "sale") then
            db.call("INCR", "sold/0")
          end
        end)""", {"kind": "lines_never_ran", "names": ["buy"], "lines": [7]}, ["hits/"]),
    "typo": (COUNTED + 'operation("reset", 1, function() db.call("DEL", "hit/1") end)',
             {"kind": "prefix_never_held_data", "names": ["reset"], "prefixes": ["hit/"]},
             ["hits/"]),
    "prefix": (COUNTED + """
        operation("low", 1, function() db.call("INCR", "user/" .. math.random(10)) end)
        operation("high", 1, function() db.call("INCR", "user/" .. math.random(100, 200)) end)""",
               {"kind": "operations_never_met", "names": ["high", "low"], "prefixes": ["user/"]},
               ["hits/"]),
}


@case(GAPS, ["lf", "crlf"], sample=lambda name, newline: name == "lines" and newline == "lf")
def a_gap_in_the_evidence_withholds_the_deploy_command(name, newline):
    text, expected, deployed = GAPS[name]
    text = text.replace("\n", "\r\n") if newline == "crlf" else text
    run = run_script(text, "--accept=disk-loss", levels="cp" if name == "invariant" else "ap-local")
    decision = run.json["decision"]
    (gap,) = decision["gaps"]
    assert_equal({field: gap[field] for field in expected}, expected)
    assert_equal([command.split()[:4] for command in decision["commands"]],
                 [["capstan", "keyspace", "create", prefix] for prefix in deployed])
    warning = decision["warnings"][0]
    assert "EVIDENCE IS INCOMPLETE" in decision["text"].split(". ")[0], decision
    assert "capstan serve" not in run.text + run.file(".html"), run.text
    assert warning in " ".join(run.text.split("Answer: ")[1].split()), run.text


@case
def defensive_code_is_no_gap():
    text = COUNTED + """operation("buy", 1, function()
          local reply = db.pcall("INCR", "sold/" .. math.random(9))
          if type(reply) == "table" then
            return false
          elseif reply < 1 then
            db.call("DEL", "sold/0")  -- unreachable
          end
        end)"""
    assert_equal(run_script(text, "--accept=disk-loss").json["decision"]["gaps"], [])


@case([4, 12, 60], range(3), sample=lambda parts, seed: parts != 12 and seed == 0)
def the_last_two_parts_of_a_whole_race(parts, seed):
    text = variant("barrier", "PARTS = 4", f"PARTS = {parts}")
    assert_equal(answer_of(run_script(text, f"--seed={seed}", levels="cp").json), "bug")


@case
def a_counterexample_shows_what_the_invariants_read():
    text = " ".join(run_known("cache-aside", "cp").text.split())
    assert 'the invariants read: MGET cache/1 row/1 -> ["none" "2"]' in text, text


@case(["cart/ap-local-crdt", "seats/cp"], sample=lambda row: row == "cart/ap-local-crdt")
def code_for_another_data_model_is_no_gap(row):
    name, level = row.split("/")
    decision = Compare(f"--workload={name}", f"--levels={level}", "--trials=60", "--seeds=1",
                       "--rate=5").json["decision"]
    assert decision["column"] and not decision["gaps"], decision


@case
def the_commands_use_a_stronger_level_that_costs_nothing():
    def advised(text):
        decision = run_script(text + HOLDS, levels="cp,cp-local", trials=10).json["decision"]
        return decision["column"], decision["advised"], decision["commands"][0]

    assert_equal(advised(WRITE), ("cp_local", "cp", "capstan serve --mode=cp"))
    assert_equal(advised(WRITE + 'query("read", 1, function() db.call("GET", "k/1") end)'),
                 ("cp_local", "cp_local", "capstan serve --mode=cp --consistency=local"))


@case(sample=lambda: False)
def a_long_operation_does_not_make_the_enumeration_endless():
    text = 'operation("a", 1, function() for _ = 1, 200 do db.call("INCR", "n") end end)' + HOLDS
    orders = run_script(text, "--accept=disk-loss", trials=5).json["ap"]["search"]["orders"]
    assert orders["completed"] == "none" and 0 < orders["run"] < 50, orders


@case
def the_lost_writes_of_cp_are_explained():
    text = 'operation("a", 1, function() db.call("SET", "n", (db.call("GET", "n") or 0) + 1) end)'
    assert "lost updates of the" in " ".join(run_script(text, levels="cp", trials=0).text.split())
    assert "lost updates of the" not in " ".join(run_script(WRITE, levels="cp").text.split())


@case
def a_forced_draw_is_stated():
    text = """operation("a", 1, function(op)
          op.was_taken = db.call("INCR", "id/" .. math.random(2 ^ 40)) > 1
        end)
        invariant("unique", function(ops) return not (ops[2] and ops[2].was_taken) end)"""
    assert "draw the same random number" in run_script(text, levels="cp").json["decision"]["text"]


@case
def the_counterexample_is_drawn_after_the_answer():
    run = run_known("published-bundle", "ap-local,ap-session", "--trials=30")
    page = run.file(".html").split("<main>")[1]
    marks = ['class="verdict"', 'class="sequence"', "<b>User 1</b><b>User 2</b><b>n1</b>",
             "SET bundle/1 files", 'class="held"', "n1 crashes.", "GET bundle/1", "<span>nil",
             "capstan serve"]
    assert_equal(sorted(marks, key=page.index), marks)
    assert run.text.split("\nAnswer: ")[1].startswith("AP session is"), run.text


@case
def a_stopped_operation_continues_where_a_step_needs_it():
    text = 'operation("a", 1, function() for _ = 1, 3 do db.call("INCR", "n") end end)' + HOLDS
    for steps, replies in {
        "run:o1:u1:n1:s1,run:o1:u2:n1:s2,resume:u1:s2,resume:u2": [[1], [2, 3], [4], [5], [6]],
        "run:o1:u1:n1:s2,run:o1:u1:n1": [[1, 2], [3], [4, 5, 6]],
        "run:o1:u1:n1:s2,abort:u1,resume:u1,run:o1:u2:n1": [[1, 2], [], [3, 4, 5]],
        "resume:u1,abort:u2,run:o1:u1:n1:s9": [[1, 2, 3]],
    }.items():
        run = Compare("--workload=w.lua", "--levels=cp", f"--replay={steps}", "--json",
                      files={"w.lua": text})
        assert_equal([[int(one) for one in re.findall(r"-> (\d+)", step["requests"])]
                      for step in json.loads(run.text)["cp"]["steps"]], replies)


@case(["unique-names/ap-local/2", "on-call/ap-quorum/2", "foreign-key-deletes/ap-quorum/3",
       "writes-follow-reads/ap-local/4", "capacity/ap-local/41", "lease/cp/2",
       "torn-transfer/ap-local/2"], sample=lambda row: not row.startswith("lease"))
def a_counterexample_is_short_and_replays(row):
    name, level, fewest = row.split("/")
    run = run_known(name, level)
    (column,) = run.json["columns"]
    found = run.json[column]["search"]["counterexample"]
    assert_equal(found["operations"], int(fewest))
    assert_equal(answer_of(run.json), "bug" if level == "cp" else None)
    replay = Compare(*shlex.split(found["replay"])[2:])
    assert " violates " in replay.text and " -> " in replay.text, replay.text
    assert replay.text in run.text and found["replay"] in run.text and not replay.files


def variant(name, old, new, declarations=""):
    text = KNOWN[name].read_text()
    assert old in text
    return f"{declarations}\n{text.replace(old, new)}"


# The last writers before the limit depend on its remainder modulo the number of users.
@case(["cp-session", "ap-session"], range(66, 71), range(3),
      sample=lambda level, limit, _seed: level == "cp-session" and limit == 68)
def a_session_token_does_not_hide_a_missed_limit(level, limit, seed):
    text = variant("reported-posts", "MAX = 100", f"MAX = {limit}")
    run = run_script(text, f"--seed={seed}", "--users=33", levels=level, trials=10)
    assert_equal(answer_of(run.json), None)


UNITS = """local MINUTE = 60
    local function days(n) return n * 24 * 60 * MINUTE end
    local config = { period = days(30), quota = tonumber("2" .. "00000") }"""
TIMES = {"15 * MINUTE": 900, "86400": 86_400, "config.period": 2_592_000, "days(90)": 7_776_000,
         "5 * 365 * 86400": 157_680_000}
MARKER = '"SET", op.key, 1, "NX", "EX", 300'
TIMED = {
    "period": ("ap-local", "grace-2h", "7200", "{}"),
    "ex": ("cp", "expiring-marker", "300", "{}"),
    "px": ("cp", "expiring-marker", '"EX", 300', '"PX", {} * 1000'),
    "eval": ("cp", "expiring-marker", MARKER,
             """"EVAL", "return redis.call('SET', KEYS[1], 1, 'NX', 'EX', ARGV[1])",
                1, op.key, {}"""),
}


@case(TIMED, TIMES, sample=lambda use, time: time == "config.period")
def a_long_time_is_outlasted(use, time):
    level, name, old, new = TIMED[use]
    text = variant(name, old, new.format(time), UNITS)
    report = run_script(text, "--accept=disk-loss", levels=level).json
    found = report[report["columns"][0]]["search"]["counterexample"]
    assert_equal(found["operations"], 2)
    assert TIMES[time] <= found["steps"][-1]["at_us"] / 1e6 <= 2.1 * TIMES[time], found
    assert " violates " in Compare(*shlex.split(found["replay"])[2:], files={"w.lua": text}).text


@case(["cp", "ap-local"])
def a_skipped_wait_expires_a_key_on_time(level):
    text = """operation("set", 1, function() db.call("SET", "k", 1, "EX", 30 * 86400) end)
        query("get", 1, function() db.call("TTL", "k") end)""" + HOLDS
    steps = "run:o1:u1:n1,wait:t2591900000,run:o2:u2:n2,wait:t101000,run:o2:u2:n2"
    run = Compare("--workload=w.lua", f"--levels={level}", f"--replay={steps}",
                  files={"w.lua": text})
    assert_equal(re.findall(r"TTL k -> (\S+)", run.text), ["100", "-2"])


def quota(limit, check, amount="1", initial=0):
    return UNITS + f"""
        setup(function() db.call("INCRBY", "n", {initial}); db.call("SET", "limit", {limit}) end)
        operation("use", 1, function(op)
          op.amount = {amount}
          return {check}
        end)
        invariant("within the limit", function(ops)
          local left = db.call("GET", "limit") + 0
          for _, op in ipairs(ops) do left = left - (op.ok and op.amount or 0) end
          return left >= 0
        end)"""


ADD = 'db.call("INCRBY", "n", op.amount) <= '
QUOTAS = {
    "literal": ("200000", ADD + "200000", 0),
    "variable": ("config.quota", ADD + "config.quota", 0),
    "stored": ('"2" .. "00000"', ADD + 'db.call("GET", "limit") + 0', 0),
    "falling": ('"2" .. "00000"', 'db.call("DECRBY", "n", op.amount) >= 0', '"2" .. "00000"'),
}


@case(QUOTAS, sample=lambda name: name == "stored")
def a_large_count_is_reached_or_reported(name):
    limit, check, initial = QUOTAS[name]
    run = run_script(quota(limit, check, "math.random(500)", initial), "--accept=disk-loss")
    assert run.json["ap"]["search"]["counterexample"], run.text
    run = run_script(quota(limit, check, "1", initial), "--accept=disk-loss")
    assert {"count": 200_000, "operation": "use"} in run.json["ap"]["search"]["unreached"]
    for text in run.text, run.file(".html"), str(run.json["decision"]):
        assert all(part in " ".join(text.split()) for part in ("MAY BE UNSAFE", "200000 repet"))


@case(sample=lambda: False)
def other_unreached_limits_are_reported():
    def unreached(body):
        text = f'local KEYS = 1e6 operation("a", 1, function(op) {body} end)' + HOLDS
        return run_script(text, "--accept=disk-loss").json["ap"]["search"]["unreached"]

    assert_equal(unreached('db.call("SETEX", "k", 1e9, 1)'), [{"seconds": 1e9, "operation": None}])
    assert_equal(unreached('return db.call("INCR", math.floor(op.start)) <= 1500'),
                 [{"count": 1500, "operation": "a"}])
    assert_equal(unreached('db.call("INCR", math.random(KEYS)) db.call("EXPIRE", 1, 50000)'), [])
    text = ('[[data]]\ntype = "bounded"\nkeys = 2\ninitial = 1000000\nmix.decrement = 1\n'
            'invariant.rule = "non-negative"\n')
    report = Compare("--workload=w.toml", "--levels=ap-local", "--trials=20", *SHORT,
                     files={"w.toml": text}).json
    assert "1000000 repetitions" in report["decision"]["warnings"][0]


@case
def a_failover_is_told():
    text = Compare("--workload=usernames", "--levels=ap-local",
                   "--replay=kill:n1,run:o1:u1:n1").text
    assert "at n1 and fails over to n2: ok" in text and "at n2: GET user/" in text, text


@case
def a_ranking_without_writes_is_stated():
    text = WRITE + 'query("read", 1e6, function() db.call("GET", "k/1") end)' + HOLDS
    assert "No write was measured" in run_script(text).json["decision"]["warnings"][0]
    assert answer_of(run_script(text, trials=0).json) is None
    assert not run_script(WRITE + HOLDS).json["decision"]["warnings"]


@case
def a_seed_decides_the_report():
    first, again = (run_known("queue", "cp,ap-local", "--trials=50") for _ in range(2))
    assert first.files == again.files


@case(["orders/disk-loss/a lost disk", "monotonic-writes/clock-offset/a clock offset"])
def an_accepted_risk_is_not_injected_and_is_stated(row):
    name, risk, phrase = row.split("/")
    decision = run_known(name, "ap-local", "--trials=100").json["decision"]
    assert decision["column"] is None and f"--accept={risk}" in decision["text"], decision
    report = run_known(name, "ap-local", "--trials=60", f"--accept=disk-loss,{risk}").json
    assert f"accepts the risk of {phrase}" in report["decision"]["text"]
    assert_equal(answer_of(report), "ap-local")
    assert_equal({kind for kind, count in report["ap"]["search"]["faults"].items() if not count},
                 {"disk-loss", risk})


@case
def pinned_users_do_not_move():
    report = run_known("read-your-writes", "ap-local", "--routing=pinned", "--accept=disk-loss",
                       "--trials=60").json
    assert_equal((answer_of(report), report["ap"]["search"]["user_moves"]), ("ap-local", 0))


@case(sample=lambda: False)
def every_run_is_one_that_the_workload_allows():
    report = run_script("""
        workload { client = { users = 4 } }
        operation("a", 1, function(op)
          local n, fraction = math.random(-3, op.id), math.random()
          assert(n >= -3 and n <= op.id and n % 1 == 0 and fraction >= 0 and fraction < 1)
          db.call("INCR", "n")
          local before = db.now()
          db.sleep(0.2)
          assert(math.abs(db.now() - before - 0.2) < 0.002)
        end)
        operation("disabled", 0, function() error("ran") end)
        invariant("allowed", function(ops)
          local free = { 0, 0, 0, 0 }
          for i, op in ipairs(ops) do
            if op.id ~= i or op.start < free[op.user] or op.node ~= (op.user - 1) % 3 + 1
                or op.start < (ops[i - 1] or op).start then return false end
            free[op.user] = op.finish
          end
        end)""", trials=80).json
    assert_equal(answer_of(report), "ap-local")
    (race,) = report["ap"]["search"]["races"]
    assert all(race.values()) and report["ap"]["search"]["undecided"] == 0, race


@case
def an_operation_that_never_ran_prevents_an_answer():
    decision = run_script(WRITE + HOLDS + """
        operation("refund", 1, function()
          if not db.call("GET", "absent") then return false end
          db.call("DEL", "k/1")
        end)""").json["decision"]
    assert decision["column"] is None and '"refund" never ran' in decision["text"], decision
    text = 'operation("deny", 1, function() db.call("INCR", "n") return false end)' + HOLDS
    assert '"deny" always declined' in run_script(text).json["decision"]["warnings"][0]


REFUSED = {"SETNX": 'db.call("SETNX", "k/2", 1)', "XADD": 'db.call("XADD", "k/2", "*", "f", 1)',
           "SET": 'db.multi { { "INCR", "k/3" }, { "SET", "k/2", 1, "NX" } }'}


@case(REFUSED, [1, 1e-6], sample=lambda _, weight: weight < 1)
def a_refused_command_excludes_the_level(command, weight):
    lock = f'operation("lock", {weight}, function() {REFUSED[command]} end)'
    run = run_script(WRITE + lock + HOLDS, levels="cp,ap-local")
    assert answer_of(run.json) == "cp" and 'AP local cannot run "lock"' in run.text, run.text
    assert f"{command} k/2 " in run.json["decision"]["rejected"][0]["reason"], run.text


@case
def a_refused_set_up_excludes_the_level():
    script = """db.call("EVAL", "return redis.call('SET', KEYS[1], 1)", 1, "k/2")"""
    for call in (*REFUSED.values(), script):
        run = run_script(f"setup(function() {call} end)" + WRITE + HOLDS, levels="cp,ap-local",
                         trials=10)
        assert answer_of(run.json) == "cp" and "cannot run the set-up" in run.text, run.text
        assert " k/2" in run.json["decision"]["rejected"][0]["reason"], run.text


@case
def an_error_of_an_invariant_counts_only_if_the_level_causes_it():
    text = WRITE + """query("read", 1, function() db.call("GET", "k/1") end)
        invariant("positive", function() return db.call("GET", "k/1") + 0 > 0 end)"""
    report = run_script(text, "--accept=disk-loss").json
    assert answer_of(report) == "ap-local" and report["ap"]["search"]["undecided"] > 0
    found = run_script(text, trials=150).json["ap"]["search"]["counterexample"]
    assert found["result"] == "invariant_error" and "wipe" in found["replay"], found


@case
def a_mix_is_searched_too():
    text = ('accept = ["disk-loss"]\n[[data]]\ntype = "counter"\nkeys = 1000000\n'
            'mix = { read = 999, increment = 1 }\ninvariant.rule = "no-lost-update"\n')
    report = Compare("--workload=w.toml", "--levels=ap-local", "--trials=40", *SHORT,
                     files={"w.toml": text}).json
    assert_equal(report["ap_lww"]["search"]["counterexample"]["operations"], 2)
    assert_equal(report["decision"]["commands"][1:], ["capstan keyspace create data/ --mode=ap"])


@case
def related_prefixes_share_a_keyspace():
    text = HOLDS + """
        for _, key in ipairs { "post/1", "reply/1" } do
          operation("set " .. key, 1, function() db.call("SET", key, 1) end)
          query("get " .. key, 1, function() db.call("GET", key) end)
        end
        operation("count", 1e-6, function() db.call("INCR", "hits:1") end)"""
    for level, groups in (("ap-local", [["hits:"], ["post/", "reply/"]]),
                          ("cp", [["hits:"], ["post/"], ["reply/"]])):
        decision = run_script(text, levels=level, trials=10).json["decision"]
        assert_equal([one["holds"] for one in decision["keyspaces"]], groups)
        assert ("post/ and reply/ must share" in decision["text"]) == (level != "cp")
        assert decision["commands"][1].startswith("capstan keyspace create hits: --mode=")


@case
def eval_runs_as_on_a_server():
    text = HOLDS + """operation("a", 1, function(op)
        local add = "return { redis.call('INCRBY', KEYS[1], ARGV[1]), 'x' }"
        assert(db.call("EVAL", add, 1, op.id, 5)[1] == 5)
        assert(db.call("EVAL_RO", "return redis.call('GET', KEYS[1])", 1, op.id) == "5")
        assert(db.pcall("EVAL", "return redis.call('GET', 'undeclared')", 1, op.id).err)
        end)"""
    report = run_script(text, levels="cp,ap-local", trials=10).json
    assert answer_of(report) == "cp" and "scripts cannot write" in report["ap"]["unsupported"]


@case
def every_level_gets_the_same_users():
    text = 'operation("a", 1, function(op) db.call("INCR", op.user .. "/" .. math.random(1e9)) end)'
    run = run_script(text, "--cut=n1", "--history", "--users=6", levels="all", trials=0)
    first, *others = ({(op["user"], op["key"], op["start_us"] - op.get("queued_us", 0))
                       for op in run.operations(column)} for column in run.json["columns"])
    assert len(others) == 8 and all(other == first for other in others)
    assert_equal(collections.Counter(user for user, _, _ in first), dict.fromkeys(range(1, 7), 10))
    assert any("queued_us" in op for op in run.operations("cp"))


@case
def the_order_of_regions_does_not_matter():
    rtt = {"ohio virginia": 12, "sydney virginia": 200, "ohio sydney": 190}

    def run(regions, *flags):
        matrix = [[f"{rtt.get(' '.join(sorted((a, b))), 0)}ms" for b in regions] for a in regions]
        text = (f"network = {{ regions = {list(regions)}, rtt = {matrix} }}\n"
                f"fault = {{ kind = 'kill', nodes = 'n{regions.index('virginia') + 1}', "
                "at = '1s', for = '1s' }\nduration = '2s'\ndata = { keys = 10, mix.update = 1 }")
        return Compare("--workload=w.toml", "--net=virtual", "--rate=20", "--trials=0", *flags,
                       files={"w.toml": text})

    for regions in itertools.permutations(("virginia", "ohio", "sydney")):
        report = run(regions).json
        assert_equal(report["plan"]["leader_region"], "ohio")
        assert 24_000 < report["cp"]["healthy"]["latency"]["writes"]["p50_us"] < 27_000
        assert 12_000 < report["ap_lww"]["faulted"]["latency"]["writes"]["max_us"] < 30_000
    far = run(regions, "--leader=sydney")
    assert "CP leader n1 in sydney" in far.text
    assert far.json["cp"]["healthy"]["latency"]["writes"]["p50_us"] > 190_000


@case
def mistakes_are_named():
    for flags, message in {
        "--accept=fire": "a list of partition, lag,",
        "--trials=-1": "0 to 1000000",
        "--users=2": "at least one for each of the 3 nodes",
        "--staleness=0": "whole milliseconds",
        "--leader=mars": "n1 to n3",
        "--leader=n2 --scenario=minority-leader": "on another side",
        "--sweep=rtt --trials=5": "cannot be combined",
        "--replay=run:o1": "is malformed",
        "--replay=wait:t1:t2": "is malformed",
        "--replay=run:o9:u1:n1": "does not run",
        "--replay=run:o1:u1:n1:s1:x2": "is malformed",
        "--replay=hold:n1": "is malformed",
        "--replay=resume:u999999": "unknown user",
        "--replay=cut:n4": "unknown node",
        "--replay=wipe:n1,wipe:n2": "more than a minority",
        "--replay=run:o1:u1:n2 --routing=pinned": "moves a user",
    }.items():
        text = Compare("--workload=cart", *flags.split(), code=2).text
        assert message in text, (flags, text)
    for line, message in {
        'workload { accept = "fire" }': "clock-offset or disk-loss",
        'workload { leader = "mars" }': "n1 to n3",
        "workload { client = { staleness = 5 } }": "a duration with a unit",
        "setup(function() db.sleep(1) end)": "only an operation",
        'query("q", 1, function() db.sleep(-1) end)': "0 or more",
        'query("q", 1, function() while true do db.sleep(9) end end)': "at most 60 seconds",
        'operation("q", 1, function() db.call("EVAL", "return 1", 0) end)': "name their keys",
    }.items():
        text = run_script(WRITE + "\n" + line, code=2).text
        assert "w.lua:2: " in text and message in text, (line, text)


main()
