"""`capstan check` reads a history correctly or names the line and field that it cannot read."""

import json
import random
import subprocess
import tempfile
from pathlib import Path

from cases import case, main, options
from cluster import assert_equal


def check(text, *flags):
    return subprocess.run([options.program, "check", "-", *flags], input=text, text=True,
                          capture_output=True, timeout=60)


def lines(records, separator="\n"):
    return separator.join(map(json.dumps, records))


def two_puts_and_get(read, time=int, value=str):
    """Linearizable only if `read` is 2."""
    steps = [("put", "value", 1), ("put", "value", 2), ("get", "read", read)]
    return [{"client": 1, "op": op, "key": "x", field: value(number), "outcome": "ok",
             "start_us": time(20 * i), "end_us": time(20 * i + 10)}
            for i, (op, field, number) in enumerate(steps)]


def assert_refused(text, message, *flags):
    result = check(text, *flags)
    assert result.returncode == 2 and message in result.stderr, (message, result)


@case
def types_and_layout_do_not_change_the_verdict():
    for read, code in (1, 1), (2, 0):
        plain = two_puts_and_get(read)
        times = float, str, lambda t: t / 1000, lambda t: 1.7e15 + t / 40
        for text in (*(lines(two_puts_and_get(read, time=time)) for time in times),
                     *(lines(two_puts_and_get(read, value=value)) for value in (int, float)),
                     *(lines(plain, separator) for separator in ("", "\r", "\r\n\r\n")),
                     json.dumps(plain, indent=2), "\ufeff" + lines(plain)):
            assert check(text).returncode == code, text


@case
def deep_nesting_crashes_no_reader_of_json_files():
    with tempfile.NamedTemporaryFile("w") as file:
        print('{"client":' + "[" * 10**6 + "]" * 10**6 + ',"kind":1}', file=file, flush=True)
        for command in ["check"], ["learn", "--grade"], ["replay"]:
            result = subprocess.run([options.program, *command, file.name], capture_output=True)
            assert result.returncode in (1, 2), result


def overlapping_puts(count, *reads):
    common = {"key": "x", "outcome": "ok"}
    puts = [{**common, "op": "put", "value": i // 2, "start_us": 0, "end_us": 1}
            for i in range(count)]
    return lines(puts + [{**common, "op": "get", "read": read, "start_us": 2 * i, "end_us": 2 * i}
                         for i, read in enumerate(reads, 1)])


@case
def impossible_reads_need_no_search():
    for read in "never written", None:
        result = check(overlapping_puts(60, read))
        assert result.returncode == 1 and "(line 61)" in result.stdout and not result.stderr, result


@case
def the_search_has_a_time_limit_and_shows_progress():
    result = check(overlapping_puts(60, 1, 2), "--time-limit=1200ms")
    assert result.returncode == 5 and "raise --time-limit" in result.stdout, result
    assert "searching key x" in result.stderr, result
    assert_refused(overlapping_puts(1), "a positive duration", "--time-limit=0")


@case
def a_history_without_replies_is_undecided():
    silent = [{**op, "outcome": "unknown", "level": "cp"} for op in two_puts_and_get(1)]
    for name in "linearizable", "level", "causal", "revisions", "convergence", "accounts":
        assert_equal((name, check(lines(silent), f"--for={name}").returncode), (name, 5))
    assert_refused(lines(two_puts_and_get(2)), 'requires the field "level"', "--for=level")
    assert_refused(lines([{**silent[0], "seen": "log"}]), 'line 1: "seen"')
    assert_refused(lines([silent[0], {**silent[1], "level": "ap-local"}]), 'line 2: "level"')


@case
def session_guarantees_require_the_client():
    ops = [{**op, "level": "ap-local", "seen": "n1:1=0"} for op in two_puts_and_get(2)]
    ops[1]["client"] = None
    for flag in "--for=level", "--for=causal":
        assert_refused(lines(ops), f'line 2: {flag} requires the field "client"', flag)


@case
def a_valid_history_is_checked_under_any_name():
    with tempfile.TemporaryDirectory() as directory:
        named = Path(directory, "run.operations.jsonl")
        named.write_text(lines(two_puts_and_get(1)))
        Path(directory, "run.jsonl").write_text(lines(two_puts_and_get(2)))
        result = subprocess.run([options.program, "check", named], capture_output=True, timeout=60)
        assert_equal(result.returncode, 1)


@case
def errors_name_line_and_field():
    *puts, get = two_puts_and_get(1)
    for field in "key", "read", "start_us", "end_us":
        rest = {name: value for name, value in get.items() if name != field}
        assert_refused(lines([*puts, rest], "\r"), f'line 3: the required field "{field}"')
    for field, value in [("end_us", None), ("end_us", 1), ("start_us", "noon"), ("start_us", "nan"),
                         ("start_us", 1e30), ("client", -1), ("client", 2**32), ("node", "n1"),
                         ("key", {}), ("read", [1]), ("revision", 1.5), ("expected", "1")]:
        assert_refused(lines([*puts, {**get, field: value}], "\r\n"), f'line 3: "{field}"')
    assert_refused(json.dumps(get)[:-1] + ', "read": "2"}', 'line 1: "read" appears twice')
    assert_refused(json.dumps(puts)[:-1], "the closing ] is missing")
    assert_refused("\n\n", "contains no operations")
    assert_refused(lines(puts + puts), 'line 3: "value" repeats line 1', "--for=causal")
    assert '"prev" is ignored' in check(lines([{**puts[0], "prev": "0"}])).stderr


def edn(value):
    return json.dumps(value).replace("null", "nil").replace(",", "")


def jepsen_texts(events):
    maps = [f"{{:process {p}, :type :{t}, :f :{f}, :value {edn(v)}}}" for p, t, f, v in events]
    log = [f"{p}\t:{t}\t:{f}\t{edn(v)}" for p, t, f, v in events]
    objects = [dict(zip(("process", "type", "f", "value"), event)) for event in events]
    nemesis = '{:process :nemesis :type :info :f :start :value {"n1" #{"n2" "\\"}"}}}'
    yield "jepsen-edn", "\n".join([*maps, nemesis])
    yield "jepsen-edn", "; test\n[" + " ".join("#jepsen.history.Op" + m for m in maps) + " #_ 1]"
    yield "jepsen-json", json.dumps(objects)
    yield "jepsen-log", "\n".join([":nemesis\t:info\t:start\tnil", *log])
    yield "jepsen-log", "\nINFO [12:00:01] worker 3 - jepsen.util ".join(["starting", *log])


@case
def jepsen_formats():
    # The cas that timed out may have written 2. The one that failed cannot have written 3.
    for read, verdict in (2, "yes"), (3, "no"):
        events = [(0, "invoke", "write", 1), (0, "ok", "write", 1),
                  (1, "invoke", "cas", [1, 3]), (1, "fail", "cas", [1, 3]),
                  (1, "invoke", "cas", [1, 2]), (1, "info", "cas", [1, 2]),
                  (0, "invoke", "read", None), (0, "ok", "read", read)]
        keyed = [(p, t, f, [7, v]) for p, t, f, v in events]
        keyed += [(0, "invoke", "read", [8, None]), (0, "ok", "read", [8, None])]
        for name, text in (*jepsen_texts(events), *jepsen_texts(keyed)):
            result = json.loads(check(text, "--json").stdout)
            assert_equal((result["format"], result["verdict"]), (name, verdict))


@case
def jepsen_errors():
    for second, message in [("0 :invoke :read nil", "process 0 has not completed"),
                            ("1 :ok :write 1", "process 1 has no pending"),
                            ("0 :ok :write 2", '"value" differs'), ("0 :ok :read 1", '"f" differs'),
                            ("0 :okay :write 1", '"type" must'), ("0 :ok", "expected PROCESS"),
                            ("1 :invoke :append 1", '"f" must'), ("1 :invoke :cas 1", '"value"'),
                            ("1 :invoke :write [1 2]", '"value" must come with a key')]:
        assert_refused("0 :invoke :write 1\n" + second, "line 2: " + message)
    for damaged in ("0\tok\twrite\t1", "p0\t:ok\t:write\t1", "0:ok\t:write\t1", "0,:ok,:write,1",
                    "0"):
        text = "".join(f"INFO  jepsen.util - {line}\n" for line in ("0 :invoke :write 1", damaged))
        assert_refused(text, "line 2: expected PROCESS")
    assert_refused("{:process 0 :type :invoke", "line 1: the closing } is missing")
    assert_refused("{:value " + "[" * 100_000, "nested too deeply")


def linearizable(ops, value=None):
    """The definition: tries every order of every choice of unknown operations."""
    ends = [op["end_us"] for op in ops if op["outcome"] == "ok"]
    for op in ops if ends else ():
        matches = op.get("expected", value) == value
        fits = op.get("read", value) == value and op.get("swapped", matches) == matches
        after = op.get("value") if op["op"] != "get" and matches else value
        if op["start_us"] <= min(ends) and fits:
            if linearizable([other for other in ops if other is not op], after):
                return True
    return not ends


def random_operation(rng, key):
    start, old, new = rng.randrange(12), rng.choice([None, 1, 2, 3]), rng.randint(1, 3)
    op = rng.choice([{"op": "get", "read": old}, {"op": "put", "value": new}, {"op": "delete"},
                     *2 * [{"op": "cas", "expected": old, "value": new}]])
    known = op["op"] == "get" or rng.random() < 0.5
    if known and op["op"] == "cas":
        op["swapped"] = rng.random() < 0.6
    return {**op, "key": key, "start_us": start, "end_us": start + rng.randrange(4),
            "outcome": "ok" if known else "unknown"}


@case
def compare_and_set_agrees_with_exhaustive_search():
    rng, valid, invalid = random.Random(1), [], []
    for key in range(4000):
        ops = [random_operation(rng, key) for _ in range(8)]
        (valid if linearizable(ops) else invalid).append(ops)
    assert min(len(valid), len(invalid)) > 1000
    result = check(lines(op for ops in valid for op in ops))
    assert result.returncode == 0, result
    for ops in invalid[:100]:
        assert check(lines(ops)).returncode == 1, ops


@case
def counterexample_keeps_the_write_that_explains_a_read():
    steps = [("put", 1), ("put", 2), ("get", 1), ("put", 3), ("put", 4), ("put", 3), ("get", 3)]
    ops = [{"op": op, "value" if op == "put" else "read": value, "start_us": 2 * i,
            "end_us": 2 * i + 1, "outcome": "ok"} for i, (op, value) in enumerate(steps)]
    shown = json.loads(check(lines(ops), "--json").stdout)["counterexample"]
    assert_equal([op["line"] for op in shown], [1, 2, 3])


main()
