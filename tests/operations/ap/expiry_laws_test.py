"""The laws of AP keys (crdt/key/key.h) on three nodes, in outages that outlast a TTL."""

import contextlib
import functools
import itertools
import json
import signal
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from cluster import (DEADLINE, Cluster, Refused, assert_equal, case, eventually_equal, main,
                     wait_until)
from data_types import DATA_TYPES, DataType, command
from model import FAR_DEADLINE_MS, now_ms

TYPES = DATA_TYPES | {
    "member": DataType("SADD KEY m", "SMEMBERS KEY", sorted, lambda _: ["m"]),
    "score": DataType("ZINCRBY KEY # m", "ZSCORE KEY m", int, sum),
    "hash_float": DataType("HINCRBYFLOAT KEY n #.25", "HGET KEY n", float,
                           DATA_TYPES["float_counter"].expected),
}
# The types that are stored in counter slots, with the command that removes their only element.
COUNTED = {"member": "SREM KEY m", "counter": "DEL KEY", "float_counter": "DEL KEY",
           "score": "ZREM KEY m", "hash_counter": "HDEL KEY n", "hash_float": "HDEL KEY n"}
ABSENT, NO_TTL = -2, -1  # replies of PEXPIRETIME


class TooSlow(Exception):
    """A step has missed a deadline or its quorum, so the history is not the intended one."""


@contextlib.contextmanager
def requiring_quorum():
    """A node that stalls for 250 ms is unreachable, so a busy machine can take a quorum away."""
    try:
        yield
    except Refused as error:
        if str(error).split()[0] in ("CLUSTERDOWN", "UNKNOWN"):
            raise TooSlow from error
        raise


def history(*axes, level="local", **keywords):
    """A case that receives a cluster and a TTL in ms. After TooSlow, it runs with twice the TTL."""
    def register(function):
        @functools.wraps(function)
        def run(*values):
            for ttl in 2000, 4000, 8000, 16_000:
                with (contextlib.suppress(TooSlow),
                      Cluster("ap", flags=[f"--consistency={level}"]) as cluster):
                    wait_until(lambda: all(x["cluster_version"] == x["max_cluster_version"]
                                           for x in statuses(cluster)), "the cluster version")
                    with requiring_quorum() if level == "quorum" else contextlib.nullcontext():
                        return function(cluster, ttl, *values)
            raise AssertionError(f"the machine is too slow for a TTL of {ttl} ms")
        return case(*axes, **keywords)(run)
    return register


def require_before(deadline):
    if now_ms() > deadline - 100:
        raise TooSlow


def sleep_until(moment):
    time.sleep(max(0, moment - now_ms()) / 1000)


def statuses(cluster):
    return [node.status() for node in cluster.running()]


def keys_of(types, copies, prefix=""):
    """Maps key names to their types, which alternate."""
    return {f"{prefix}{kind}/{number}": kind for number in range(copies) for kind in types}


def write(node, keys, number, deadline=None, step=0):
    """Writes one round. The deadline is in the same transaction, and grows by `step` per key."""
    commands = []
    for index, (key, kind) in enumerate(keys.items()):
        update = command(TYPES[kind].update, key, number)
        commands += ([["MULTI"], update, ["PEXPIREAT", key, deadline + step * index], ["EXEC"]]
                     if deadline else [update])
    replies = node.pipeline(commands)
    assert_equal([x for reply in replies if isinstance(reply, list) for x in reply
                  if isinstance(x, Refused)], [])


def set_deadline(node, keys, deadline):
    return node.pipeline(("PEXPIREAT", key, deadline) for key in keys)


def wait_expired(node, keys, deadline):
    sleep_until(deadline)
    eventually_equal(lambda: node.redis("EXISTS", *keys), 0, f"the expiry on {node}")


def differences(node, keys, rounds, deadline):
    """Reads each key once, and returns those that lack the rounds or the deadline."""
    values = node.pipeline(command(TYPES[kind].read, key) for key, kind in keys.items())
    deadlines = node.pipeline(("PEXPIRETIME", key) for key in keys)
    return [(key, value, its) for (key, kind), value, its in zip(keys.items(), values, deadlines)
            if value is None or its != deadline
            or TYPES[kind].decode(value) != TYPES[kind].expected(rounds)]


def wait_settled(cluster):
    """Waits for the end of replication and of garbage collection."""
    def settled():
        states = {(x["vector"], x["digest"], x["tombstones"]) for x in statuses(cluster)}
        assert len(states) == 1 and states.pop()[2] == 0, statuses(cluster)
        return True

    wait_until(settled, "the nodes to converge without tombstones", pause_max=0.1)
    assert not any(x["divergence_alarm"] for x in statuses(cluster))


def assert_everywhere(cluster, keys, rounds, deadline):
    wait_settled(cluster)
    for node in cluster.nodes:
        eventually_equal(lambda: differences(node, keys, rounds, deadline), [], f"keys on {node}")


def assert_nothing_remains(cluster):
    wait_settled(cluster)
    for node in cluster.nodes:
        eventually_equal(lambda: node.pipeline([("KEYS", "*"), ("DBSIZE",)]), [[], 0],
                         f"{node} to be empty")


# ---- Background work is not a client's write

@history(level="quorum")
def a_removal_stays_while_a_member_returns(cluster, _ttl):
    (n1, n2, n3), keys = cluster.nodes, keys_of(COUNTED, 100)
    n3.stop()
    write(n2, keys, 1, now_ms() + 1000)
    for node in n1, n2:
        eventually_equal(lambda: node.redis("DBSIZE"), 0)
    write(n1, keys, 2)
    eventually_equal(lambda: n2.redis("DBSIZE"), len(keys))
    # More removals are then concurrent with the garbage collection on n1.
    n1.lab("delay", to=[n2.name], delay_micros=200_000, for_micros=600_000_000)
    n3.start()
    removals = [command(COUNTED[kind], key) for key, kind in keys.items()]
    for first in range(0, len(removals), 12):
        assert_equal(n2.pipeline(removals[first:first + 12]), [1] * 12)
        time.sleep(0.04)
    cluster.heal()
    assert_nothing_remains(cluster)


# ---- If every write had a TTL, nothing remains

@history(["counted", "all_types"],
         sample=lambda types: types == "counted")
def a_reused_key_ends_with_deadlines_around_the_heal(cluster, ttl, types):
    n1, n2, n3 = cluster.nodes
    keys = keys_of(COUNTED, 60) if types == "counted" else keys_of(TYPES, 20)
    cluster.partition(n3)
    write(n2, keys, 1, now_ms() + 1000)
    for node in n1, n2:
        eventually_equal(lambda: node.redis("DBSIZE"), 0)
    first = now_ms() + ttl
    for node in n1, n3:
        write(node, keys, 2, first, step=5)
    require_before(first)
    sleep_until(first + 400)
    cluster.heal()
    sleep_until(first + 5 * len(keys))
    assert_nothing_remains(cluster)


@history()
def a_deleted_renewal_restores_no_expired_write(cluster, _ttl):
    """n2 meets the renewal of n3 before the delete of n1."""
    n1, n2, n3 = cluster.nodes
    keys = {}
    for creator, deadline in itertools.product(cluster.nodes, [None, FAR_DEADLINE_MS]):
        keys |= (created := keys_of(TYPES, 1, f"{creator}/{deadline}/"))
        write(creator, created, 3, deadline)
    cluster.wait_converged()
    cluster.partition(n2)
    write(n2, keys, 2, deadline := now_ms() + 1000)
    assert_equal(set_deadline(n3, keys, FAR_DEADLINE_MS + 1), [1] * len(keys))
    eventually_equal(lambda: differences(n1, keys, [3], FAR_DEADLINE_MS + 1), [])
    cluster.partition(n1)
    assert_equal(n1.redis("DEL", *keys), len(keys))
    wait_expired(n2, keys, deadline + 3000)  # n2 has then freed the values
    n2.lab("heal")
    wait_until(lambda: n2.status()["digest"] == n3.status()["digest"], "n2 and n3 to converge")
    cluster.heal()
    assert_nothing_remains(cluster)


@history()
def an_expiry_takes_only_the_increments_that_it_has_seen(cluster, ttl):
    """The deadlines lie in the last 1.5 s of the partition."""
    (n1, _, n3), keys = cluster.nodes, keys_of(COUNTED, 50)
    write(n3, keys, 1)
    cluster.wait_converged()
    cluster.partition(n3)
    write(n3, keys, 2)
    first = now_ms() + ttl // 2
    n1.pipeline(("PEXPIREAT", key, first + 5 * index) for index, key in enumerate(keys))
    require_before(first)
    wait_expired(n1, keys, first + 5 * len(keys))
    cluster.heal()
    assert_everywhere(cluster, keys, [2], NO_TTL)


@history()
def a_losing_string_keeps_no_expired_key_stored(cluster, ttl):
    n1, _, n3 = cluster.nodes
    lease = n3.api("lease_grant", ttl=900)["lease"]
    cluster.wait_converged()
    cluster.partition(n3)
    losers = ["SET KEY a EX 900", "SET KEY a", "SETEX KEY 900 a", "PSETEX KEY 900000 a"]
    keys = {f"k{number}": losers[number % len(losers)] for number in range(48)}
    n3.pipeline(command(loser, key) for key, loser in keys.items())
    n3.api("put", key="leased", value="a", lease=lease)
    keys = [*keys, "leased"]
    time.sleep(0.05)  # the next writes have later timestamps
    deadline = now_ms() + ttl
    n1.pipeline(("SET", key, "b", "PXAT", deadline) for key in keys)
    cluster.heal()
    cluster.wait_converged()
    values = [node.redis("MGET", *keys) for node in cluster.nodes]
    require_before(deadline)
    assert_equal(values, [["b"] * len(keys)] * 3)
    sleep_until(deadline)
    assert_nothing_remains(cluster)


# ---- A read does not depend on background work

@history(["pause", "kill"], level="quorum")
def a_returning_node_reads_every_quorum_write(cluster, ttl, outage):
    (n1, _, n3), keys = cluster.nodes, keys_of(TYPES, 12 if outage == "pause" else 60)
    write(n1, keys, 1)
    set_deadline(n1, keys, deadline := now_ms() + ttl)
    cluster.wait_converged()
    if outage == "pause":
        n3.signal(signal.SIGSTOP)
    else:
        n3.kill()
    require_before(deadline)
    wait_expired(n1, keys, deadline)
    write(n1, keys, 2)
    time.sleep(2)  # the peers now treat n3 as unreachable
    if outage == "pause":
        n3.signal(signal.SIGCONT)
    else:
        n3.start(wait=False)
        wait_until(lambda: n3.check_running() and n3.ready(), "n3 to be ready", pause_max=0.005)
    wrong, = wait_until(lambda: [differences(n3, keys, [2], NO_TTL)], "reads without a refusal")
    assert not wrong, f"{len(wrong)} of {len(keys)} keys are wrong: {wrong[:10]}"
    assert_everywhere(cluster, keys, [2], NO_TTL)


# ---- A command deletes only if its result says so

# The commands that would replace KEY if they succeeded, and their replies. `text` is a string.
FAILURES = {
    "RENAME missing KEY": "ERR no such key",
    "COPY missing KEY REPLACE": 0,
    "SET KEY v EX 0": "ERR invalid expire time",
    "SETEX KEY 0 v": "ERR invalid expire time",
    "SUNIONSTORE KEY text": "WRONGTYPE",
    "SINTERSTORE KEY text": "WRONGTYPE",
    "SDIFFSTORE KEY text": "WRONGTYPE",
    "ZUNIONSTORE KEY 1 text": "WRONGTYPE",
    "ZINTERSTORE KEY 1 text": "WRONGTYPE",
    "ZDIFFSTORE KEY 1 text": "WRONGTYPE",
    "SMOVE missing KEY m": 0,
    "LMOVE missing KEY LEFT LEFT": None,
}


@history()
def a_failed_command_keeps_a_renewed_key(cluster, ttl):
    n1, _, n3 = cluster.nodes
    types = ["string", "counter", "hash", "set", "zset", "list"]
    attempts = {"/".join([*failure.lower().split(), how, kind]): (failure, how, kind)
                for failure, how, kind in itertools.product(FAILURES, ["alone", "multi"], types)}
    keys = {key: kind for key, (*_, kind) in attempts.items()}
    replaced = keys_of(types, 1, "replaced/")
    n1.redis("SET", "text", "v")
    write(n1, keys | replaced, 1, deadline := now_ms() + ttl)
    cluster.wait_converged()
    cluster.partition(n3)
    set_deadline(n1, keys | replaced, FAR_DEADLINE_MS)
    require_before(deadline)
    wait_expired(n3, keys | replaced, deadline + 1000)
    for key, (failure, how, _) in attempts.items():
        words, expected = command(failure, key), FAILURES[failure]
        if how == "multi":
            replies = n3.pipeline([["MULTI"], ["SET", "other", 1], words, ["EXEC"]], check=False)
            assert isinstance(replies[-1], list), (failure, replies)
            reply = replies[-1][1]
        else:
            reply = n3.redis(*words, check=False)
        assert str(reply).startswith(str(expected)), (failure, reply)
    for key in replaced:  # the same command wins over the renewal if it succeeds
        n3.pipeline([["MULTI"], ["SET", "source", "new"], ["RENAME", "source", key], ["EXEC"]])
    cluster.heal()
    assert_everywhere(cluster, keys, [1], FAR_DEADLINE_MS)
    for node in cluster.nodes:
        assert_equal(node.redis("MGET", *replaced), ["new"] * len(replaced))


# ---- A live key that loses a value to an expiry lists it

def assert_kept_or_listed(cluster, key, read):
    """The renewed key held the value 1, and an isolated node has overwritten it with 2."""
    def accounted(node):
        value = node.redis(*command(read, key))
        log = json.loads(node.cli("conflicts", key, "--json").stdout)["conflicts"]
        assert value in ("1", "2") or "1" in [x["loser_value"] for x in log], (value, log)
        return True

    for node in cluster.nodes:
        wait_until(lambda: accounted(node), f"{node} to keep or to list the value of {key}")


@history()
def a_renewed_hash_keeps_or_lists_an_overwritten_field(cluster, ttl):
    n1, _, n3 = cluster.nodes
    padding = [word for number in range(2000) for word in (f"f{number}", "v")]
    keys = {"small": [], "large": padding}
    n1.pipeline(("HSET", key, "user", "ann", "cart", 1, *more) for key, more in keys.items())
    set_deadline(n1, keys, deadline := now_ms() + ttl)
    cluster.wait_converged()
    cluster.partition(n3)
    n3.pipeline(("HSET", key, "cart", 2) for key in keys)
    set_deadline(n1, keys, FAR_DEADLINE_MS)
    require_before(deadline)
    wait_expired(n3, keys, deadline + 2000)
    cluster.heal()
    wait_settled(cluster)
    for key in keys:
        for node in cluster.nodes:
            eventually_equal(lambda: node.pipeline([("HGET", key, "user"), ("PEXPIRETIME", key)]),
                             ["ann", FAR_DEADLINE_MS])
        assert_kept_or_listed(cluster, key, "HGET KEY cart")


@contextlib.contextmanager
def kept_alive(node, ttl):
    """Yields a lease that a thread renews. A late renewal raises TooSlow."""
    def renew(last):
        while not stop.wait(0.25):
            start = now_ms()
            try:
                node.api("lease_keep_alive", lease=lease)
            finally:
                require_before(last + ttl)
            last = start

    stop, granted = threading.Event(), now_ms()
    lease = node.api("lease_grant", ttl=ttl // 1000)["lease"]
    with ThreadPoolExecutor(1) as pool:
        renewals = pool.submit(renew, granted)
        try:
            yield lease
        finally:
            stop.set()
            renewals.result()


@history()
def a_live_lease_keeps_or_lists_an_overwritten_key(cluster, ttl):
    (n1, _, n3), keys = cluster.nodes, ["untouched", "overwritten"]
    with kept_alive(n1, ttl) as lease:
        for key in keys:
            n1.api("put", key=key, value="1", lease=lease)
        eventually_equal(lambda: n3.redis("MGET", *keys), ["1", "1"])
        cluster.partition(n3)
        known_deadline = now_ms() + n3.redis("PTTL", "overwritten")
        try:
            n3.api("put", key="overwritten", value="2", lease=lease)
        finally:
            require_before(known_deadline)
        wait_expired(n3, keys, known_deadline + 2000)
        n3.redis("SET", "healed", 1)
        cluster.heal()
        for node in cluster.nodes:
            eventually_equal(lambda: node.redis("MGET", "untouched", "healed"), ["1", "1"])
        wait_until(lambda: len({x.redis("GET", "overwritten") for x in cluster.nodes}) == 1,
                   "the nodes to agree on the overwritten key")
        assert_kept_or_listed(cluster, "overwritten", "GET KEY")


# ---- Reads and writes agree on whether a key exists

@history(["isolated", "first_after_a_crash"])
def a_restarted_node_revives_no_expired_key(cluster, ttl, restart):
    n1, n2, n3 = cluster.nodes
    renewed, plain = keys_of(TYPES, 1, "renewed/"), keys_of(TYPES, 1, "plain/")
    write(n1, renewed | plain, 1, deadline := now_ms() + ttl)
    n1.redis("SET", "number", 100, "PXAT", deadline)
    assert_equal(n1.redis("WAIT", 2, int(DEADLINE * 1000)), 2)
    if restart == "isolated":
        n3.stop()
        cluster.partition(n1, n2)
    else:
        cluster.kill()
    require_before(deadline)
    sleep_until(deadline + 2000)
    n3.start()
    eventually_equal(lambda: n3.redis("EXISTS", "number", *renewed, *plain), 0)
    assert_equal(n3.redis("INCR", "number"), 1)
    write(n3, renewed | plain, 2)
    assert_equal(set_deadline(n3, renewed, FAR_DEADLINE_MS), [1] * len(renewed))
    assert_equal(differences(n3, renewed, [2], FAR_DEADLINE_MS), [])
    assert_equal(differences(n3, plain, [2], NO_TTL), [])
    cluster.heal()
    cluster.start()
    assert_everywhere(cluster, renewed, [2], FAR_DEADLINE_MS)
    assert_everywhere(cluster, plain, [2], NO_TTL)
    assert_equal([node.redis("GET", "number") for node in cluster.nodes], ["1"] * 3)


# ---- A delete or an expiry is one small write

ELEMENT_WORDS = {"SADD": lambda x: [x], "HSET": lambda x: [x, "v"], "ZADD": lambda x: [x, x],
                 "RPUSH": lambda x: [x]}
REMOVALS = {"delete": "DEL KEY", "expiry": "PEXPIRE KEY 200"}


def peer_bytes(cluster):
    series = 'capstan_peer_bytes_total{kind="ap",direction="out"}'
    return int(sum(node.metrics()[series] for node in cluster.nodes))


@history(ELEMENT_WORDS, REMOVALS, sample=lambda add, _: add == "SADD")
def the_traffic_of_a_removal_does_not_grow_with_the_key(cluster, _ttl, add, removal):
    """The count includes garbage collection, and about 1 kB of heartbeats per second."""
    n1, traffic = cluster.nodes[0], {}
    for size in 10, 100_000:
        n1.pipeline((add, "k", *(word for x in range(first, min(size, first + 500))
                                 for word in ELEMENT_WORDS[add](x)))
                    for first in range(0, size, 500))
        wait_settled(cluster)
        before = peer_bytes(cluster)
        assert_equal(n1.redis(*command(REMOVALS[removal], "k")), 1)
        wait_until(lambda: not any(x.redis("DBSIZE") for x in cluster.nodes), "the removal")
        assert_nothing_remains(cluster)
        traffic[size] = peer_bytes(cluster) - before
    print(f"{add}/{removal}: bytes between the nodes, by number of elements: {traffic}")
    assert 0 < traffic[100_000] < traffic[10] + 50_000, traffic


SIZE_COMMANDS = {"SADD": "SCARD", "HSET": "HLEN", "ZADD": "ZCARD", "RPUSH": "LLEN"}


@history(ELEMENT_WORDS, sample=lambda add: add == "ZADD")
def a_large_key_arrives_whole_although_its_receiver_is_killed(cluster, _ttl, add):
    """The key takes several parts. The kills fall in the transfer or in the merge."""
    (n1, _, n3), size = cluster.nodes, 150_000
    cluster.partition(n3)
    n1.pipeline((add, "k", *(word for x in range(first, first + 500)
                             for word in ELEMENT_WORDS[add](x)))
                for first in range(0, size, 500))
    cluster.heal()
    for pause in 0.2, 0.4, 0.6:
        time.sleep(pause)
        n3.kill()
        n3.start(wait=False)
        n3.wait_listening()
        with contextlib.suppress(Refused):
            assert n3.redis(SIZE_COMMANDS[add], "k") in (0, size)
    wait_settled(cluster)
    eventually_equal(lambda: n3.redis(SIZE_COMMANDS[add], "k"), size, "the size on n3")


if __name__ == "__main__":
    main(jobs=3)
