"""The exit code and the warnings of `capstan copy-redis` cover the whole move."""

import re

from cluster import (HOST, MODES, assert_equal, case, cluster_case, free_port, main, node_case,
                     wait_until)
from copy_model import FUTURE_MS, Proxy, call, copy, counter, problems, run, server
from resp_wire import Connection, redis_server

KEYS = [("SET", f"k{number}", "v") for number in range(300)]
NO_INFO = "ACL", "SETUSER", "default", "-@dangerous"


def once(word, action):
    """A proxy's edit that calls `action` before the first command with `word`."""
    actions = [action]

    def edit(_number, command):
        if word in command and actions:
            actions.pop()()
        return command
    return edit


def first_key(command):
    return re.search(rb"\r\n(k\d+)\r\n", command)[1]


def after_first_write(action):
    """Calls `action` with a key that the target already has."""
    written = []

    def edit(_number, command):
        if b"MSET" in command:
            written.append(first_key(command))
            if len(written) == 2:
                action(written[0])
        return command
    return edit


CHANGES = {"overwrite": lambda key: [("SET", key, "other")], "delete": lambda key: [("DEL", key)],
           "expire": lambda key: [("PEXPIREAT", key, FUTURE_MS)],
           "new_type": lambda key: [("DEL", key), ("RPUSH", key, *range(200))]}


@case(["redis", "without_info", *MODES], CHANGES,
      sample=lambda system, change: system == "without_info" or change == "delete")
def source_changes_during_the_copy(system, change):
    with server(system if system in MODES else "redis") as source, redis_server() as target:
        run(source, KEYS + [NO_INFO] * (system == "without_info"))
        with Proxy(target, after_first_write(lambda key: run(source, CHANGES[change](key)))) as to:
            done = copy(source, to.port, code=1)
        assert "verified" not in done.stderr and "incomplete" in done.stderr, done.stderr


@case([3_000, 200_000], sample=lambda count: count < 100_000)
def deletions_on_a_source_without_info(count):
    """The command remembers only a sample of 200,000 keys."""
    written = []

    def edit(_number, command):
        if b"MSET" in command and len(written) < 1000:
            written.extend(re.findall(rb"\r\n(k\d+)(?=\r\n)", command))
            if len(written) >= 1000:
                call(source, "DEL", *written[:1000])
        return command

    with redis_server() as source, redis_server() as target, Proxy(target, edit) as proxy:
        run(source, [*(("SET", f"k{number}", "v") for number in range(count)), NO_INFO])
        error = copy(source, proxy.port, code=1).stderr
    lost = int(re.search(r"at least (\d+) copied keys were deleted", error)[1])
    assert lost == 1000 if count < 100_000 else 400 < lost < 600, error


@case(["counter", "save"])
def write_that_leaves_no_difference(evidence):
    def work(_key):
        call(source, "LMOVE", "jobs", "jobs", "LEFT", "LEFT")
        if evidence == "save":  # it resets the counter
            call(source, "SAVE")

    with redis_server() as source, redis_server() as target:
        run(source, [*KEYS, ("RPUSH", "jobs", 1, 2), ("SAVE",)])
        with Proxy(target, after_first_write(work)) as proxy:
            error = copy(source, proxy.port, code=1).stderr
        assert "ERROR: the source was written during the run (lmove)" in error, error


@case
def reads_saves_and_expiries_are_not_writes():
    def read(_key):
        run(source, [("GET", "k1"), ("PUBLISH", "channel", 1), ("SAVE",)])
        wait_until(lambda: not call(source, "EXISTS", "short"), "the key to expire")

    with redis_server() as source, redis_server() as target:
        run(source, [*KEYS, ("SET", "short", 1, "PX", 300)])
        with Proxy(target, after_first_write(read)) as proxy:
            assert "WARNING" not in copy(source, proxy.port).stderr


@case(["--dry-run", "--match=k*"])
def writes_beside_a_partial_run_warn(flag):
    with redis_server() as source, redis_server() as target:
        run(source, KEYS)
        with Proxy(target, after_first_write(lambda _: call(source, "SET", "other", 1))) as proxy:
            assert "WARNING: the source was written" in copy(source, proxy.port, flag).stderr


@case(["info", "without_info"], ["string", "list"])
def evicted_key_is_not_expired(access, kind):
    def evict():
        run(source, [("CONFIG", "SET", "maxmemory-policy", "allkeys-lru", "maxmemory", 1),
                     ("CONFIG", "SET", "maxmemory", 0)])

    with redis_server() as source, redis_server() as target:
        call(source, "ACL", "SETUSER", "u", "on", ">p", "~*", "+@all",
             *["-info"] * (access == "without_info"))
        call(source, *(("SET", "k", 1) if kind == "string" else ("RPUSH", "k", *range(500))))
        # The string goes before its TTL is read, and the list afterwards.
        is_known = access == "info" or kind == "list"
        with Proxy(source, once(b"\r\nk\r\n" if kind == "string" else b"LRANGE", evict)) as proxy:
            done = copy(f"u:p@{HOST}:{proxy.port}", target, code=int(is_known))
        assert_equal(counter(source, "evicted_keys"), 1)
        assert "expired" not in done.stderr, done.stderr
        assert ("1 disappeared" if kind == "string" else "1 failed") in done.stderr, done.stderr
        assert ("evicted 1 keys" if access == "info" else "cannot be examined") in done.stderr


@case(["info", "without_info"])
def target_evicts(access):
    with (redis_server() as source,
          redis_server("--maxmemory", "8mb", "--maxmemory-policy", "volatile-lru") as target):
        run(source, [("SET", number, "x" * 1000, "EX", 3600) for number in range(10_000)])
        call(target, "ACL", "SETUSER", "u", "on", ">p", "~*", "+@all",
             *["-info"] * (access == "without_info"))
        done = copy(source, f"u:p@{HOST}:{target}", code=1)
        assert "missing\t" in done.stdout and "verified" not in done.stderr, done.stderr
        assert ("target evicted" if access == "info" else "cannot be examined") in done.stderr


@case(["redis", *MODES], ["delete", "overwrite", "expire"],
      sample=lambda system, change: system == "redis" or change == "delete")
def target_loses_a_verified_key(system, change):
    lost = []

    def damage(key):
        wait_until(lambda: call(target, "EXISTS", key), "the first write")
        lost.append(key.decode())
        run(target, CHANGES[change](key))

    with redis_server() as source, server(system) as target:
        run(source, KEYS)
        with Proxy(target, after_first_write(damage)) as proxy:
            found = problems(source, proxy.port)
        assert_equal(found, {lost[0]: "missing" if change == "delete" else "different"})


@case
def target_loses_a_key_during_the_comparison():
    compared = []

    def edit(_number, command):
        if b"STRLEN" in command:  # the first pass finds the target empty, and needs no sizes
            compared.append(first_key(command))
            if len(compared) == len(KEYS):
                call(target, "DEL", compared[0])
        return command

    with redis_server() as source, redis_server() as target, Proxy(target, edit) as proxy:
        run(source, KEYS)
        assert_equal(problems(source, proxy.port), {compared[0].decode(): "missing"})


@case
def replicas():
    with (redis_server("--repl-diskless-sync-delay", 0) as primary, redis_server() as target,
          redis_server("--replicaof", HOST, primary) as replica):
        run(primary, KEYS)
        wait_until(lambda: b"master_link_status:up" in call(replica, "INFO") and
                   call(replica, "DBSIZE") == len(KEYS), "the replica to catch up")
        call(replica, "ACL", "SETUSER", "u", "on", ">p", "~*", "+@all", "-@dangerous")
        for url in replica, f"u:p@{HOST}:{replica}":
            assert "WARNING: the source is a replica" in copy(url, target, "--dry-run").stderr
        disconnect = after_first_write(lambda _: call(replica, "REPLICAOF", HOST, free_port()))
        with Proxy(target, disconnect) as proxy:
            assert "without a link" in copy(replica, proxy.port, code=1).stderr
        for flags in [], ["--dry-run"], ["--verify-only"]:
            assert "without a link" in copy(replica, target, *flags, code=1).stderr
        call(replica, "REPLICAOF", "NO", "ONE")
        assert "WARNING" not in copy(replica, target).stderr


@cluster_case(on="ap")
def ap_node_without_its_peers(cluster):
    n1, _n2, n3 = cluster.nodes
    n1.redis("SET", "a", 1)
    n3.kill()
    wait_until(lambda: not all(peer["reachable"] for peer in n1.status()["peers"]), "a suspicion")
    with redis_server() as redis:
        assert "may be stale" in copy(n1.port, redis).stderr
        assert "target node cannot reach" in copy(redis, n1.port).stderr


@case(["info", "without_info"])
def shards(access):
    with (redis_server("--cluster-enabled", "yes", "--cluster-port", free_port()) as shard,
          redis_server() as other):
        call(shard, "CLUSTER", "ADDSLOTSRANGE", 0, 16383)
        wait_until(lambda: b"cluster_state:ok" in call(shard, "CLUSTER", "INFO"), "the slots")
        run(shard, [*KEYS, ("RPUSH", "list", *range(500))] + [NO_INFO] * (access == "without_info"))
        error = copy(shard, other).stderr
        assert "one shard" in error and "301 copied and verified" in error, error
        assert_equal("cannot be examined" in error, access == "without_info")
        assert "cannot be a Redis Cluster" in copy(other, shard, code=2).stderr


def named_commands(error, phrase):
    lists = re.findall(rf"(?m)^WARNING: .*{phrase}: ([-A-Z_., ]+?)(?:\. Use .*)?$", error)
    return {name for names in lists for name in names.split(", ")}


# Redis accepts all of these, in this order.
APPLICATION = """SET s 1; GET s; SETNX s 1; MSETNX a 1; HSETNX h f 1; RPUSH l 1; LPUSHX l 1;
    RPUSHX l 1; RENAMENX a b; WATCH s; UNWATCH; GETDEL b; GEOADD g 1 1 m; SETBIT bits 1 1; SORT l;
    OBJECT ENCODING s; RANDOMKEY; XADD x 1 f v; XGROUP CREATE x g 0; XINFO STREAM x; XLEN x; DEL x;
    CLIENT SETNAME app; CLIENT ID; CLIENT TRACKING OFF; CONFIG GET save; MEMORY USAGE s;
    MEMORY STATS; SCRIPT EXISTS 0; SCRIPT FLUSH; PUBSUB CHANNELS; COMMAND COUNT; FUNCTION LIST;
    SPOP set; SMOVE set other 1; BLPOP l 1; SLOWLOG GET; CLIENT NO-EVICT off; LASTSAVE"""


@node_case(MODES)
def dry_run_names_the_refused_commands(node, mode):
    commands = [command.split() for command in APPLICATION.split(";")]
    with redis_server() as source, redis_server() as other:
        run(source, commands)
        copy(source, node.port, "--dry-run")  # its own commands must not appear in the next run
        script = node.redis("SCRIPT", "LOAD", "return 1")
        error = copy(source, node.port, "--dry-run").stderr
        assert_equal(call(node.port, "SCRIPT", "EXISTS", script), [1])
        assert_equal(call(node.port, "KEYS", "*"), [])
        assert "WARNING" not in copy(source, other, "--dry-run").stderr
    connection = Connection(node.port)
    replies = [connection.call(*map(str.encode, command)) for command in commands]
    connection.close()
    refused = {" ".join(word for word in command[:2] if word.isupper())
               for command, (kind, _) in zip(commands, replies) if kind == b"-"}
    assert {"GEOADD", "CLIENT TRACKING"} <= refused and ("SETNX" in refused) == (mode == "ap")
    assert_equal(named_commands(error, "(?:target refuses|refuses [a-z]+ commands)"), refused)
    assert_equal(named_commands(error, "GT or LT"), {"SET"} if mode == "ap" else set())


@node_case(on="cp")
def dry_run_follows_the_keyspaces_of_the_keys(node):
    node.cli("keyspace", "create", "__capstan_db/1/", "--mode=ap")
    with redis_server() as source:
        run(source, [("SETNX", "lock", 1), ("EVAL", "return 1", 0)])
        assert "WARNING" not in copy(source, node.port, "--dry-run").stderr
        call(source, "MOVE", "lock", 1)
        error = copy(source, node.port, "--dry-run").stderr
        assert_equal(named_commands(error, '"__capstan_db/1/".*conditional commands'), {"SETNX"})
        assert_equal(named_commands(error, "scripts if they write"), {"EVAL"})


@node_case(on="cp")
def dry_run_names_settings_and_missing_statistics(node):
    with redis_server("--maxmemory", "1gb", "--maxmemory-policy", "allkeys-lru") as source:
        call(source, "FUNCTION", "LOAD",
             "#!lua name=library\nredis.register_function('f', function() return 1 end)")
        error = copy(source, node.port, "--dry-run").stderr
        assert "allkeys-lru" in error and "has functions" in error, error
        call(source, *NO_INFO)
        assert "commands cannot be examined" in copy(source, node.port, "--dry-run").stderr


@node_case(on="cp")
def pending_entry_without_a_consumer(node):
    """The proxy gives the reply of Redis 8.8 after `XNACK x g FAIL IDS 1 1-0`."""
    script = b"return {{'1-0', '', -1, 1}}"

    def release(_number, command):
        if b"XPENDING" not in command:
            return command
        reply = script if b"\r\n-\r\n" in command else b"return {}"
        return b"*3\r\n$4\r\nEVAL\r\n$%d\r\n%b\r\n$1\r\n0\r\n" % (len(reply), reply)

    with redis_server("--rename-command", "EVAL_RO", "") as source:
        run(source, [("XADD", "x", 1, "f", "v"), ("XGROUP", "CREATE", "x", "g", 0),
                     ("XREADGROUP", "GROUP", "g", "c", "STREAMS", "x", ">")])
        for flags in ["--dry-run"], []:
            with Proxy(source, release) as proxy:
                listed = copy(proxy.port, node.port, *flags, code=1).stdout
            assert listed.startswith("unsupported\t0\tx\t") and "XAUTOCLAIM" in listed, listed


if __name__ == "__main__":
    main()
