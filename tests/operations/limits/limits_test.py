"""Exceeds each limit of docs/limits.md between two writes of a script and of a transaction."""

import json
import re

from cluster import DEFAULT_AP, DEFAULT_CP, PLACEMENTS, assert_equal, case, cluster_case, main
from lua_support import allow_writes
from old_release import ROOT
from resp_wire import Connection

KIB, MIB = 1 << 10, 1 << 20
BUDGETS = ["--max-read-bytes=128MiB", "--max-write-bytes=16MiB", "--max-reply-bytes=16MiB"]
NOT_IN_A_REQUEST = {  # no command of a script or MULTI reaches these
    "etcd transaction", "HTTP request", "JSON body", "Request ID, user or role name; password",
    "gzip request", "TOML file", "etcd's YAML file", "Connections", "etcd request",
    "Their requests and unsent replies", "Requests in progress per connection", "Watches",
    "Requests in progress per node", "Subscriptions per connection", "Blocking pop",
    "Distinct waiting password checks; relayed requests", "New connection"}
# These commands fit a script's limits, or Lua cannot pass that many arguments.
ONLY_IN_MULTI = {"Redis command", "`MULTI`, `MGET`, `MSET`", "Published messages of a `MULTI`",
                 "Redis command or `MULTI` in total"}


def excesses(p):
    """For each limit: a part of its error, and either commands or Lua code that exceed it."""
    def long(size):
        return p.ljust(size, "x")

    def document(value):
        return [("JSON.SET", p + "j", "$", json.dumps(value))]

    crowded = long(64 * KIB - 50)
    inserts = [("LINSERT", crowded, ("BEFORE", "AFTER")[i % 2], i, i + 1) for i in range(20)]
    costly = "local s = ('x'):rep(1e5) for i = 1, 500 do tonumber(s) end "
    return {
        "--max-read-bytes": [("read limit", [("INCR", p + "large")] * 130)],
        "--max-write-bytes": [("write limit", [("SADD", long(30_000), *range(600))])],
        "--max-reply-bytes": [("reply limit", [("MGET", *[p + "large"] * 20)])],
        "Redis command or `MULTI` in total": [
            ("10485760", [("SET", p + "v", long(MIB))] * 10),
            ("10485760", [("DEL", *[long(KIB)] * 21_000)])],
        "Redis value or argument": [
            ("8388608", [command]) for command in [
                ("SET", p + "v", long(8 * MIB + 1)), ("RPUSH", p + "v", long(8 * MIB + 1)),
                ("APPEND", p + "large", long(7 * MIB + 1)), ("SETRANGE", p + "v", 8 * MIB, "x"),
                ("SETBIT", p + "v", 64 * MIB, 1)]],
        "Key": [("65536", [command]) for command in [
            ("GET", long(65 * KIB)), ("SET", long(64 * KIB), 1, "EX", 99),
            ("SADD", long(40 * KIB), 1), ("RENAME", p + "set", long(64 * KIB)),
            ("SUNIONSTORE", long(64 * KIB), p + "set"), ("SMOVE", p + "set", long(64 * KIB), "m"),
            ("ZUNIONSTORE", long(64 * KIB), 1, p + "set")]],
        "Hash field, member": [("1572864", [("ZADD", p + "z", 1, long(2 * MIB))]),
                               ("65536", [("RW.ADD", p + "rw", long(70 * KIB))])],
        "Register": [("100 siblings", [("MV.SET", p + "siblings", "x")]),
                     ("2^53", [("BOUNDED.ADD", p + "b", 2**52)] * 3)],
        "TTL or expiry time": [("2^51", [command]) for command in [
            ("SET", p + "v", 1, "EX", 10**13), ("SET", p + "v", 1, "PXAT", 2**63 - 1),
            ("PSETEX", p + "v", 2**53 - 1, 1), ("GETEX", p + "large", "EXAT", 10**13),
            ("PEXPIRE", p + "large", 2**53 - 1), ("EXPIREAT", p + "large", -10**13)]],
        "Random elements with repetition": [("10000", [(name, p + key, -10_001)]) for name, key in [
            ("SRANDMEMBER", "set"), ("HRANDFIELD", "fields"), ("ZRANDMEMBER", "scores")]],
        "Redis command": [("1000000", [("SADD", p + "s", *[b""] * 1_000_000)])],
        "Published messages of a `MULTI`": [("1572864", [("PUBLISH", "c", long(MIB))] * 2)],
        "`MULTI`, `MGET`, `MSET`": [("250000", [("MGET", *[p + "k"] * 250_001)]),
                                    ("250000", [("GET", p + "k")] * 250_001)],
        "List position": [("position", [("RPUSH", long(64 * KIB), 1)]),
                          ("position", [("RPUSH", crowded, "first", 0), *inserts])],
        "JSON document write": [
            ("128 levels", [("JSON.SET", p + "j", "$", "[" * 129 + "]" * 129)]),
            ("128 levels", [("JSON.GET", p + "j", "$" + ".a" * 300)]),
            ("too large", document({"x" * 60_000: dict.fromkeys(range(200), 1)}))],
        "`JSON.GET` formatting": [
            ("16 MiB", [*document([1] * 999), ("JSON.GET", p + "j", "INDENT", long(20_000))])],
        "Glob pattern": [("matching steps", [(*head, f"{p}*{'x' * 999}y")]) for head in [
            ("KEYS",), ("SCAN", 0, "MATCH"), ("SSCAN", p + "members", 0, "MATCH"),
            ("HSCAN", p + "fields", 0, "MATCH"), ("ZSCAN", p + "scores", 0, "MATCH")]],
        "Pub/sub channel name or pattern": [("channel", [("PUBLISH", long(1025), "m")])],
        "Source": [("1 MiB", " " * MIB), ("5000", "local a = 1" + " or 1" * 5001)],
        "Instructions": [("instructions", costly * 2),
                         ("instructions", [("EVAL", costly, 1, p + "k")] * 2)],
        "Memory": [("memory", "local s = 'x' while true do s = s .. s .. s .. s end")],
        "Call depth": [("call depth", "local function f() return 1 + f() end f()")],
        "Arguments of one command": [
            ("size limit", "local s, t = ('x'):rep(1e6), {} for i = 1, 70 do t[i] = s end "
                           "redis.pcall('rpush', KEYS[1], unpack(t))")],
        "One `cjson` call or `cmsgpack.pack`": [
            ("2 MiB", f"{name}(('x'):rep(3e6))")
            for name in ("cjson.encode", "cjson.decode", "cmsgpack.pack")],
        "Pattern": [("4096", "string.find('a', ('.'):rep(4097))")],
        "Channel names for `PUBSUB`": [("1 MiB", "redis.pcall('pubsub', 'numpat')")],
        "Published messages": [("1 MiB", "redis.pcall('publish', 'c', ('x'):rep(2^20))")],
    }


def as_lua(commands):
    def literal(word):
        return re.sub("x{99,}", lambda run: f"' .. ('x'):rep({len(run[0])}) .. '", f"'{word}'")
    return " ".join(f"redis.pcall(unpack({{{', '.join(map(literal, words))}}}))"
                    for words in commands)


def requests(p, limit, excess):
    """Each request pops a job, exceeds the limit and then writes again."""
    pop, mark = ("LPOP", p + "jobs"), ("SET", p + "after", 1)

    def transaction(*commands):
        return [("MULTI",), pop, *commands, mark, ("EXEC",)]

    if not isinstance(excess, str):
        yield transaction(*excess)
        # Lua runs out of memory while it builds a string above the limit of a value.
        if limit in ONLY_IN_MULTI or excess[0][0] == "EVAL" or len(str(excess[0][-1])) > 8 * MIB:
            return
        excess = as_lua(excess)
    source = f"{as_lua([pop])} pcall(function() {excess} end) {as_lua([mark])}"
    script = ("EVAL", source, 1, p + "k")
    yield [script]
    yield transaction(script)


@case()
def every_documented_limit_has_a_case():
    page = (ROOT / "docs/limits.md").read_text()
    rows = set(re.findall(r"(?m)^\| (.+?) \|", page)) - {"Item", "Resource"}
    flags = set(re.findall(r"--max-\w+-bytes", page.split("## Input")[0]))
    assert_equal((rows | flags) ^ (set(excesses("")) | NOT_IN_A_REQUEST), set())


@cluster_case(PLACEMENTS, size=1, flags=BUDGETS,
              sample=lambda placement: placement in (DEFAULT_CP, DEFAULT_AP))
def an_exceeded_limit_changes_nothing(cluster, placement):
    node, p = cluster.nodes[0], placement.prefix
    allow_writes(cluster, placement)
    node.pipeline([("RPUSH", p + "jobs", *range(200)), ("SET", p + "large", "x" * MIB),
                   ("SADD", p + "set", "m"), ("SADD", p + "members", p + "x" * 9000),
                   ("HSET", p + "fields", p + "x" * 9000, 1),
                   ("ZADD", p + "scores", 1, p + "x" * 9000),
                   ("SET", p + "x" * 9000, 1),
                   *[("MV.SET", p + "siblings", i) for i in range(100)]])

    def state():
        return node.pipeline([("KEYS", p + "*"), ("LLEN", p + "jobs"), ("STRLEN", p + "large")])

    subscribers = [Connection(node.port) for _ in range(2)]
    for n in range(1100):
        subscribers[n % 2].call(b"subscribe", b"%1000d" % n)
    expected, faults = state(), []
    for limit, cases in excesses(p).items():
        for error, excess in cases:
            for request in requests(p, limit, excess):
                replies = node.pipeline(request, check=False)
                errors = " ".join(str(each) for each in replies if isinstance(each, Exception))
                before, expected = expected, state()
                if error not in errors or expected != before:
                    faults.append(f"{limit}: {str(request)[:90]} -> {str(replies)[-300:]}")
    for subscriber in subscribers:
        subscriber.close()
    assert not faults, "\n".join(["", *faults])
    cluster.crash_and_restart()
    assert_equal(state(), expected)


main()
