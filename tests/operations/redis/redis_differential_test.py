"""Sends the same random commands to Capstan and to Redis 7.0, and compares replies and keys.

Capstan may refuse a command if it applies nothing. It may also abort a transaction that Redis
would commit. Both are counted. Set CAPSTAN_SEED and CAPSTAN_COMMANDS for another run.
"""

import os
import random
import time
from collections import Counter, deque
from contextlib import ExitStack, closing
from dataclasses import dataclass

from cluster import Cluster, case, main, wait_until
from redis_generator import DATABASES, HOMES, KEYS, Generator
from redis_oracle import expect, is_error, is_refusal
from resp_wire import Connection, redis_server

SEED = int(os.environ.get("CAPSTAN_SEED", 1))
COMMANDS = {"short": 25_000, "long": 1_000_000}  # in each mode
COMMANDS_PER_STATE_CHECK = 300
COMMANDS_PER_LARGE_COLLECTION = 2_000
DIFFERENCES_MAX = 30

# Commands without a form in redis_generator.py, which the scenarios below send.
SCENARIO_COMMANDS = set("multi exec discard watch hello reset quit dbsize subscribe psubscribe "
                        "ssubscribe unsubscribe punsubscribe sunsubscribe".split())
SERVERS = {"cp": [], "ap": [], "ap_local": ["--conditions=local"]}
ALWAYS_REFUSED = {"cp": set(), "ap_local": set(),
                  "ap": set("watch setnx msetnx hsetnx renamenx lpushx rpushx".split())}
ALWAYS_FAILS = {"auth", "sentinel"}  # neither server has a password, and Redis is not a Sentinel

_CONTENTS = {b"string": [b"get"], b"hash": [b"hgetall"], b"set": [b"smembers"],
             b"zset": [b"zrange", b"0", b"-1", b"WITHSCORES"], b"list": [b"lrange", b"0", b"-1"]}
_OK, _QUEUED = (b"+", b"OK"), (b"+", b"QUEUED")


class Difference(Exception):
    def __init__(self, words, ours, theirs):
        super().__init__(f"{text_of(words)}\n    Capstan: {ours!r:.300}\n"
                         f"    Redis:   {theirs!r:.300}")
        self.words = words


def text_of(words):
    return " ".join(repr(word[:20])[2:-1] or '""' for word in words[:14])


@dataclass
class Transaction:
    commands: list
    end: bytes = b"exec"
    # No command changed the watched key. Redis aborts anyway after some writes that change nothing.
    may_commit: bool = False

    def wire(self):
        return [[b"multi"], *self.commands, [self.end]]


class Client:
    """One connection to each server."""

    def __init__(self, run):
        self.run = run
        self.connect()

    def connect(self):
        self.ours, self.theirs = (self.run.resources.enter_context(closing(Connection(port)))
                                  for port in self.run.ports)

    def send(self, *steps):
        """Pipelines commands and transactions to both servers, and returns Capstan's replies."""
        wires = [step.wire() if isinstance(step, Transaction) else [step] for step in steps]
        sent = [words for wire in wires for words in wire]
        replies = self.ours.pipeline(sent)
        ours, expectations = iter(replies), []
        for step, wire in zip(steps, wires):
            if isinstance(step, Transaction):
                expectations.append(self._expect_transaction(step, [next(ours) for _ in wire]))
            else:
                expectations.append(self._expect(step, next(ours)))
        self._verify(expectations, self.theirs.pipeline(
            [words for commands, _ in expectations for words in commands]))
        return replies

    @staticmethod
    def _verify(expectations, replies):
        theirs = iter(replies)
        for commands, verify in expectations:
            verify([next(theirs) for _ in commands])

    def _expect(self, words, ours):
        """Returns commands for Redis, and a function that verifies their replies."""
        commands, agrees = expect(words, ours)

        def verify(theirs):
            self.run.record(words, ours)
            if not agrees(*theirs):
                raise Difference(words, ours, theirs)
        return commands, verify

    def _expect_transaction(self, transaction, replies):
        run, result, wire = self.run, replies[-1], transaction.wire()
        if any(map(is_refusal, replies)):
            def verify_refused(_):
                run.counts["refused transactions"] += 1
                if transaction.end == b"exec" and not is_error(result):
                    raise Difference([b"exec"], replies, "a refusal must abort the transaction")
            return [[b"unwatch"]], verify_refused

        if transaction.end == b"discard" or is_error(result):
            def verify_queued(theirs):
                for words, mine, other in zip(wire, replies, theirs):
                    if mine != other:
                        raise Difference(words, mine, other)
                run.record(wire[-1], result)
            return wire, verify_queued

        if replies[:-1] != [_OK] + [_QUEUED] * len(transaction.commands):
            raise Difference([b"multi"], replies, "OK and QUEUED")
        aborted = result[1] is None
        expectations = [] if aborted else [
            self._expect(*pair) for pair in zip(transaction.commands, result[1], strict=True)]

        def verify(theirs):
            run.record([b"multi"], _OK)
            run.record([b"exec"], _OK)
            if aborted and theirs[-1][1] is not None:
                run.counts["aborts that Redis would commit"] += 1
            elif (result[0], aborted) != (theirs[-1][0], theirs[-1][1] is None):
                raise Difference([b"exec"], result, theirs[-1])
            elif aborted:
                run.counts["aborts"] += 1
            else:
                self._verify(expectations, theirs[-1][1])
        unwatch = [[b"unwatch"]] if transaction.may_commit and not aborted else []
        queued = [words for commands, _ in expectations for words in commands]
        return [*unwatch, [b"multi"], *queued, [b"exec"]], verify


class Run:
    def __init__(self, mode, ports, resources):
        self.mode, self.ports, self.resources = mode, ports, resources
        self.rng = random.Random(SEED)
        self.counts, self.succeeded, self.refused = Counter(), Counter(), Counter()
        self.history = deque(maxlen=5_000)
        self.differences = {}  # the first one of each command
        self.clients = [Client(self), Client(self)]
        first = self.clients[0]
        ours, theirs = ({row[1][0][1].decode() for row in connection.call(b"command")[1]}
                        for connection in (first.ours, first.theirs))
        # lua_test.py and streams_test.py compare the others.
        self.names = {x for x in ours & theirs if not x.startswith(("eval", "script", "x"))}
        self.generator = Generator(self.rng, self.names)
        missing = self.names - self.generator.names - SCENARIO_COMMANDS
        assert not missing, f"add a form to redis_generator.py for {sorted(missing)}"

    def record(self, words, reply):
        self.history.append((words, reply))
        self.counts["commands"] += 1
        if not is_error(reply):
            self.succeeded[words[0].decode()] += 1
        elif is_refusal(reply):
            self.refused[words[0].decode()] += 1

    def execute(self, commands):
        scenarios = {self.pipeline: 100, self.watch: 60, self.expire: 6, self.iterate: 3,
                     self.change_protocol: 6, self.subscribe: 1, self.reconnect: 1}
        self.clients[1].send([b"hello", b"3"])
        first_scenarios, next_check, next_large = list(scenarios), 0, 0
        while self.counts["commands"] < commands and len(self.differences) < DIFFERENCES_MAX:
            client, other = self.rng.sample(self.clients, 2)
            scenario = (first_scenarios.pop() if first_scenarios else
                        self.rng.choices(list(scenarios), scenarios.values())[0])
            try:
                database = self.rng.choice(DATABASES)
                for each in self.clients:
                    each.send([b"select", database])
                if self.counts["commands"] >= next_large:
                    next_large += COMMANDS_PER_LARGE_COLLECTION
                    client.send(*self.generator.large_collection())
                scenario(client, other)
                if self.counts["commands"] >= min(next_check, commands):
                    next_check = self.counts["commands"] + COMMANDS_PER_STATE_CHECK
                    self.compare_keys(client)
            except Difference as difference:
                self.report(difference)

    def report(self, difference):
        """Records a difference with the commands that led to it, and empties both servers."""
        keys = set(difference.words[1:]) & {*KEYS, b"lex"}
        before = [f"      {text_of(words)} -> {reply!r:.80}" for words, reply in self.history
                  if not keys or keys.intersection(words)]
        self.differences.setdefault(difference.words[0], "\n".join(
            [f"command {self.counts['commands']}: {difference}", "    after:", *before[-20:]]))
        for client in self.clients:
            for connection in client.ours, client.theirs:
                connection.pipeline([[b"unwatch"], [b"flushall"]])
        self.history.clear()

    def step(self):
        if self.rng.random() < 0.97:
            return self.generator.command()
        return self.transaction()

    def transaction(self):
        commands = [self.generator.command() for _ in range(self.rng.randrange(6))]
        return Transaction(commands, b"exec" if self.rng.random() < 0.9 else b"discard")

    # ---- Scenarios

    def pipeline(self, client, _other):
        steps = []
        for _ in range(self.rng.randint(1, 100)):
            steps.append(step := self.step())
            # A wrong TTL is often overwritten before the next comparison of all keys.
            if isinstance(step, list) and self.rng.random() < 0.1:
                steps += [[b"pexpiretime", word] for word in step[1:3] if word in KEYS]
        client.send(*steps)

    def watch(self, client, other):
        """One client changes a watched key, or another key, before the other runs EXEC."""
        changes = [self.generator.command() for _ in range(self.rng.randint(1, 3))]
        named = [word for words in changes for word in words if word in KEYS]
        key = self.rng.choice(named or KEYS)
        reads = [[name, key, *options] for name, *options
                 in [*_CONTENTS.values(), [b"pfcount"], [b"pexpiretime"]]]
        if is_refusal(client.send([b"watch", key])[0]):
            unguarded = client.ours.pipeline([[b"multi"], [b"del", key], [b"exec"]])[-1]
            assert is_error(unguarded) and unguarded[1].startswith(b"EXECABORT"), unguarded
            return
        writer = self.rng.choice([other, other, other, client])
        changes = [words for words in changes if words[0] != b"select"]  # `reads` needs the key
        states = [writer.ours.pipeline(reads)]
        for words in changes:
            writer.send(words)
            states.append(writer.ours.pipeline(reads))
        transaction = self.transaction()
        transaction.may_commit = states.count(states[0]) == len(states)
        client.send(transaction)

    def expire(self, client, other):
        """Keys expire while no command runs. The next commands race with the background expiry."""
        ttl = self.rng.randint(5, 20)
        commands = {words[1]: words for words in (self.generator.short_ttl(ttl) for _ in range(4))}
        client.send(*commands.values())
        watches = self.mode != "ap" and self.rng.random() < 0.2
        time.sleep((ttl + 5) / 1000)
        if self.mode == "cp":  # its clock advances with the ticks of the leader
            reads = [[b"pttl", key] for key in commands]
            wait_until(lambda: not any(0 <= int(left) <= 1000 for _, left
                                       in client.ours.pipeline(reads)), "the keys to expire", 5)
        if watches:
            client.send([b"watch", *commands], self.transaction())
        self.counts["expiry rounds"] += 1
        self.pipeline(other, client)

    def iterate(self, client, _other):
        """A complete iteration with a small COUNT, on alternating connections, finds everything."""
        name, kind = self.rng.choice([(b"scan", None), (b"hscan", "hash"), (b"sscan", "set"),
                                      (b"zscan", "zset")])
        start = [name, self.rng.choice(HOMES[kind])] if kind else [name]
        whole = client.send([*start, b"0", b"COUNT", b"10000"])[0]
        if is_error(whole):
            return
        expected, found, cursor = whole[1][1][1], [], b"0"
        count = b"%d" % (self.rng.randint(1, 4) + len(expected) // 10)
        while True:
            (_, cursor), (_, part) = self.rng.choice(self.clients).ours.call(
                *start, cursor, b"COUNT", count)[1]
            found += part
            if cursor == b"0":
                break
        if sorted(found) != sorted(expected):
            raise Difference([*start, b"COUNT", count], found, expected)

    def change_protocol(self, client, _other):
        client.send(self.rng.choice([[b"hello", b"2"], [b"hello", b"3"], [b"hello", b"3"],
                                     [b"hello"], [b"hello", b"4"]]))

    def subscribe(self, client, _other):
        for prefix in b"", b"p", b"s":
            channel = b"__keyspace@0__:unused"
            client.send([prefix + b"subscribe", channel], [b"ping"], [b"get", b"unused"],
                        [prefix + b"unsubscribe", channel], [prefix + b"unsubscribe"])

    def reconnect(self, client, other):
        other.send([b"reset"])
        client.send([b"quit"])
        assert client.ours.at_end()
        client.ours.close()
        client.theirs.close()
        client.connect()

    # ---- State

    def compare_keys(self, client):
        """Compares all keys, and deletes some that keep a type from using its own key."""
        counted = self.counts["commands"]
        keys = [key for _, key in client.send([b"keys", b"*"])[0][1]]
        types = client.send(*([b"type", key] for key in keys))
        heads = client.theirs.pipeline([[b"getrange", key, b"0", b"3"] for key in keys])
        reads, foreign = [], []
        for key, (_, kind), (_, head) in zip(keys, types, heads):
            name, *options = [b"pfcount"] if head == b"HYLL" else _CONTENTS[kind]
            reads += [[name, key, *options], [b"pexpiretime", key]]
            if key not in HOMES["hll" if head == b"HYLL" else kind.decode()]:
                foreign.append(key)
        for words, reply in zip(reads, client.send(*reads)):
            if is_error(reply):
                raise Difference(words, reply, "the contents")
        # Both servers count an expired key until they have deleted it.
        if self.counts["state checks"] % 10 == 0:
            wait_until(lambda: client.ours.call(b"dbsize") == (b":", b"%d" % len(keys)), "DBSIZE")
            self.succeeded["dbsize"] += 1
        if foreign := [key for key in foreign if self.rng.random() < 0.7]:
            client.send([b"del", *foreign])
        self.counts["commands"] = counted
        self.counts["state checks"] += 1


@case(COMMANDS, SERVERS, sample=lambda length, _: length == "short")
def agrees_with_redis(length, mode):
    commands = int(os.environ.get("CAPSTAN_COMMANDS", COMMANDS[length]))
    flags = ["--durability=none", "--auto-compaction-retention=10s", *SERVERS[mode]]
    with ExitStack() as resources:
        redis_port = resources.enter_context(redis_server())
        cluster = resources.enter_context(Cluster(mode[:2], size=1, flags=flags))
        run = Run(mode, (cluster.nodes[0].port, redis_port), resources)
        run.execute(commands)
    print(f"{mode}, seed {SEED}: {len(run.names)} kinds, {dict(run.counts)}\n"
          f"  {run.refused.total()} refusals: {dict(run.refused.most_common())}")
    assert not run.differences, "\n".join([f"seed {SEED}", *run.differences.values()])
    unused = run.names - set(run.succeeded) - ALWAYS_REFUSED[mode] - ALWAYS_FAILS
    assert not unused, f"these commands never succeeded: {sorted(unused)}"
    assert run.refused.total() < run.counts["commands"] * (0.15 if mode == "ap" else 0.03)
    assert run.counts["aborts that Redis would commit"] <= run.counts["aborts"] / 2


main()
