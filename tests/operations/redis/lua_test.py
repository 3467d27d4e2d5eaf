"""Lua scripts: replies as in Redis 7.0, isolation, limits, determinism, keyspaces and users."""

import hashlib
import json
import random
import re
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from cluster import (AP_IN_CP, CP_IN_AP, DEFAULT_AP, DEFAULT_CP, NEWEST_VERSION, PLACEMENTS,
                     Cluster, assert_equal, case, cluster_case, eventually_equal, main, node_case,
                     wait_until)
from lua_samples import C_LIBRARY, COMMON, CORRECTED, EXCESSIVE, VARIABLE
from lua_support import allow_writes, assert_error, comparing, evaluate
from redis_generator import KEYS, Generator
from resp_wire import Connection, redis_server

SET = "return redis.call('set', ARGV[1], 'v')"
GET = "return redis.call('get', ARGV[1])"


@cluster_case([DEFAULT_CP, DEFAULT_AP], size=1)
def replies_equal_those_of_redis(cluster, placement):
    allow_writes(cluster, placement)
    digest = hashlib.sha1(SET.encode()).hexdigest()
    with comparing(cluster.nodes[0]) as send:
        for protocol in (2, 3):
            send("HELLO", protocol)
            for script in COMMON + CORRECTED:
                send("EVAL", script, 2, "k", "h", 7, "text")
            for words in [
                    ("EVALSHA", digest, 0, "k"), ("SCRIPT", "LOAD", SET), ("SCRIPT", "LOAD", "("),
                    ("SCRIPT", "EXISTS", digest, "0"), ("EVALSHA_RO", digest, 0, "k"), ("MULTI",),
                    ("EVALSHA", digest.upper(), 0, "k"), ("EVAL_RO", GET, 1, "", "k"),
                    ("EVAL", GET, 1), ("EXEC",), ("EVAL", GET, -1), ("EVAL", GET, "x"),
                    ("SCRIPT", "KILL"), ("SCRIPT", "FLUSH"), ("SCRIPT", "EXISTS", digest)]:
                send(*words)


@cluster_case([DEFAULT_CP, DEFAULT_AP], size=1)
def an_error_is_no_limit_whatever_its_text(cluster, placement):
    node, = cluster.nodes
    allow_writes(cluster, placement)
    texts = {"stack overflow", "C stack overflow", "not enough memory", "error in error handling",
             *(str(evaluate(node, script)) for _, script in EXCESSIVE[-6:])}
    with comparing(node) as send:
        for text in sorted(texts):
            for script in ("return {pcall(error, ARGV[1])}", "error(ARGV[1])",
                           "return redis.error_reply(ARGV[1])", "error({err=ARGV[1]})"):
                for words in [("MULTI",), ("INCR", "n"), ("EVAL", script, 0, text), ("EXEC",),
                              ("GET", "n")]:
                    send(*words)


@node_case(on="cp")
def random_patterns_match_as_in_redis(node):
    script = """local s, p, all = ARGV[1], ARGV[2], {}
        for a, b in s:gmatch(p) do all[#all + 1] = {a, b} end
        return {all, {s:find(p, ARGV[3])}, {s:match(p)}, {s:gsub(p, '<%0%%%1>')}}"""
    rng = random.Random(1)

    def sequence(depth):
        classes = "a b . %a %d %S %( [ab] [^a] []a-c] [%d-] %p".split()
        return "".join(rng.choice([
            *[rng.choice(classes) + rng.choice(["", "", *"*+-?"])] * 6, "()", "%b()", "%f[%w]",
            f"({sequence(depth - 1)})" if depth else "b"]) for _ in range(rng.randint(0, 3)))

    with comparing(node) as send:
        for _ in range(3000):
            pattern = rng.choice(["{}", "{}", "^{}", "{}$", "(.){}%1"]).format(sequence(1))
            subject = "".join(rng.choices("aaabb1 ()-]", k=rng.randint(0, 8)))
            send("EVAL_RO", script, 0, subject, pattern, rng.randint(-9, 9))


@node_case(on="cp")
def random_structs_are_packed_as_in_redis(node):
    script = """local bytes = struct.pack(unpack(ARGV))
        local sized, size = pcall(struct.size, ARGV[1])
        return {bytes, table.concat({struct.unpack(ARGV[1], bytes)}, ' '), sized and size}"""
    options = [*"<>! xbBhHlLTiIfdsc", "!2", "!4", "i1", "i3", "I5", "i8", "I12", "c2"]
    rng = random.Random(1)
    with comparing(node) as send:
        for _ in range(1000):
            numbers = [rng.uniform(-1, 1) * 2 ** rng.randint(0, 62) for _ in range(6)]
            send("EVAL_RO", script, 0, "".join(rng.choices(options, k=6)), *numbers)


@node_case(on="cp")
def numbers_are_parsed_alike_on_every_distribution(node):
    rng = random.Random(2)
    with comparing(node) as send:  # Redis on glibc 2.38 or later accepts the prefix 0b
        for _ in range(1500):
            parts = [" ", "\t", "-", "+", "0x", "0X", "0", "1", "7", "f", "Z", "\0", ".", "1" * 30]
            text = "".join(rng.choices(parts, k=rng.randint(0, 4)))
            send("EVAL_RO", "return tostring(tonumber(ARGV[1], ARGV[2]))", 0, text,
                 rng.choice([2, 8, 10, 16, 36, 1, 37]))
    assert_equal(evaluate(node, "return type(tonumber('0b101', 2))"), "nil")
    for _ in range(400):  # Python divides integers with correct rounding
        bits = rng.randint(53, 57)
        digits, exponent = rng.getrandbits(bits) | 1 << (bits - 1), 1022 + bits + rng.randint(0, 1)
        text = rng.choice([f"0x{digits:x}p-{exponent}", f"{digits * 5**exponent}e-{exponent}"])
        script = f"""return string.format('%.17g %.17g %.17g', tonumber(ARGV[1]),
            cjson.decode(ARGV[1]), {digits * 5**exponent}e-{exponent})"""
        assert_equal([float(word) for word in evaluate(node, script, [], text).split()],
                     [digits / 2**exponent] * 3)


@case
def every_function_that_lua_imports_is_reviewed():
    for part in ("c++", "cjson", "bitop"):
        archive = subprocess.check_output(["c++", f"-print-file-name=liblua5.1-{part}.a"],
                                          text=True).strip()
        symbols = subprocess.check_output(["nm", "--undefined-only", archive], text=True)
        imported = {re.sub(r"^__isoc\d\d_|^__(\w+)_chk$", r"\1", name)
                    for name in re.findall(r" U (\S+)", symbols)}
        own = {name for name in imported
               if re.match("_Z|lua|fpconv_|strbuf_|__cxa_|__gxx_|_Unwind_|_GLOBAL_", name)}
        assert_equal(sorted(imported - own - C_LIBRARY), [])


@cluster_case([DEFAULT_CP, DEFAULT_AP, CP_IN_AP, AP_IN_CP], size=1)
def a_script_reads_the_empty_key_as_a_missing_key(cluster, placement):
    node, = cluster.nodes
    allow_writes(cluster, placement)
    home = placement.prefix + "k"
    reads = {entry[0] for entry in node.redis("COMMAND") if "readonly" in entry[2] and entry[3]}
    generator = Generator(random.Random(3), reads)
    script = "return {redis.pcall(unpack(ARGV))}"
    with closing(Connection(node.port)) as connection:
        def call(words, key):
            return connection.call(b"EVAL_RO", script.encode(), b"1", home.encode(),
                                   *[key if word in KEYS else word for word in words])
        missing, seen = home.encode() + b"-missing", set()
        for _ in range(1500):
            words = generator.command()
            if words[0] == b"touch" or b"" in words or not {*words} & {*KEYS}:
                continue
            expected = repr(call(words, missing))
            if "refused" not in expected:
                seen.add(words[0])
                assert_equal((words, repr(call(words, b""))),
                             (words, expected.replace(missing.decode(), "")))
    assert {b"get", b"mget", b"hgetall", b"zrange", b"exists"} < seen, seen
    assert_equal(evaluate(node, "return {redis.pcall('get', '') == false}", [home]), [1])
    assert_error(evaluate(node, "redis.call('set', KEYS[1], 1) redis.pcall('set', '', 1)", [home]),
                 "a key is required")
    assert_equal(node.redis("EXISTS", home), 0)


@node_case(on="cp")
def long_strings_keep_their_identity_through_collections(node):
    script = """local kept, found = {}, 0
        for i = 1, 200000 do
          local text = ('x'):rep(30 + i % 200) .. i % 3000
          if kept[text] then found = found + 1 end
          kept[text] = i % 7 == 0 or nil
        end
        return {found, ('x'):rep(40) == 'xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx'}"""
    with comparing(node) as send:
        send("EVAL_RO", script, 0)


@node_case(on="cp")
def a_script_reaches_nothing_outside_its_run(node):
    for name in ("os io package debug require load loadstring loadfile dofile getfenv setfenv "
                 "newproxy coroutine collectgarbage gcinfo print").split():
        assert_error(evaluate(node, f"return {name}"), "nonexistent global")
    assert_equal(evaluate(node, "return type(string.dump)"), "nil")
    assert_error(evaluate(node, "\x1bLuaQ"), "bytecode")
    script = """local seen = {type(rawget(_G, 'x')), type(string.x), type(cjson.encode)}
        rawset(_G, 'x', 1) getmetatable('').__index.x = 1 cjson.encode = 1 return seen"""
    for source in (script, script, script + " "):
        assert_equal(evaluate(node, source), ["nil", "nil", "function"])


@node_case(on="cp")
def a_script_has_every_library_that_it_can_reach(node):
    for name in ("bit", "cjson", "cmsgpack", "math", "string", "struct", "table"):
        for expression in (name, "_G[ARGV[1]]"):
            assert_equal(evaluate(node, f"return type({expression})", [], name), "table")
    for expression in ("11 % 7", "2 ^ 2", "('abcd'):find('d')", "#type(getmetatable(true)) - 3"):
        assert_equal(evaluate(node, f"return {expression}"), 4)


@cluster_case([DEFAULT_CP, DEFAULT_AP], size=1)
def a_script_over_a_limit_applies_nothing(cluster, placement):
    node, = cluster.nodes
    allow_writes(cluster, placement)
    for limit, script in EXCESSIVE:
        assert_error(evaluate(node, "redis.call('incr', KEYS[1]) " + script, ["k"]), limit)
    assert_error(evaluate(node, "return (''):rep(1e9)"), "once more per MiB")
    assert_equal(node.redis("INCR", "k"), 1)
    cluster.crash_and_restart()
    eventually_equal(lambda: node.redis("GET", "k"), "1")


@cluster_case(on="cp", flags=["--heartbeat-interval=100", "--election-timeout=1000"])
def long_scripts_cause_no_election(cluster):
    leader = cluster.leader()
    term = leader.status()["term"]
    leader.pipeline([("EVAL", "for i = 1, 1e5 do end", 0)] * 1500, check=False)
    leader.pipeline([("EVAL", script, 0) for _, script in EXCESSIVE[:5]], check=False)
    for node in cluster.nodes:
        wait_until(lambda: node.redis("SET", "k", "v"), "the scripts to end")
        assert_equal(node.status()["term"], term)


@cluster_case(range(3, NEWEST_VERSION + 1), on="cp", start=False,
              sample=lambda version: version in (3, NEWEST_VERSION))
def every_member_and_every_replay_get_the_same_result(cluster, version):
    """The recorded text is part of the log format. A change needs a new cluster version."""
    recorded = "{}|table: {}|nannan|nan 1.0290057594210951 -0.85220084976718879 0|{}".format(*{
        3: ("11 4 9 5 7 3 12 8 1 2 10 6", "0x0000a920", 767521791),
        4: ("12 1 4 6 11 9 5 2 7 3 10 8", "0x0000ad40", 41630345)}[min(version, 4)])
    for node in cluster.nodes:
        node.flags.append(f"--max-cluster-version={version}")
    cluster.bootstrap()
    for node in cluster.nodes:
        eventually_equal(lambda: node.status()["cluster_version"], version)
    n1, n2, _ = cluster.nodes
    assert_equal(evaluate(n2, VARIABLE, name="EVAL_RO"), recorded)
    n1.redis("SADD", "set", *range(1000))
    script = f"""local seconds, micros = unpack(redis.call('time'))
        local text = seconds .. ' ' .. micros .. math.random() .. redis.call('spop', 'set') ..
          redis.call('sscan', 'set', 0)[1] .. (function() {VARIABLE} end)()
        redis.call('rpush', 'results', text) return text"""
    results = [evaluate(node, script) for node in cluster.nodes]
    assert len(set(results)) == 3 and abs(int(results[0].split()[0]) - time.time()) < 60, results
    read = [("CAPSTAN", "CONSISTENCY", "read=local"), ("LRANGE", "results", 0, -1)]
    for node in cluster.nodes:
        eventually_equal(lambda: node.pipeline(read)[1], results)
    cluster.kill()
    with Cluster("cp", size=1, start=False) as restored:
        restored.run("restore-backup", f"--from-data-dir={n1.data}",
                     *restored.nodes[0].serve_flags())
        restored.start()
        cluster.start()
        for node in restored.nodes + cluster.nodes:
            eventually_equal(lambda: node.pipeline(read)[1], results)


@cluster_case([DEFAULT_CP, CP_IN_AP])
def concurrent_scripts_are_atomic_and_publish_once(cluster, placement):
    script = """local n = (redis.call('get', KEYS[1]) or 0) + 1
        redis.call('set', KEYS[1], n, 'px', 600000) redis.call('publish', 'done', n) return n"""
    key, subscriber = placement.prefix + "n", cluster.nodes[0].connect()
    subscriber.send_command("SUBSCRIBE", "done")
    subscriber.read_response()
    with ThreadPoolExecutor() as pool:
        replies = pool.map(lambda node: node.pipeline([("EVAL", script, 1, key)] * 50),
                           cluster.nodes)
    assert_equal(sorted(sum(replies, [])), list(range(1, 151)))
    assert_equal(sorted(int(subscriber.read_response()[2]) for _ in range(150)),
                 list(range(1, 151)))
    assert 500_000 < cluster.nodes[1].redis("PTTL", key) < 602_000
    subscriber.disconnect()


@cluster_case([DEFAULT_AP, AP_IN_CP])
def ap_scripts_write_only_after_the_keyspace_opts_in(cluster, placement):
    n1, n2, _ = cluster.nodes
    key = placement.prefix + "k"
    assert_equal(evaluate(n1, GET, [key], key), None)
    for advice in ("--scripts=write", "locks and unique IDs are unsafe"):
        assert_error(evaluate(n1, SET, [key], key), advice)
    allow_writes(cluster, placement)
    add = "redis.call('incr', KEYS[1]) redis.call('hincrby', KEYS[1] .. 'h', 'f', 2) "
    assert_error(evaluate(n1, add + "redis.pcall('setnx', KEYS[1], 1)", [key]), "requires CP mode")
    cluster.partition(n1)
    assert_equal([evaluate(node, add, [key]) for node in (n1, n2)], [None, None])
    cluster.crash_and_restart()
    for node in cluster.nodes:
        eventually_equal(lambda: node.pipeline([("GET", key), ("HGET", key + "h", "f")]),
                         ["2", "4"])
    where = placement.prefix if placement.is_keyspace else "--default"
    for mode in ("cp", "ap"):
        wait_until(lambda: n1.cli("switch-mode", where, f"--mode={mode}"), "the switch")
        eventually_equal(lambda: evaluate(n1, SET, [key], key), "OK")
    n1.cli("keyspace", "set", where, "--scripts=read")
    assert_error(evaluate(n1, SET, [key], key), "--scripts=write")


@cluster_case(PLACEMENTS, all_placements=True, size=1, auth=True,
              sample=lambda placement: placement in (DEFAULT_CP, AP_IN_CP, CP_IN_AP))
def a_script_keeps_to_its_keyspace_and_its_permissions(cluster, placement):
    node, prefix = cluster.nodes[0], placement.prefix
    allow_writes(cluster, placement)
    own, user = prefix + "own/k", {"login": ("user", "user")}
    for other in set(cluster.placements) - {placement}:
        reply = evaluate(node, "redis.call('set', KEYS[1], 1) " + GET, [own], other.prefix + "k")
        assert_error(reply, "must stay in the keyspace")
    assert_error(evaluate(node, "return redis.call('keys', '*')", [own]), "must stay")
    assert_equal(evaluate(node, "return redis.call('keys', ARGV[1])", [own], prefix + "*"), [])
    node.api("user_add", user="user", password="user")
    node.api("role_add", role="user")
    node.api("user_grant", user="user", role="user")
    node.api("role_grant", role="user", access="readwrite", key=prefix + "own/",
             end=prefix + "own0")
    assert_equal(evaluate(node, SET, [own], prefix + "secret"), "OK")
    assert_equal(evaluate(node, SET, [own], own, **user), "OK")
    for name, script in [("EVAL", SET), ("EVAL", GET), ("EVAL_RO", GET)]:
        assert_error(evaluate(node, script, [own], prefix + "secret", name=name, **user), "NOPERM")
    check = "return {redis.acl_check_cmd('get', KEYS[1]), redis.acl_check_cmd('get', 'secret')}"
    assert_equal(evaluate(node, check, [own], **user), [1, None])
    publish = "return {redis.acl_check_cmd('publish', ARGV[1], ''), redis.pcall(unpack(ARGV, 2))}"
    assert_equal(evaluate(node, publish, [own], own, "publish", own, "m", **user), [1, 0])
    for channel in ("a", prefix + "own0"):
        allowed, reply = evaluate(node, publish, [own], channel, "publish", channel, "m", **user)
        assert not allowed
        assert_error(reply, "NOPERM")
    with closing(Connection(node.port)) as subscriber:
        subscriber.call(b"auth", *map(str.encode, cluster.login))
        subscriber.pipeline([[b"subscribe", own.encode()], [b"subscribe", b"secret"]])
        listing = "return redis.call('pubsub', 'channels')"
        assert_equal(evaluate(node, listing, [own], **user), [own])
    undeclared = str(evaluate(node, SET, [own], own + "2", **user))
    assert undeclared.startswith("NOPERM" if placement == CP_IN_AP else "OK"), undeclared
    digest = node.redis("SCRIPT", "LOAD", "return 1")
    assert_error(evaluate(node, digest, name="EVALSHA", login=False), "NOAUTH")


@cluster_case([DEFAULT_CP, DEFAULT_AP])
def pubsub_has_the_result_of_redis_on_every_member(cluster, placement):
    allow_writes(cluster, placement)
    store = b"return redis.call('set', 'count', redis.call('PubSub', 'numsub', 'a')[2])"

    def replies(port):
        with closing(Connection(port)) as subscriber, closing(Connection(port)) as client:
            subscriber.pipeline([[b"subscribe", b"a"], [b"subscribe", b"b"],
                                 [b"psubscribe", b"c*"]])
            return client.pipeline([
                *([name, b"return redis.call(unpack(ARGV))", b"0", b"pubsub", *words.split()]
                  for name in (b"eval", b"eval_ro")
                  for words in (b"channels a*", b"numsub a c b", b"numsub", b"numpat")),
                [b"multi"], [b"eval", store, b"0"], [b"get", b"count"], [b"exec"]])

    with redis_server() as port:
        assert_equal(replies(cluster.nodes[1].port), replies(port))
    cluster.crash_and_restart()  # the replay finds no subscriber
    for node in cluster.nodes:
        eventually_equal(lambda: node.redis("GET", "count"), "1")


@node_case(on="cp")
def a_script_sees_neither_expired_keys_nor_forbidden_types(node):
    for name in ("EVAL", "EVAL_RO") * 5:
        node.redis("SET", "brief", "v", "PX", 5)
        time.sleep(0.01)
        assert_equal(evaluate(node, GET, [], "brief", name=name), None)
    node.cli("keyspace", "create", "typed/", "--mode=cp", "--types=stream")
    assert_error(evaluate(node, SET, ["typed/k"], "typed/k"), "accepts only stream")


@node_case(on="cp", flags=["--max-cluster-version=2"])
def scripts_and_streams_need_cluster_version_3(node):
    assert_error(evaluate(node, "return 1"), "cluster version 3")
    assert_error(node.redis("XADD", "s", "*", "f", "v", check=False), "cluster version 3")
    for flag in ("--scripts=write", "--types=stream"):
        refused = node.cli("keyspace", "create", "k/", "--mode=cp", flag, check=False)
        assert "cluster version 3" in refused.stderr, refused


@cluster_case(on="cp", flags=["--witness=n3"], start=False)
def a_witness_answers_a_script_like_any_data_command(cluster):
    cluster.start(wait=False)
    n1, _, witness = cluster.nodes
    witness.wait_ready()
    eventually_equal(lambda: evaluate(n1, SET, ["k"], "k"), "OK")
    for name in ("EVAL", "EVAL_RO", "EVALSHA"):
        eventually_equal(lambda: str(evaluate(witness, GET, ["k"], "k", name=name)),
                         str(witness.redis("GET", "k", check=False)))


@cluster_case(on="cp", flags=["--record"])
def a_recording_has_scripts_without_their_text(cluster):
    node = cluster.nodes[0]
    for name, keys in [("EVAL", ["k"]), ("EVAL", []), ("EVAL_RO", [])]:
        assert_equal(evaluate(node, "return 'secret'", keys, "secret", name=name), "secret")
    cluster.stop()
    text = "".join(path.read_text() for path in node.data.glob("*.jsonl"))
    requests = [(x["op"], x["key"]) for x in map(json.loads, text.splitlines()) if "op" in x]
    assert_equal(requests[-3:], [("put", "k"), ("put", ""), ("get", "")])
    assert "secret" not in text
    cluster.run("replay", str(node.data), "--as=cp,ap")


@node_case(on="cp")
def a_runaway_script_is_checkpointed_so_that_no_restart_repeats_it(node):
    metric = "capstan_checkpoint_duration_seconds_count"
    before = node.metrics()[metric]
    assert "instruction" in str(evaluate(node, "while true do end"))
    wait_until(lambda: node.metrics()[metric] > before, "a checkpoint before the scheduled one", 20)


main()
