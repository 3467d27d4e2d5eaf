"""`capstan copy-redis` between Redis 7.0 and Capstan, in both directions."""

import contextlib
import random
import socket
import tempfile
import threading
import time
from pathlib import Path
from urllib.parse import quote

from authority import Authority
from cluster import (HOST, MODES, NEWEST_VERSION, PLACEMENTS, ROOT_LOGIN, Cluster,
                     assert_equal, case, cluster_case, free_port, main, node_case, options,
                     wait_until)
from copy_model import (FUTURE_MS, Proxy, assert_holds, call, contents, copy, data, kinds, problems,
                        run, server, value)
from resp_wire import redis_server

UNFINISHED_MS = 99_999_999_123_456


def assert_same_problems(first, second):
    assert_equal([(key[:20], len(key), x) for key, x in first.items() ^ second.items()], [])


def changes(port):
    return call(port, "INFO").split(b"rdb_changes_since_last_save:")[1].split()[0]


def round_trip(port, commands):
    with redis_server() as source, redis_server() as back:
        run(source, commands)
        expected, before = contents(source), changes(source)
        for sides in (source, port), (port, back):
            assert f"{len(expected)} to copy." in copy(*sides, "--dry-run").stderr
            assert_holds(sides[1], {})
            assert f"{len(expected)} copied and verified." in copy(*sides).stderr
            assert_holds(sides[1], expected)
        assert f"{len(expected)} equal." in copy(source, port, "--verify-only").stderr
        assert f"{len(expected)} equal." in copy(port, source, "--replace").stderr
        assert_equal(changes(source), before)


@node_case(PLACEMENTS, range(6), sample=lambda _placement, seed: seed == 0)
def random_data(node, placement, seed):
    rng = random.Random(f"{placement}{seed}")
    round_trip(node.port, [*data(rng, 40, placement.mode, placement.prefix.encode()),
                           *data(rng, 40, placement.cluster_mode)])


@node_case(range(4), on="cp", sample=lambda seed: seed == 0)
def random_streams(node, seed):
    rng = random.Random(seed)
    round_trip(node.port, [command for key in range(60)
                           for command in value(rng, key, "stream", rng.choice([1, 3, 8, 20]))])


@node_case(MODES, [3_000, 120_000], sample=lambda _mode, size: size < 100_000)
def large_collections(node, mode, size):
    rng = random.Random(size)
    round_trip(node.port, [command for kind in kinds(mode)[1:] for command in
                           value(rng, kind, kind, size // 4 if kind == "stream" else size)])


@node_case(MODES, ["values", "members"])
def large_elements(node, mode, part):
    commands = []
    for number in range(3):
        large = random.Random(number).randbytes(1 << 20)
        if part == "members":
            commands += [("SADD", "s", large), ("ZADD", "z", 1, large), ("HSET", "h", large, 1)]
        else:
            commands += [("SET", number, large), ("RPUSH", "l", large),
                         ("HSET", "h", number, large)]
            commands += [("XADD", "x", "*", "job", large)] * (mode == "cp")
    round_trip(node.port, commands)


@node_case(MODES, flags=["--max-reply-bytes=16MiB"])
def pages_shrink_to_the_reply_limit(node, _mode):
    items = [b"small"] * 80 + [bytes([number]) * 1_000_000 for number in range(20)]
    run(node.port, [("RPUSH", "list", item) for item in items])
    with redis_server() as target:
        copy(node.port, target)
        assert_equal(call(target, "LRANGE", "list", 0, -1), items)


@case(["redis", *MODES])
def databases(system):
    with redis_server("--databases", 100) as source, server(system) as port, redis_server() as back:
        for database in 0, 1, 15:
            run(source, data(random.Random(database), 20, system), database)
        call(source, "SET", "beyond", 1, database=99)
        for flags in ["--dry-run"], []:
            assert_equal(problems(source, port, *flags), {"beyond": "unsupported"})
        copy(port, back)
        for database in range(16):
            assert_holds(back, contents(source, database), database)
        copy(f"{HOST}:{port}/1", f"{HOST}:{port}/2", "--match=*/1?")
        assert_holds(port, {key: x for key, x in contents(source, 1).items()
                            if key[-3:-1] == b"/1"}, 2)


@node_case(on="cp")
def databases_have_keyspaces(node):
    node.cli("keyspace", "create", "__capstan_db/1/", "--mode=ap")
    with redis_server() as source:
        for database in range(3):
            call(source, "XADD", database, "*", "a", "b", database=database)
        assert_equal(problems(source, node.port, "--dry-run"), {"1": "unsupported"})


@case(["redis-cp", "redis-ap", "cp-redis", "ap-redis"], ["source", "target"])
def interruption(direction, side):
    """With --all, the connection ends before each command in turn."""
    systems, rng = direction.split("-"), random.Random(direction + side)
    with server(systems[0]) as source, server(systems[1]) as target:
        for kind in kinds("ap" if "ap" in systems else "cp"):
            run(source, [*value(rng, kind, kind, 4), ("PEXPIREAT", kind, FUTURE_MS)])
        run(source, [*value(rng, "long", "list", 200), *value(rng, "wide", "zset", 200)])
        expected = contents(source)

        def copy_until(end, code):
            call(target, "DEL", *expected)
            ports = {"source": source, "target": target}
            with Proxy(ports[side], lambda n, command: None if n == end else command) as proxy:
                done = copy(**ports | {side: proxy.port}, code=code)
            assert_equal(done.stdout, "")
            return proxy.commands

        ends, unfinished = range(copy_until(None, 0)), 0
        for end in ends if options.all else rng.sample(ends, 6):
            copy_until(end, 7)
            for key, state in contents(target).items():
                assert state == expected[key] or state[1] == UNFINISHED_MS, (end, key)
                unfinished += state != expected[key]
            copy(source, target)
            assert_holds(target, expected)
        if options.all:  # the command deletes a partial key if it can still reach the target
            assert_equal(unfinished > 0, side == "target")


@cluster_case(MODES)
def crash_of_the_target(cluster, mode):
    node = cluster.nodes[0]

    def crash(_number, command):
        if b"\r\n2500\r\n" not in command or b"RPUSH" not in command:
            return command
        return node.kill()

    with redis_server() as source:
        run(source, [*data(random.Random(1), 20, mode), ("RPUSH", "list", *range(5000))])
        with Proxy(node.port, crash) as proxy:
            assert "Repeat the command" in copy(source, proxy.port, code=7).stderr
        cluster.start()
        assert_equal(problems(source, node.port, "--verify-only")["list"], "missing")
        copy(source, node.port)
        cluster.wait_converged()
        assert_holds(cluster.nodes[1].port, contents(source))
        assert "same database" in copy(node.port, cluster.nodes[1].port, code=2).stderr


@case(["redis", *MODES], [4, 200])
def overwrites_only_on_request(system, size):
    stream = [("XADD", "KEY", 1, "a", "b"), ("XGROUP", "CREATE", "KEY", "g", 0),
              ("XREADGROUP", "GROUP", "g", "c", "STREAMS", "KEY", ">")]
    common = ["SET KEY other", "PFADD KEY x", f"PEXPIREAT KEY {FUTURE_MS}"]
    edits = [([("SET", "KEY", "v")], ["APPEND KEY x"]),
             ([("RPUSH", "KEY", *range(size))], ["RPOP KEY", "RPOPLPUSH KEY KEY"]),
             ([("SADD", "KEY", *range(size))], ["SREM KEY 1", "SADD KEY x"]),
             ([("HSET", "KEY", *range(2 * size))], ["HSET KEY 0 3 2 1", "HSET KEY x y"]),
             ([("ZADD", "KEY", *range(2 * size))], ["ZADD KEY 1e-300 1", "ZADD KEY 2 1 0 3"])]
    if system != "ap":
        edits.append((stream, ["XACK KEY g 1", "XCLAIM KEY g c 0 1", "XSETID KEY 2", "XDEL KEY 1",
                               "XGROUP CREATECONSUMER KEY g d", "XGROUP SETID KEY g 0"]))
    with redis_server() as source, server(system) as target:
        keys = []
        for commands, own in edits:
            for edit in own + common:
                keys.append(key := f"{commands[0][0]}, {edit}")
                *create, change = ([key if x == "KEY" else x for x in command]
                                   for command in [*commands, edit.split()])
                run(source, create)
                run(target, [change] if change[0] == "PFADD" else [*create, change])
        call(target, "SET", "own", "kept")
        for flags in [], ["--dry-run"], ["--verify-only"]:
            assert_equal(problems(source, target, *flags), dict.fromkeys(keys, "different"))
            copy(source, target, "--dry-run", "--replace")
        copy(source, target, "--replace")
        assert_holds(target, contents(source) | {b"own": (b"string", -1, b"kept")})


@case([1, 200])
def verification_finds_damaged_writes(size):
    def damage(_number, command):
        return command.replace(b"good", b"evil").replace(b"%d" % FUTURE_MS, b"%d" % (FUTURE_MS + 1))

    more = range(2 * size)
    commands = [("SET", "s", "good"), ("RPUSH", "l", *more, "good"), ("SADD", "m", *more, "good"),
                ("HSET", "h", *more, "f", "good"), ("ZADD", "z", *more, 1, "good"),
                ("XADD", "x", 1, "f", "good"), ("SET", "t", 1, "PXAT", FUTURE_MS)]
    with redis_server() as source, redis_server() as target, Proxy(target, damage) as proxy:
        run(source, [*commands, ("SET", "intact", 1)])
        assert_equal(problems(source, proxy.port), {x[1]: "failed" for x in commands})
        assert_equal(call(target, "KEYS", "*"), [b"intact"])


@node_case(MODES, ["default", "1536KiB", "4MiB"], start=False)
def dry_run_lists_what_the_copy_omits(node, mode, limit):
    if limit != "default":
        node.flags.append(f"--max-request-bytes={limit}")
    node.cluster.bootstrap()
    node.cli("keyspace", "create", "ap/", "--mode=ap")
    node.cli("keyspace", "create", "n/", "--mode=ap", "--merge=counter")
    node.cli("keyspace", "create", "h/", "--mode=ap", "--types=hash")
    large, huge = "x" * (2 << 20), "x" * (9 << 20)
    held = [("SET", "plain", "HYLL is only a word here"), ("SET", "n/1", -5, "PXAT", FUTURE_MS),
            ("SET", "n/0", 0), ("HSET", "h/1", 1, 2), ("SETBIT", "bits", 99, 1),
            ("GEOADD", "geo", 13.4, 52.5, "Berlin")]
    omitted = [("SET", "", 1), ("SET", "k" * 70_000, 1), ("SET", b"\xff\xffa", 1),
               ("PFADD", "sparse", 1), ("PFADD", "dense", *range(5000)), ("SET", "huge", huge),
               ("RPUSH", "list", *range(200), huge),
               ("XADD", "ap/stream", 1, 2, 3), ("SET", "n/text", "01"), ("SADD", "h/set", 1),
               ("SET", "far", 1, "PXAT", 2**53 - 1)]
    (omitted if limit == "1536KiB" else held).extend([("SET", "large", large),
                                                      ("SET", "ap/large", large)])
    (omitted if limit == "1536KiB" or mode == "ap" else held).append(
        ("XADD", "wide", 1, *["x" * 500_000] * 4))
    with redis_server() as source:
        run(source, held)
        expected = contents(source) | {b"list": (b"string", -1, b"kept")}
        run(source, omitted)
        node.redis("SET", "list", "kept")
        listed = {x[1] if isinstance(x[1], str) else r"\xff\xffa": "unsupported" for x in omitted}
        for flags in ["--dry-run"], []:
            assert_same_problems(problems(source, node.port, "--replace", *flags), listed)
        assert_holds(node.port, expected)


@case(MODES, [3, NEWEST_VERSION], sample=lambda mode, version: (mode == "ap") == (version == 3))
def dry_run_predicts_the_limits_of_names(mode, version):
    rng, member = random.Random(4), "m" * 70_000
    with (Cluster(mode, size=1, flags=[f"--max-cluster-version={version}"]) as cluster,
          redis_server() as source):
        for size in 30_000, 40_000, 65_536:
            call(source, "SET", "ttl".ljust(size), 1, "PXAT", FUTURE_MS)
            for kind in kinds(mode):
                run(source, value(rng, kind.ljust(size), kind, 2))
        run(source, [("SADD", "s", member), ("ZADD", "z", 1, member), ("HSET", "h", member, 1)])
        port = cluster.nodes[0].port
        predicted, omitted = problems(source, port, "--dry-run"), problems(source, port)
        assert_same_problems(predicted, omitted)
        assert_holds(port, {key: x for key, x in contents(source).items()
                            if key.decode() not in omitted})


@node_case(MODES)
def types_that_only_one_side_has(node, _mode):
    own = [("PFADD", "hll", 1), ("MV.SET", "mv", 1), ("FLAG.ENABLE", "flag"), ("MAX.SET", "max", 1),
           ("RW.ADD", "rw", 1), ("BOUNDED.ADD", "bounded", 1)]
    run(node.port, [*own, ("JSON.SET", "json", "$", '{"b":[1,null],"a":{"c":1.5}}')])
    listed = {x[1]: "unsupported" for x in own}
    with redis_server() as redis, server("cp") as capstan, redis_server() as other:
        for flags in ["--dry-run"], []:
            assert_equal(problems(node.port, redis, *flags), listed | {"json": "unsupported"})
            assert_equal(problems(node.port, capstan, *flags), listed)
        assert_equal(call(capstan, "JSON.GET", "json"), b'{"a":{"c":1.5},"b":[1,null]}')
        call(redis, "PFADD", "hll", 1, 2, 3)
        copy(redis, other)
        assert_equal(call(other, "PFCOUNT", "hll"), 3)


@node_case(MODES)
def keys_expire_during_the_copy(node, mode):
    rng = random.Random(2)
    with redis_server() as source:
        run(source, data(rng, 150, mode))
        run(source, [("PEXPIRE", key, rng.randrange(1, 400)) for key in call(source, "KEYS", "*")])
        copy(source, node.port)
        wait_until(lambda: not call(node.port, "KEYS", "*"), "all keys to expire")


@node_case(on="cp")
def source_without_pexpiretime(node):
    with redis_server("--rename-command", "PEXPIRETIME", "") as source:
        run(source, [("SET", "a", 1, "PXAT", FUTURE_MS), ("XADD", "x", 1, 2, 3)])
        copy(source, node.port)
        assert abs(node.redis("PEXPIRETIME", "a") - FUTURE_MS) < 2000
        assert "2 equal" in copy(source, node.port).stderr


@node_case(MODES, auth=True)
def tls_and_passwords(node, mode):
    node.cli("keyspace", "create", "h/", "--mode=ap", "--types=hash")
    authority = Authority(node.cluster.directory)
    pem, port, secret = authority.issue("all", "/CN=all"), free_port(), "p@ss:w/rd%41"
    node.stop()
    node.flags += [f"--cert-file={pem}", f"--key-file={pem}"]
    node.start(wait=False)
    wait_until(lambda: authority.curl(node, "/readyz").endswith(" 200"))
    capstan = f"rediss://{':'.join(ROOT_LOGIN)}@{node.address}"
    reader = f"rediss://reader:{quote(secret, safe='')}@{HOST}:{port}"
    trust = [f"--{side}-cacert={authority.file}" for side in ("source", "target")]
    flags = [*trust, f"--source-cert={pem}", f"--source-key={pem}"]
    with redis_server("--tls-port", port, "--tls-cert-file", pem, "--tls-key-file", pem,
                      "--tls-ca-cert-file", authority.file) as plain:
        run(plain, [*data(random.Random(3), 30, mode),
                    ("ACL", "SETUSER", "reader", "on", ">" + secret, "%R~*", "+@read", "+select"),
                    ("ACL", "SETUSER", "writer", "on", ">" + secret, "~*", "+@all")])
        expected = contents(plain)
        for arguments, code, cause in [
                ([reader, capstan], 7, "certificate"), ([reader, capstan, *trust], 7, "source"),
                ([reader, capstan, *flags, "--source-password=no"], 8, "WRONGPASS"),
                ([reader, capstan, *flags, "--target-password=no"], 8, "WRONGPASS"),
                ([reader, f"rediss://{node.address}", *flags], 8, "NOAUTH"),
                ([reader, f"rediss://{node.address}", *flags], 8, "--target-user"),
                ([plain, node.port], 7, "rediss://"), ([plain, node.port], 7, "target")]:
            error = copy(*arguments, code=code).stderr
            assert cause in error and ROOT_LOGIN[1] not in error, error
        copy(reader, capstan, *flags)
        call(plain, "SET", "h/text", 1)
        assert_equal(problems(reader, capstan, *flags, "--dry-run"), {"h/text": "unsupported"})
        call(plain, "FLUSHALL")
        copy(capstan, f"rediss://{HOST}:{port}", *trust, f"--target-cert={pem}",
             f"--target-key={pem}", "--target-user=writer", env={"CAPSTAN_TARGET_PASSWORD": secret})
        assert_holds(plain, expected)


@case
def refusals_of_a_server():
    with (tempfile.TemporaryDirectory() as directory, redis_server() as target,
          redis_server("--unixsocket", path := Path(directory, "socket")) as source):
        call(source, "SET", "a", 1)
        assert "same database" in copy(f"unix://{path}", source, "--replace", code=2).stderr
        for command in "multi", "discard", "exec":
            call(target, "ACL", "SETUSER", "u", "on", ">p", "~*", "+@all", f"-{command}")
            copy(source, f"u:p@{HOST}:{target}", "--dry-run", code=8)
        for command in "get", "pexpiretime":
            call(source, "ACL", "SETUSER", "u", "on", ">p", "~*", "+@all", f"-{command}")
            assert_equal(problems(f"u:p@{HOST}:{source}", target), {"a": "failed"})
        call(target, "CONFIG", "SET", "maxmemory", 1)
        assert "OOM" in copy(source, target, code=7).stderr
        assert_holds(target, {})
        call(target, "CONFIG", "SET", "maxmemory", 0)
        call(source, "CONFIG", "SET", "requirepass", "p")
        assert_equal(copy(f"unix://:p@{path}", target, "-q").stderr, "")
        assert_equal(call(target, "GET", "a"), b"1")


@case
def bad_arguments_and_replies():
    with redis_server() as port:
        at = f"{HOST}:{port}"
        for url in ("", f"http://{at}", f"u:secret@{at}/x", f"{at}/-1", f"{at}?db=1",
                    f"{HOST}:70000"):
            error = copy(url, at, code=2).stderr
            assert "not a valid URL" in error and "secret" not in error, error
        assert "must name one" in copy(at, f"{at}/1", code=2).stderr
        assert "rediss://" in copy(at, at, "--source-cacert=x", code=2).stderr
        for reply, code in (b"", 7), (b"HTTP/1.1 400\r\n", 7), (b"*1\r\n:1\r\n" * 9, 1):
            with socket.create_server((HOST, 0)) as listener, contextlib.ExitStack() as stack:
                threading.Thread(
                    target=lambda: stack.enter_context(listener.accept()[0]).sendall(reply)).start()
                copy(f"{HOST}:{listener.getsockname()[1]}/0", at,
                     *[] if reply else ["--timeout=100ms"], code=code)


@case
def progress():
    def delay(_number, command):
        time.sleep(2.5 if b"MSET" in command else 0)
        return command

    with redis_server() as source, redis_server() as target, Proxy(target, delay) as proxy:
        call(source, "MSET", "a", 1, "b", 2)
        assert "Database 0: 0 of about 2 keys" in copy(source, proxy.port).stderr


if __name__ == "__main__":
    main()
