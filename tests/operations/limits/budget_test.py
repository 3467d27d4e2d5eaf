"""Small requests that read, write or return a lot, sent to nodes with a 1 GiB memory cap."""

import base64
import contextlib
import http.client
import json

import old_release
from cluster import (AP_IN_CP, CALL_ERRORS, DEADLINE, DEFAULT_AP, DEFAULT_CP, HOST, NEWEST_VERSION,
                     PLACEMENTS, Cluster, Refused, assert_equal, case, eventually_equal, main,
                     options, wait_until)

CAP = ["prlimit", f"--data={1 << 30}"]
MEGABYTE = "v" * 1_000_000
DEEP_PATH = "$" + ".a" * 200_000
REPLY_LIMIT = "reply limit of 67108864 bytes"
WRITE_LIMIT = "write limit of 67108864 bytes"
READ_LIMIT = "read limit of 536870912 bytes"
DEFAULTS = [DEFAULT_CP, DEFAULT_AP]


def never(*_):
    return False


@contextlib.contextmanager
def capped(placement, programs=(), **keywords):
    with Cluster.of(placement, start=False, **keywords) as cluster:
        for node in cluster.nodes:
            node.prefix = CAP
        for node, program in zip(cluster.nodes, programs):
            node.program = program
        cluster.bootstrap()
        if not programs and "flags" not in keywords:
            wait_until(lambda: all(x.status()["cluster_version"] == NEWEST_VERSION
                                   for x in cluster.nodes))
        yield cluster
        for node in cluster.nodes:
            node.check_running()


def multi(node, commands):
    return node.pipeline([("MULTI",), *commands, ("EXEC",)])[-1]


def refused(node, text, call):
    """Retries after other errors, because a slow machine can lose its leader."""
    def attempt():
        node.check_running()
        try:
            result = call()
        except Refused as error:
            assert text in str(error), str(error)[:300]
            return True
        raise RuntimeError(f"expected {text!r}, got {result!r:.100}")
    wait_until(attempt, text)


def store(node, commands):
    wait_until(lambda: node.check_running() and node.pipeline(commands), "the writes")


def b64(text):
    return base64.b64encode(text.encode()).decode()


def prefix_range(prefix):
    return {"key": b64(prefix), "range_end": b64(prefix + "~")}


def fill(node, prefix):
    store(node, [("SET", f"{prefix}r{i}", "v" * 100_000) for i in range(120)])


def put_and_ranges(node, prefix, ranges=127):
    put = {"request_put": {"key": b64(prefix + "mark"), "value": b64("1")}}
    reads = [{"request_range": prefix_range(prefix + "r")}] * ranges
    return node.json("/v3/kv/txn", {"success": [put, *reads]})


@case(PLACEMENTS, sample=lambda placement: placement in (DEFAULT_CP, AP_IN_CP))
def oversized_writes_change_nothing(placement):
    with capped(placement) as cluster:
        node, p = cluster.nodes[1], placement.prefix
        fill(node, p)
        store(node, [("SET", p + "big", MEGABYTE), ("SADD", p + "set", *range(5000))])
        refused(node, REPLY_LIMIT, lambda: put_and_ranges(node, p))
        for text, commands in [
            ("128 levels", [("JSON.SET", p + "j", DEEP_PATH, "1")]),
            (WRITE_LIMIT, [("COPY", p + "big", f"{p}c{i}", "REPLACE") for i in range(2000)]),
            (WRITE_LIMIT, [("APPEND", p + "big", "x")] * 2000),
            (WRITE_LIMIT, [("RENAME", p + "set", p + "k" * 60_000)]),
            (WRITE_LIMIT, [("SADD", p + "k" * 30_000, *range(50_000))]),
            (REPLY_LIMIT, [("GETEX", p + "big")] * 2000),
            (READ_LIMIT, [("INCR", p + "big")] * 2000),
            ("stored value limit", [("JSON.SET", p + "j", "$", "[" + "1e14," * 500_000 + "1]")]),
            ("stored key limit", [("SET", p.ljust(65_536, "k"), "v", "EX", 100)]),
            ("stored key limit", [("RW.ADD", p + "rw", "\0" * 60_000)]),
        ]:
            refused(node, text,
                    lambda: multi(node, [("SET", p + "mark", "1", "EX", 999), *commands]))
        store(node, [("SET", p + "after", "1")])
        probes = [("EXISTS", p + "mark", p + "c0", p + "j"), ("STRLEN", p + "big"),
                  ("SCARD", p + "set"), ("GET", p + "after")]
        for restart in (False, True):
            if restart:
                cluster.crash_and_restart()
            for each in cluster.nodes:
                eventually_equal(lambda: each.pipeline(probes), [0, len(MEGABYTE), 5000, "1"])


@case(DEFAULTS)
def oversized_reads_name_the_limit(placement):
    with capped(placement, size=1) as cluster:
        node = cluster.nodes[0]
        store(node, [("SET", "big", MEGABYTE), ("HSET", "h", "f", MEGABYTE),
                     ("SADD", "s", "m" * 60_000), ("JSON.SET", "j", "$", json.dumps(MEGABYTE)),
                     ("SET", "a" * 60_000, "1")])
        for text, *command in [
            (REPLY_LIMIT, "MGET", *["big"] * 2000),
            (REPLY_LIMIT, "HMGET", "h", *["f"] * 2000),
            (REPLY_LIMIT, "SRANDMEMBER", "s", -10_000),
            (REPLY_LIMIT, "HRANDFIELD", "h", -10_000, "WITHVALUES"),
            (REPLY_LIMIT, "JSON.GET", "j", *[f"$[{i}]" for i in range(2000)]),
            (READ_LIMIT, "SINTER", *["s"] * 50_000),
            ("128 levels", "JSON.GET", "j", DEEP_PATH),
            ("matching steps", "KEYS", "*" + "a" * 30_000 + "b"),
            ("matching steps", "SCAN", 0, "MATCH", "*" + "a" * 30_000 + "b"),
        ]:
            refused(node, text, lambda: node.redis(*command))
        assert_equal(node.redis("MGET", *["big"] * 30), [MEGABYTE] * 30)
        assert_equal(node.redis("EXISTS", *["big"] * 1000), 1000)


@case(DEFAULTS)
def large_data_can_be_deleted(placement):
    with capped(placement, size=1) as cluster:
        node, key = cluster.nodes[0], "k" * 30_000
        for start in range(0, 2400, 300):
            store(node, [("SADD", key, *range(start, start + 300))])
        wait_until(lambda: node.check_running() and node.redis("DEL", key) == 0)
        for i in range(80):
            store(node, [("SETRANGE", f"r{i}", 1_000_000, "x")])
        delete = prefix_range("r")
        refused(node, REPLY_LIMIT,
                lambda: node.json("/v3/kv/deleterange", delete | {"prev_kv": True}))
        revision = wait_until(lambda: node.json("/v3/kv/deleterange", delete))["header"]["revision"]
        assert_equal(node.redis("DBSIZE"), 0)
        if placement.mode == "cp":
            watch = http.client.HTTPConnection(HOST, node.port, timeout=DEADLINE)
            request = delete | {"prev_kv": True, "start_revision": revision}
            watch.request("POST", "/v3/watch", json.dumps({"create_request": request}))
            messages = watch.getresponse()
            assert b'"created"' in messages.readline()
            assert b"exceed the limit of 67108864 bytes" in messages.readline(1000)


@case
def range_across_keyspaces_has_one_limit():
    with capped(AP_IN_CP, size=1) as cluster:
        node = cluster.nodes[0]
        store(node, [("SETRANGE", f"{p}{i}", 1_000_000, "x")
                     for p in ("a/", "ab") for i in range(35)])
        refused(node, REPLY_LIMIT, lambda: node.json("/v3/kv/range", prefix_range("a")))
        assert_equal(node.json("/v3/kv/range", prefix_range("a") | {"limit": 1})["count"], "70")


@case(DEFAULTS, sample=never)
def many_writes_just_under_the_limit(placement):
    with capped(placement, size=1) as cluster:
        node = cluster.nodes[0]
        for i in range(60):
            store(node, [("HSET", "h", i, MEGABYTE)])
        node.pipeline([("COPY", "h", f"c{i}", "REPLACE") for i in range(25)], check=False)
        cluster.crash_and_restart()
        store(node, [("SET", "after", "1")])
        assert_equal(node.redis("HLEN", "c0"), 60)


@case(DEFAULTS, sample=never)
def large_ordinary_requests_work(placement):
    with capped(placement, size=1) as cluster:
        node = cluster.nodes[0]
        for start in range(0, 1_000_000, 10_000):
            pairs = [x for i in range(start, start + 10_000) for x in (f"field:{i}", "v" * 16)]
            store(node, [("HSET", "h", *pairs)] + [("MSET", *pairs)] * (start < 850_000))
        assert_equal(len(wait_until(lambda: node.redis("HGETALL", "h"))), 2_000_000)
        wait_until(lambda: node.check_running()
                   and node.json("/v3/kv/deleterange", prefix_range("field:")))
        cluster.checkpoint()
        eventually_equal(lambda: node.redis("DBSIZE"), 1)


@case(["held", "from_release"], sample=lambda old: old == "held")
def version_1_refuses_before_the_log(old):
    keywords = ({"flags": ["--max-cluster-version=1"]} if old == "held"
                else {"programs": [old_release.program()]})
    with capped(DEFAULT_CP, **keywords) as cluster:
        n1, n2, _ = cluster.nodes
        fill(n2, "")
        refused(n2, REPLY_LIMIT, lambda: put_and_ranges(n2, ""))
        refused(n2, "128 levels", lambda: n2.redis("JSON.SET", "j", DEEP_PATH, "1"))
        eventually_equal(lambda: n1.redis("GET", "mark"), None)
        if old == "from_release":
            wait_until(lambda: put_and_ranges(n1, "", ranges=6))
            eventually_equal(lambda: n2.redis("GET", "mark"), "1")


@case(["ranges", "path"], sample=never)
def log_from_release_that_crashed_it(poison):
    with capped(DEFAULT_CP, [old_release.program()], size=1) as cluster:
        node = cluster.nodes[0]
        fill(node, "")
        multi(node, [("SET", "acknowledged", "1"), *[("STRLEN", "r0")] * 800])
        with contextlib.suppress(*CALL_ERRORS):
            if poison == "ranges":
                put_and_ranges(node, "")
            multi(node, [("SET", "mark", "1"), ("JSON.DEL", "j", DEEP_PATH),
                         ("JSON.SET", "j", DEEP_PATH, "1")])
        assert node.wait_exit() != 0
        with Cluster("cp", size=1, start=False) as restored:
            restored.run(*CAP[1:], options.program, "restore-backup",
                         f"--from-data-dir={node.data}",
                         *restored.nodes[0].serve_flags(), program=CAP[0])
            restored.start()
            assert_equal(restored.nodes[0].redis("MGET", "acknowledged", "mark"), ["1", "1"])
        node.program = options.program
        cluster.start()
        assert_equal(node.redis("MGET", "acknowledged", "mark"), ["1", "1"])


main()
