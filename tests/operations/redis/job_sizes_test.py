"""The sizes of real job queues: large members, long scripts and large backlogs."""

import json
import resource
import signal
import time
from pathlib import Path

from cases import options
from cluster import (AP_IN_CP, CP_IN_AP, DEFAULT_AP, DEFAULT_CP, PLACEMENTS, Cluster, assert_equal,
                     cluster_case, eventually_equal, main, node_case, wait_until)
from lua_support import allow_writes, assert_error, comparing, evaluate

PATIENT = ["--heartbeat-interval=100", "--election-timeout=1000"]
LOCAL = ("CAPSTAN", "CONSISTENCY", "read=local")
LONG_SCRIPT = "return redis.call('incr', KEYS[1]) -- the padding of a long script" + "." * 20_000


def job(number, size):
    return json.dumps({"id": f"{number:06}", "body": "x" * size})


def everywhere(cluster, commands, expected):
    for node in cluster.nodes:
        wait_until(lambda: node.pipeline([LOCAL, *commands])[1:] == expected, f"the data on {node}")


@cluster_case([DEFAULT_CP, DEFAULT_AP], size=1)
def large_members_behave_as_in_redis(cluster, placement):
    allow_writes(cluster, placement)
    reserve = "local job = redis.call('lpop', 'q') return redis.call('zadd', 'z', 1, job)"
    release = """local jobs = redis.call('zrangebyscore', 'z', 0, 9)
        redis.call('zremrangebyrank', 'z', 0, #jobs)
        return redis.call('rpush', 'q', unpack(jobs))"""
    commands = """RPUSH q M; ZINCRBY y 2 M; ZRANK y M; ZUNIONSTORE u 2 y z; ZPOPMIN u; ZREM y M;
        HSET h M 1; HINCRBY h M 2; COPY h g REPLACE; HSCAN g 0; HDEL h M; DEL g; SADD s M;
        SMOVE s t M; SUNIONSTORE s t; RENAME s t; SISMEMBER t M; SPOP t; PFADD p M; PFCOUNT p"""
    with comparing(cluster.nodes[0]) as send:
        for size in (65_500, 70_000, 1_000_000, 1_570_000):
            for command in commands.split(";"):
                send(*(job(1, size) if word == "M" else word for word in command.split()))
            send("EVAL", reserve, 0)
        send("EVAL", release, 0)
        send("LRANGE", "q", 0, -1)


@cluster_case(PLACEMENTS, flags=PATIENT, sample=lambda placement: placement == AP_IN_CP)
def large_members_survive_rebuilds_switches_and_backups(cluster, placement):
    n1, _, n3 = cluster.nodes
    key = placement.prefix + "z"
    jobs = [job(number, 1_500_000) for number in range(12)]  # more than a peer frame
    jobs += [job(number, 10) for number in range(12, 200)]  # enough for a rank index
    state = [("ZRANGE", key, 0, -1), ("ZRANK", key, jobs[7])], [jobs, 7]
    n3.stop()
    for each in jobs:
        wait_until(lambda: n1.redis("ZADD", key, 1, each) in (0, 1), "the write")
    cluster.start()
    everywhere(cluster, *state)
    wait_until(lambda: n1.redis("SET", key + "2", 1), "a write")  # an index forces no checkpoint
    cluster.checkpoint()
    n3.wipe()
    cluster.start()
    everywhere(cluster, *state)
    where = placement.prefix if placement.is_keyspace else "--default"
    for mode in sorted(("cp", "ap"), key=placement.mode.__eq__):
        wait_until(lambda: n1.cli("switch-mode", where, f"--mode={mode}"), "the switch")
        everywhere(cluster, *state)
    n1.cli("backup", "backup")
    with Cluster(cluster.mode, size=1, start=False) as restored:
        restored.run("restore-backup", str(cluster.directory / "backup"),
                     *restored.nodes[0].serve_flags())
        restored.start()
        everywhere(restored, *state)


@node_case(["cp", "ap"], flags=["--max-write-bytes=16MiB", "--max-reply-bytes=16MiB"])
def few_large_members_can_be_deleted_and_can_expire(node, _mode):
    for removal in (("DEL", "s"), ("PEXPIRE", "s", 1)):
        for number in range(22):
            wait_until(lambda: node.redis("SADD", "s", job(number, 1_000_000)), "the write")
        assert_equal(node.redis(*removal), 1)
        eventually_equal(lambda: node.redis("DBSIZE"), 0)


@node_case(["cp", "ap"], flags=["--max-cluster-version=3"])
def large_members_need_cluster_version_4(node, _mode):
    assert_error(node.redis("SADD", "s", job(1, 70_000), check=False), "65536")


@cluster_case([DEFAULT_CP, CP_IN_AP], flags=PATIENT, sample=DEFAULT_CP.__eq__)
def a_script_enters_the_log_once(cluster, placement):
    n1, n2, n3 = cluster.nodes
    key = placement.prefix + "n"

    def call_everywhere(total):
        for node in cluster.nodes:
            call = ("EVALSHA", node.redis("SCRIPT", "LOAD", LONG_SCRIPT), 1, key)
            node.pipeline([call] * 99 + [("EVAL", LONG_SCRIPT, 1, key)])
            node.pipeline([("MULTI",), *[call] * 1000, ("EXEC",), ("SCRIPT", "FLUSH")])
            assert_error(node.redis(*call, check=False), "NOSCRIPT")
        everywhere(cluster, [("GET", key)], [str(total)])
        return sum(path.read_bytes().count(b"the padding") for path in n2.wal_segments(placement))

    assert_equal(call_everywhere(3300), 1)
    cluster.checkpoint()
    n3.wipe()
    cluster.restart()
    assert call_everywhere(6600) <= 1
    cluster.crash_and_restart()
    assert call_everywhere(9900) <= 1
    cluster.kill()
    with Cluster(cluster.mode, size=1, start=False) as restored:
        restored.run("restore-backup", f"--from-data-dir={n1.data}",
                     *restored.nodes[0].serve_flags())
        restored.start()
        eventually_equal(lambda: evaluate(restored.nodes[0], LONG_SCRIPT, [key]), 9901)


@node_case(on="cp")
def similar_strings_and_absent_keys_fit_the_budget(node):
    node.pipeline(("RPUSH", "similar", job(number, 1000)) for number in range(8000))
    assert_equal(evaluate(node, "return #redis.call('lrange', 'similar', 0, -1)"), 8000)
    jobs = 100_000 if options.all else 50_000
    for first in range(0, jobs, 10_000):
        assert_equal(evaluate(node, """for id = ARGV[1], ARGV[1] + 9999 do
            redis.call('hset', 'bull:mail:' .. id, 'name', 'a', 'data', ARGV[2], 'opts', '{}')
            redis.call('lpush', 'wait', id) end""", [], first, job(0, 200)), None)
    node.redis("SET", "lock", 1, "EX", 999)
    drain = """local removed = 0 for _, id in ipairs(redis.call('lrange', 'wait', 0, -1)) do
        local key = 'bull:mail:' .. id
        redis.call('hget', key, 'parentKey') redis.call('hget', key, 'deid')
        removed = removed + redis.call('del', key, key .. ':logs', key .. ':dependencies',
          key .. ':processed', key .. ':failed', key .. ':unsuccessful') end return removed"""
    assert_equal(evaluate(node, drain), jobs)


@node_case(on="cp", flags=["--max-read-bytes=768MiB"])
def the_instruction_limit_grows_with_the_read_limit(node):
    script = "local s = ('x'):rep(1e5) for i = 1, ARGV[1] do tonumber(s) end"
    assert_equal(evaluate(node, script, [], 2250), None)
    assert_error(evaluate(node, script, [], 2550), "limit of 300000000 instructions")


@node_case(["cp", "ap"])
def the_first_request_for_ranks_is_served(node, _mode):
    node.redis("ZADD", "z", *(word for n in range(15_000) for word in (n, f"m{n}")))
    ranks = [("ZREVRANK", "z", f"m{n}") for n in range(2000)]
    assert_equal(node.pipeline([("MULTI",), *ranks, ("EXEC",)])[-1],
                 [14_999 - n for n in range(2000)])


@cluster_case(on=AP_IN_CP, size=1, start=False)
def a_logged_script_needs_no_further_address_space(cluster):
    node, = cluster.nodes
    node.prefix = ["prlimit", f"--as={4 << 30}"]
    cluster.bootstrap()
    with open(f"/proc/{node.process.pid}/statm") as pages:
        limit = int(pages.read().split()[0]) * resource.getpagesize() + (100 << 20)
    resource.prlimit(node.process.pid, resource.RLIMIT_AS, (limit, limit))
    assert_error(evaluate(node, "return 1", [AP_IN_CP.prefix]), "no address space")
    assert_equal(evaluate(node, LONG_SCRIPT, ["n"]), 1)
    cluster.crash_and_restart()
    assert_equal(evaluate(node, LONG_SCRIPT, ["n"]), 2)
    assert_equal(evaluate(node, "return 1", [AP_IN_CP.prefix]), 1)
    node.kill()
    node.prefix = ["prlimit", f"--as={250 << 20}"]
    node.start(wait=False)
    assert node.wait_exit() > 0
    assert "address space" in node.log(since_start=True)


@node_case(on="cp")
def writes_behind_a_long_script_do_not_time_out(node):
    def cpu_ticks():
        pid = node.process.pid
        return int(Path(f"/proc/{pid}/task/{pid}/stat").read_text().split()[13])

    script = "for i = 1, ARGV[1] do end return redis.call('incr', 'n')"
    client, before = node.connect(), cpu_ticks()
    client.send_packed_command(client.pack_commands(
        [("EVAL", script, 0, loops) for loops in [9e7] + [1e6] * 9]))
    while cpu_ticks() < before + 10 and not client.can_read():
        time.sleep(0.005)
    node.process.send_signal(signal.SIGSTOP)  # the first script outlasts the timeout of 5 s
    time.sleep(6)
    node.process.send_signal(signal.SIGCONT)
    assert_equal([client.read_response() for _ in range(10)], list(range(1, 11)))


main()
