"""Numbered databases. redis_differential_test.py also compares them with Redis at random."""

import re
from contextlib import closing, contextmanager

from api_samples import REDIS, Values
from cluster import (MODES, Cluster, Refused, assert_equal, cluster_case, eventually_equal,
                     happens_within, main, node_case, wait_until)
from resp_wire import Connection, redis_server

AREA = "__capstan_db/"
# A random choice has only one candidate.
FILL = """set k/string old; set k/counter 5; hset k/hash n 1; sadd k/set member; pfadd k/hll a
    zadd k/zset 1 member; rpush k/list a member b; json.set k/json $ {"n":2}; mv.set k/mv a
    flag.enable k/flag; max.set k/max 7; min.set k/min -7; rw.add k/rw member
    bounded.add k/bounded 9; xadd k/stream 1 f v; xgroup create k/stream sample 0"""
# Their replies contain times, versions or the size of the stored key.
VARYING = {"memory", "xadd", "mv.get", "mv.set"}
CONTEXTS = {
    "alone": lambda words: [words],
    "multi": lambda words: [("multi",), words, ("dbsize",), ("exec",)],
    "script": lambda words: [("eval", "return redis.pcall(unpack(ARGV))", 0, *words)]}


def lines(text):
    return [line.split() for line in re.split("[;\n]", text) if line.strip()]


def send(connection, commands):
    return connection.pipeline([[word if isinstance(word, bytes) else str(word).encode()
                                 for word in words] for words in commands])


def within(node, database, text, **keywords):
    return node.pipeline([("SELECT", database), *lines(text)], **keywords)[1:]


def sizes(node):
    return {int(database): (int(keys), int(expiring)) for database, keys, expiring in re.findall(
        r"db(\d+):keys=(\d+),expires=(\d+)", node.redis("INFO", "keyspace"))}


@contextmanager
def beside_redis(node):
    with redis_server() as port, closing(Connection(port)) as redis, \
            closing(Connection(node.port)) as capstan:
        yield capstan, redis


@node_case(MODES, CONTEXTS, flags=["--durability=none"],
           sample=lambda mode, context: (mode == "ap") == (context == "alone"))
def every_command_behaves_as_in_database_0(node, mode, context):
    if (mode, context) == ("ap", "script"):
        node.cli("keyspace", "set", "--default", "--scripts=write")
    forms = [(name, form) for name, _, flags, first_key, *_ in node.redis("COMMAND")
             if flags or first_key or name in ("scan", "dbsize") for form in REDIS[name]]
    assert len(forms) > 200
    with closing(Connection(node.port)) as connection:
        def run(database, fill, commands):
            send(connection, [("flushall",), ("select", database), *fill])
            replies = send(connection, [*commands, ("unwatch",), ("keys", "*"), ("dbsize",)])
            names = re.findall(rb"db(\d+):", connection.call(b"info", b"keyspace")[1])
            assert set(map(int, names)) <= {database}, (commands, names)
            return repr(replies)

        for name, form in forms:
            commands = CONTEXTS[context](Values("k/").command(form))
            varying = r"b'(?!k/)[^']{2,}'" if name in VARYING else r"\d{9,}"  # times and cursors
            for fill in [], lines(FILL):
                expected, actual = (run(database, fill, commands) for database in (0, 1))
                assert AREA not in actual, (form, actual)
                assert_equal(*((form, re.sub(varying, "", text)) for text in (actual, expected)))
            if "k/" in str(commands) and name not in ("keys", "scan"):
                intruder = CONTEXTS[context](Values(AREA + "1/k/").command(form))
                replies = send(connection, [("select", 0), *intruder, ("unwatch",)])
                assert replies[2 if context == "multi" else 1][0] == b"-", (form, replies)


@node_case([2, 3], on="cp")
def transactions_scripts_and_streams_agree_with_redis(node, protocol):
    commands = lines("""
        set k 0; select 1; get k; set k 1; select x; select -1; get k; copy k k db 15
        multi; select 15; incr k; select x; select 0; get k; select 2; exec; set k 2
        multi; select 1; discard; get k; multi; select 1; get; exec; get k
        watch k; select 1; incr k; multi; select 0; exec; get k
        watch k; incr k; select 1; multi; select 2; exec; get k
        multi; dbsize; set a 1; dbsize; mset a 2 b 2; dbsize; select 0; dbsize; keys *; scan 0
        select 1; del a b; dbsize; info keyspace; client setname x; client getname; exec
        hset h f v; multi; hscan h 0; pubsub numpat; config get databases; slowlog len; exec; del h
        eval return{KEYS[1],redis.call('incr',KEYS[1]..':x'),redis.call('keys','k:*')} 1 k; get k:x
        eval return{redis.call('select',15),redis.call('get','k'),redis.call('scan',0)} 0; get k:x
        eval return{redis.call('select',0),redis.call('keys','*'),redis.call('spublish','c',1)} 0
        xadd s 1 f v; xadd t 1 f v; xread streams s t 0 0; xread block 1 streams s 0
        xreadgroup group g c block 1 streams s >; xpending s g; xinfo consumers s g
        xgroup create s g 0; xreadgroup group g c block 1 streams s >
        select 0; flushdb; info keyspace; select 1; flushdb; info keyspace
        select 2; reset; get k; flushall; info keyspace""")
    with beside_redis(node) as servers:
        ours, theirs = (send(each, [("hello", protocol), *commands])[1:] for each in servers)
    for words, mine, other in zip(commands, ours, theirs):
        assert_equal((words, mine), (words, other))


@node_case(on="cp")
def a_reserved_key_undoes_its_transaction_or_script(node):
    replies = within(node, 0, f"""multi; set a 1; get {AREA}1/k; exec
        eval return{{redis.call('set','a',1),redis.pcall('get','{AREA}1/k')}} 0""", check=False)
    assert all(isinstance(reply, Refused) for reply in replies[2:]), replies
    assert_equal(sizes(node), {})


@node_case(MODES, flags=["--durability=none"])
def database_0_skips_a_large_database(node, _mode):
    keys = [f"k{i:05}" for i in range(10_000)]
    within(node, 1, "mset " + " 1 ".join(keys) + " 1")
    node.redis("MSET", "A", 1, "z", 1)
    node.api("put", key=AREA + "malformed", value="1")
    assert_equal(within(node, 0, f"keys *; keys _*; keys {AREA}1/*; dbsize"),
                 [["A", "z"], [], [], 2])
    assert_equal(node.redis("SCAN", 0), ["0", ["A", "z"]])
    cursor, first = node.redis("SCAN", 0, "COUNT", 1)
    assert_equal((first, node.redis("SCAN", cursor)), (["A"], ["0", ["z"]]))
    assert_equal(within(node, 1, f"scan {cursor} match z; keys *; flushdb"),
                 [["0", []], keys, "OK"])
    assert_equal(sizes(node), {0: (2, 0)})


@node_case(MODES)
def the_removal_of_a_large_collection_leaves_no_count(node, _mode):
    within(node, 1, f"sadd large {' '.join(map(str, range(600)))}; del large")
    eventually_equal(lambda: sizes(node), {})
    assert not happens_within(0.5, lambda: sizes(node))


@node_case(on="cp", flags=["--redis-redelivery=1s"])
def a_blocked_client_and_its_redelivery_stay_in_their_database(node):
    worker = node.connect()
    worker.send_packed_command(worker.pack_commands(lines("select 1; blpop l 0")))
    wait_until(lambda: re.search("flags=b db=1 ", node.redis("CLIENT", "LIST")))
    assert_equal(within(node, 0, "rpush l other; llen l"), [1, 1])
    within(node, 1, "rpush l job")
    assert_equal([worker.read_response(), worker.read_response()], ["OK", ["l", "job"]])
    assert_equal(sizes(node), {0: (1, 0)})
    worker.disconnect()
    assert_equal(within(node, 1, "blmove l done left left 0; keys *"), ["job", ["done"]])


@node_case(MODES, auth=True)
def a_role_covers_a_database_by_its_prefix(node, _mode):
    for user, prefix in ("whole", AREA + "1/"), ("part", AREA + "1/k"):
        node.api("user_add", user=user, password=user)
        node.api("role_add", role=user)
        node.api("user_grant", user=user, role=user)
        node.api("role_grant", role=user, access="readwrite", key=prefix, prefix=True)
        for database in 0, 1, 10:
            replies = within(node, database, f"""set k 1; keys k*; scan 0 match k*
                eval_ro return(redis.call('get','k')) 0; subscribe __keyspace@{database}__:k""",
                             login=(user, user), check=False)
            assert_equal(["NOPERM" in str(reply) for reply in replies], [database != 1] * 5)
    replies = within(node, 1, "keys *; copy k k db 0 replace", login=("whole",) * 2, check=False)
    assert replies[0] == ["k"] and "NOPERM" in str(replies[1]), replies


@cluster_case(MODES)
def databases_survive_a_switch_a_rebuild_and_a_restore(cluster, mode):
    n1, _, n3 = cluster.nodes
    other = "ap" if mode == "cp" else "cp"
    n1.cli("keyspace", "create", AREA + "2/", f"--mode={other}")
    large = " ".join(map(str, range(4500)))
    for database in range(3):
        wait_until(lambda: within(n1, database, f"""set k {database} ex 9999; hset h f v
            expire h 9999; persist h; set brief 1 px 1; sadd large {large}; expire large 9999
            del large"""))
    assert_equal(within(n1, 2, "capstan keyspace k")[0][3], other)

    def check(node):
        eventually_equal(lambda: sizes(node), dict.fromkeys(range(3), (2, 1)))
        reads = "keys *; eval_ro return(redis.call('get','k')) 0"
        eventually_equal(lambda: [within(node, database, reads) for database in range(3)],
                         [[["h", "k"], str(database)] for database in range(3)])

    check(n3)
    n1.cli("switch-mode", AREA + "2/", f"--mode={mode}")
    check(n3)
    cluster.checkpoint()
    n3.wipe()
    cluster.start()
    cluster.crash_and_restart()
    check(n3)
    n3.cli("backup", str(cluster.directory / "backup"))
    with Cluster(mode, size=1, start=False) as restored:
        node, = restored.nodes
        restored.run("restore-backup", str(cluster.directory / "backup"), *node.serve_flags())
        restored.start()
        check(node)


@node_case(on="cp", flags=["--max-cluster-version=3"])
def a_script_of_cluster_version_3_replays_without_databases(node):
    assert "cluster version 4" in str(within(node, 1, "set k 1", check=False)[0])
    node.redis("EVAL", "redis.pcall('select', 1) redis.pcall('copy', 'k', 'k', 'db', 1) "
               "redis.call('set', 'k', redis.pcall('spublish', 'c', 1).err)", 0)
    node.kill()
    node.flags.append("--max-cluster-version=4")
    node.start()
    eventually_equal(lambda: within(node, 1, "get k"), [None])
    assert "Unknown Redis command" in node.redis("GET", "k")


main(jobs=2)
