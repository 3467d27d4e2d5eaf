"""Two clusters behind twemproxy and HAProxy, with the commands and files of docs/sharding.md."""

import contextlib
import fnmatch
import hashlib
import os
import re
import signal
import socket
import tempfile
import time
from pathlib import Path

import redis

from programs import Server, downloaded, run
from api_samples import KEY_SLOTS, REDIS, Values
from cluster import (DEADLINE, HOST, MODES, Node, Refused, assert_equal, case, eventually_equal,
                     main, options, wait_until)
from kube_model import Loop
from shards import PAGE, blocks, two_shards

START_NODES, ADD_USERS, START_PROXIES, SESSION = blocks("sh")
PORT, PASSWORD, ROOT_LOGIN = 7000, "rabbit", ("root", "sesame")
SETUPS = {"cp": ["cp"], "ap": ["ap", "--consistency=quorum"], "ap_local": ["ap"]}
FAILOVER_FLAGS = re.findall("--redis-failover", START_NODES)
REFUSED_FORMS = {"expire <key> <ttl> GT", "command DOCS {get}"}
KEYS = [f"user:{number}" for number in range(1000)]
TTL = 3600
# A random choice has only one candidate.
FILL = ["set <string> old", "set <counter> 5", "hset <hash> n 1", "sadd <set> member",
        "pfadd <hll> a", "zadd <zset> 1 member", "rpush <list> a member b"]


def prepare(directory):
    """Saves the page's files, and returns the environment for its commands."""
    for text in blocks("haproxy") + blocks("yaml"):
        (directory / text.split()[1]).write_text(text)
    (directory / "capstan").symlink_to(Path(options.program).resolve())
    usr = downloaded("proxies") / "usr"
    return {"PATH": f"{directory}:{usr}/sbin:{os.environ['PATH']}",
            "LD_LIBRARY_PATH": ":".join(map(str, [usr / "lib", *usr.glob("lib/*-linux-*")]))}


class Proxy(Server):
    def __init__(self, name, port, directory, env):
        command = re.search(rf"^{name} [^>&]*", START_PROXIES, re.MULTILINE)[0]
        super().__init__(name, directory, command.split(), env)
        self._port = port

    def wait_ready(self):
        wait_until(lambda: self.check_running() and socket.create_connection((HOST, self._port)),
                   f"{self.name} to listen").close()


class Pool(Node):
    """Sends a node's Redis calls to twemproxy."""

    def __init__(self, shards):
        super().__init__(shards[0], "pool")
        self.port, self.shards = PORT, shards

    def connect(self, login=(PASSWORD,), **keywords):
        return super().connect(login, **keywords)

    def tags(self):
        """Returns a hash tag for each shard."""
        self.pipeline(("SET", f"{{{number}}}", "") for number in range(20))
        return [wait_until(lambda: shard.nodes[0].redis("KEYS", "{*}"))[0] for shard in self.shards]


@contextlib.contextmanager
def behind_haproxy(setup, *flags):
    """Yields the Pool and its twemproxy, which is not started yet."""
    with two_shards(*SETUPS[setup], *flags) as shards:
        directory = shards[0].directory
        env = prepare(directory)
        run(directory, "bash", "-ec", ADD_USERS, env=env)
        for shard in shards:
            shard.login = ROOT_LOGIN
            shard.wait_ready()
        with Proxy("haproxy", PORT + 2, directory, env):
            yield Pool(shards), Proxy("nutcracker", PORT, directory, env)


@contextlib.contextmanager
def running_pool(setup, *flags):
    with behind_haproxy(setup, *FAILOVER_FLAGS, *flags) as (pool, twemproxy), twemproxy:
        yield pool


def is_refused(pool, *command):
    try:
        pool.redis(*command, check=False)
    except redis.ConnectionError:
        return True
    return False


def is_proxy_error(reply):
    return bool(re.match("ERR (Connection|Broken pipe|unknown$)", str(reply)))


@case(MODES)
def example_prints_the_documented_replies(mode):
    start = START_NODES.replace("--mode=cp", re.search(rf"`(--mode={mode}.*?)`", PAGE)[1])
    script = "trap 'kill $(jobs -p); wait' EXIT\n" + start + ADD_USERS + START_PROXIES + SESSION
    with tempfile.TemporaryDirectory() as directory:
        output = run(directory, "timeout", str(0.9 * DEADLINE), "bash", "-ec", script,
                     env=prepare(Path(directory)))
    expected = re.findall("# (.*)", SESSION)
    assert_equal(output.splitlines()[-len(expected):], expected)


def forms_of(name):
    if name.startswith("evalsha"):
        return [f"{name} {'0' * 40} 1 <string>"]
    return REDIS[name]


def matches_direct_connection(pool, tags, form):
    """Returns for each shard whether the form has the same reply and effect without the proxies."""
    results = []
    for shard, tag in zip(pool.shards, tags):
        values = Values(tag)
        command = values.command(form)
        keys = [tag + slot for slot in KEY_SLOTS if values.value(slot) in command] or [tag + "key"]
        fill = [words for words in map(values.command, FILL) if words[1] in command]
        commands = [("DEL", *keys), *fill, command,
                    *((read, key) for key in keys for read in ("TYPE", "GET"))]
        proxied, direct = (repr(server.pipeline(commands, check=False)[1:])
                           for server in (pool, shard.nodes[0]))
        results.append(proxied == direct)
    return results


class SpanningValues(Values):
    """Repeats each group twice. Only the first key is in the first shard."""

    def __init__(self, tags):
        super().__init__("/")
        self._tags, self.key_count = tags, 0

    def repeats(self, make):
        return [make(), make()]

    def value(self, slot):
        if slot not in ("key", *KEY_SLOTS):
            return super().value(slot)
        self.key_count += 1
        return self._tags[self.key_count > 1].encode() + super().value(slot)


def routing(pool, tags, name):
    """Returns a command's row in the page's table. The second shard must be down."""
    form = forms_of(name)[0]
    if name.startswith("eval"):
        form = form.replace(" 1 <string>", " # {<string>}")
    values = SpanningValues(tags)
    command = values.command(form)
    if values.key_count < 2:
        return "Forwarded"
    is_split = is_proxy_error(pool.redis(*command, check=False))
    return "Split by key" if is_split else "Sent to the first key's shard"


def documented_handling(names):
    table = dict.fromkeys(names, "Forwarded")
    for row, cell in re.findall(r"^\| ([^|]+) \| (`.*`) \|$", PAGE, re.MULTILINE):
        for pattern in re.findall("`(.*?)`", cell.lower()):
            assert fnmatch.filter(names, pattern), f"{pattern} matches no command"
            table |= dict.fromkeys(fnmatch.filter(names, pattern), row.split(":")[0])
    return table


@case(MODES)
def every_command_is_handled_as_documented(mode):
    with running_pool(mode, "--durability=none") as pool:
        tags = pool.tags()
        names = [row[0] for row in pool.shards[0].nodes[0].redis("COMMAND")]
        actual = dict.fromkeys(["auth", "ping", "quit"], "Answered by twemproxy")
        for name in sorted(names - actual.keys()):
            if all(is_refused(pool, *Values(tags[0]).command(form)) for form in forms_of(name)):
                actual[name] = "Refused"
                continue
            for form in forms_of(name):
                if form in REFUSED_FORMS:
                    assert is_refused(pool, *Values(tags[0]).command(form)), form
                    continue
                matches = matches_direct_connection(pool, tags, form)
                assert any(matches), form
                if not all(matches):
                    actual[name] = "Misrouted"
        pool.shards[1].kill()
        actual |= {name: routing(pool, tags, name) for name in sorted(names - actual.keys())}
        assert_equal(sorted(actual.items() - documented_handling(names).items()), [])

        pool.shards[0].kill()
        assert_equal(pool.redis("PING"), "PONG")
        for command in [("PING", "text"), ("AUTH", "default", PASSWORD), ("QUIT",)]:
            assert is_refused(pool, *command), command


@case(MODES)
def passwords_permissions_and_ttls_apply(mode):
    with running_pool(mode, "--auth-token-ttl=2s") as pool:
        tags = pool.tags()
        replies = pool.pipeline([("AUTH", "wrong"), ("GET", tags[0])], login=False, check=False)
        assert_equal([str(reply).split()[0] for reply in replies], ["ERR", "NOAUTH"])
        pool.pipeline(("SET", tag, "1", "EX", 1) for tag in tags)
        time.sleep(4)  # twemproxy never repeats its login, which must outlast an idle token
        assert_equal(pool.redis("MGET", *tags), [None, None])

        pool.shards[1].nodes[0].cli("user", "revoke", "default", "app")
        wait_until(lambda: "NOPERM" in str(pool.redis("GET", tags[1], check=False)), "NOPERM")
        assert_equal(str(pool.redis("MGET", *tags, check=False)), "ERR Invalid argument")
        assert_equal(pool.redis("SET", tags[0], "1"), "OK")


class Writer(Loop):
    """Writes to one shard. A write that returns an error may be applied once or not at all."""

    def __init__(self, pool, tag):
        super().__init__(self._write, pause=0.02)
        self._pool, self._counter = pool, tag + "counter"
        self._connection = pool.connect()  # a failover must not close it
        self._attempts = self._increments = 0
        self.acknowledged, self.errors = [], []

    def _write(self):
        self._attempts += 1
        key = f"{self._counter}/{self._attempts}"
        self._connection.send_packed_command(self._connection.pack_commands(
            [("SET", key, key, "EX", TTL), ("INCR", self._counter)]))
        replies = [self._connection.read_response() for _ in range(2)]
        self.errors += [str(reply) for reply in replies if isinstance(reply, Refused)]
        self._increments += isinstance(replies[1], int)
        if replies[0] == "OK":
            self.acknowledged.append(key)

    def await_writes(self):
        target = len(self.acknowledged) + 30

        def reached():
            assert len(self.acknowledged) >= target, self._error or self.errors[-1:]
            return True
        wait_until(reached, "further writes")

    def check(self):
        keys, increments = list(self.acknowledged), self._increments
        assert_equal(self._pool.pipeline(("GET", key) for key in keys), keys)
        assert all(0 < ttl <= TTL for ttl in self._pool.pipeline(("TTL", key) for key in keys))
        assert increments <= int(self._pool.redis("GET", self._counter)) <= self._attempts
        return True


def node_in_use(shard):
    def find():
        nodes = [node for node in shard.nodes if "user=default" in node.redis("CLIENT", "LIST")]
        return len(nodes) == 1 and nodes[0]
    return wait_until(find, "twemproxy's connection")


@contextlib.contextmanager
def killed(node):
    node.kill()
    yield
    node.start()


@contextlib.contextmanager
def isolated(node):
    node.cluster.partition(node)
    yield
    node.cluster.heal()


@contextlib.contextmanager
def paused(node):
    node.signal(signal.SIGSTOP)
    yield
    node.signal(signal.SIGCONT)


@case(list(SETUPS))
def failover_keeps_acknowledged_writes(setup):
    faults = [(fault, node_in_use) for fault in (killed, isolated, paused)]
    if setup == "cp":
        faults += [(fault, lambda shard: shard.leader()) for fault in (killed, isolated)]
    with running_pool(setup) as pool:
        shard, tags = pool.shards[0], pool.tags()
        with Writer(pool, tags[0]) as writer, Writer(pool, tags[1]) as bystander:
            for fault, choose in faults:
                writer.await_writes()
                with fault(choose(shard)):
                    writer.await_writes()
                    if setup != "ap_local":
                        writer.check()
                shard.wait_ready()
                shard.wait_connected()
            shard.crash_and_restart()
            writer.await_writes()
        shard.wait_converged()
        writer.check()
        bystander.check()
        assert_equal(bystander.errors, [])
        assert_equal([error for error in writer.errors if "NOAUTH" in error], [])
        print(f"  {len(writer.acknowledged)} keys acknowledged, {len(writer.errors)} errors")


@case(["documented", "without_failover"])
def login_without_a_quorum(flags):
    """twemproxy connects straight to a node, as if HAProxy had missed the outage."""
    with behind_haproxy("cp", *FAILOVER_FLAGS * (flags == "documented")) as (pool, twemproxy):
        node = pool.shards[0].nodes[0]
        file = twemproxy.directory / "nutcracker.yml"
        file.write_text(re.sub(f"{HOST}:700[12]", node.address, file.read_text()))
        with twemproxy:
            with isolated(node):
                assert isinstance(pool.redis("GET", "key", check=False), Refused)
            pool.shards[0].wait_ready()
            eventually_equal(lambda: str(pool.redis("SET", "key", 1, check=False)).split()[0],
                             "OK" if flags == "documented" else "NOAUTH")


@case
def unreplicated_write_is_missing_until_its_node_returns():
    with running_pool("ap_local") as pool:
        key = pool.tags()[0] + "key"
        node = node_in_use(pool.shards[0])
        pool.shards[0].partition(node)
        pool.redis("SET", key, "1")
        with killed(node):
            eventually_equal(lambda: pool.redis("GET", key), None)
        eventually_equal(lambda: pool.redis("GET", key), "1")


@case
def commands_do_not_span_shards():
    with running_pool("cp") as pool:
        first, second = pool.tags()
        script = "return redis.call('SET', KEYS[2], redis.call('INCR', KEYS[1]))"
        digest = hashlib.sha1(script.encode()).hexdigest()
        pool.redis("EVAL", script, 2, first + "n", first + "copy")
        pool.redis("EVALSHA", digest, 2, first + "n", second + "copy")
        assert_equal(pool.redis("MGET", first + "copy", second + "copy"), ["1", None])
        assert_equal(pool.shards[0].nodes[0].redis("GET", second + "copy"), "2")
        assert "NOSCRIPT" in str(pool.redis("EVALSHA", digest, 1, second, check=False))
        assert is_refused(pool, "EVAL", "return 1", 0)

        pool.shards[1].kill()
        for value in "12345":  # more failures than twemproxy needs to eject a server
            assert is_proxy_error(pool.redis("MSET", first, value, second, value, check=False))
            assert_equal(pool.redis("GET", first), value)
        pool.shards[1].start()
        eventually_equal(lambda: pool.redis("MGET", first, second), ["5", ""])


@case
def keys_are_divided_and_do_not_move_to_a_new_shard():
    with behind_haproxy("cp") as (pool, twemproxy):
        def stored():
            return [shard.nodes[0].redis("KEYS", "*") for shard in pool.shards]

        file = twemproxy.directory / "nutcracker.yml"
        both = file.read_text()
        file.write_text(re.sub(".* shard2\n", "", both))
        with twemproxy:
            pool.pipeline(("SET", key, key) for key in KEYS)
        file.write_text(both)
        with twemproxy:
            missing = [key for key, value in zip(KEYS, pool.redis("MGET", *KEYS)) if value != key]
            assert 0.4 < len(missing) / len(KEYS) < 0.6, len(missing)
            pool.pipeline(("SET", key, key) for key in KEYS)
        assert_equal(list(map(set, stored())), [set(KEYS), set(missing)])


main()
