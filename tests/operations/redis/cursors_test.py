"""A scan cursor is a position. The guarantees are those of redis.io/commands/scan."""

import itertools
import random
import uuid

from cluster import (AP_IN_CP, DEFAULT_AP, DEFAULT_CP, Refused, assert_equal, cluster_case, main,
                     wait_until)

DEFAULTS = [DEFAULT_CP, DEFAULT_AP]
FLAGS = ["--durability=none"]
NAMES = {
    "numbers": lambda _rng, i: f"user:{i}",
    "random": lambda rng, _i: str(uuid.UUID(int=rng.getrandbits(128))),
    "long_prefix": lambda _rng, i: "p" * 200 + str(i),
    "nested": lambda rng, i: "".join(rng.choices("ab\0", k=rng.randrange(1, 12))) + "b" * (i % 2),
}
KINDS = {
    "SCAN": (lambda name: ("SET", name, 1), lambda name: ("DEL", name), 1),
    "HSCAN": (lambda name: ("HSET", "c", name, 1), lambda name: ("HDEL", "c", name), 2),
    "SSCAN": (lambda name: ("SADD", "c", name), lambda name: ("SREM", "c", name), 1),
    "ZSCAN": (lambda name: ("ZADD", "c", 1, name), lambda name: ("ZREM", "c", name), 2),
}
# Rspamd keeps its cursor as a Lua number.
IN_SCRIPT = "ARGV[#ARGV - 2] = tonumber(ARGV[#ARGV - 2]) return redis.call(unpack(ARGV))"


def pages(nodes, kind, count):
    """Each page comes from another node and connection, and every other one from a script."""
    cursor = "0"
    for turn, node in enumerate(itertools.cycle(nodes)):
        command = [kind, *["c"] * (kind != "SCAN"), cursor, "COUNT", count]
        cursor, found = node.redis(*["EVAL_RO", IN_SCRIPT, 0] * (turn % 2), *command)
        yield found[::KINDS[kind][2]]
        if cursor == "0":
            return


def fill(cluster, kind, shape, size):
    rng = random.Random(size)
    names = {NAMES[shape](rng, i) for i in range(size)}
    cluster.nodes[0].pipeline(map(KINDS[kind][0], sorted(names)))
    cluster.wait_converged()
    return names


def is_sampled(placement, kind, shape):
    return (list(KINDS).index(kind) + DEFAULTS.index(placement)) % 4 == list(NAMES).index(shape)


@cluster_case(DEFAULTS, KINDS, NAMES, sample=is_sampled, flags=FLAGS)
def any_node_or_script_continues_a_scan(cluster, _placement, kind, shape):
    names = fill(cluster, kind, shape, 3000)
    scan = pages(cluster.nodes, kind, 20)
    found = [name for page in itertools.islice(scan, 3) for name in page]
    cluster.restart()
    found += [name for page in scan for name in page]
    assert_equal(sorted(found), sorted(names))

    rng = random.Random(1)
    lasting, found = set(names), set()
    for turn, page in enumerate(pages(cluster.nodes, kind, 50)):
        assert turn < 1000, "the scan does not end"
        found.update(page)
        following = sorted(name for name in lasting if name > max(page, default=""))
        removed = set(page[::2] + following[:rng.choice([0, 0, 1, 30])])
        lasting -= removed
        cluster.nodes[0].pipeline(map(KINDS[kind][1], removed))
    assert_equal((lasting - found, found - names), (set(), set()))


@cluster_case(on=AP_IN_CP, flags=FLAGS)
def a_scan_crosses_keyspaces_and_a_switch(cluster):
    names = [f"{prefix}{i}" for prefix in ("A", "a/", "b") for i in range(300)]
    cluster.nodes[0].pipeline([*(("SET", name, 1) for name in names), ("SELECT", 1), ("SET", 1, 1)])
    cluster.wait_converged()
    cursor, found = "0", []
    for turn, node in enumerate(itertools.cycle(cluster.nodes)):
        cursor, page = wait_until(lambda node=node, cursor=cursor: node.redis("SCAN", cursor))
        found += page
        if turn == 4:
            node.cli("switch-mode", "a/", "--mode=cp")
        if cursor == "0":
            break
    assert_equal(found, sorted(names))


@cluster_case(DEFAULTS, ["HSCAN", "SSCAN", "ZSCAN"], size=1)
def a_small_collection_is_one_page(cluster, _placement, kind):
    node, = cluster.nodes
    node.pipeline(KINDS[kind][0](f"f{i:03}") for i in range(128))
    cursor, found = node.redis(kind, "c", 0, "MATCH", "f11*", "COUNT", 1)
    assert_equal((cursor, found[::KINDS[kind][2]]), ("0", [f"f11{i}" for i in range(10)]))


@cluster_case(DEFAULTS, size=1, auth=True)
def a_cursor_reveals_no_key_of_another_user(cluster, _placement):
    node, = cluster.nodes
    node.api("user_add", user="ann", password="secret")
    node.api("role_add", role="ann")
    node.api("role_grant", role="ann", key="ann:", end="ann;", access="readwrite")
    node.api("user_grant", user="ann", role="ann")
    node.pipeline(("SET", f"{user}:{i}", 1) for user in ("ann", "bob") for i in range(100))
    node.pipeline(("HSET", "bob:hash", f"field{i}", 1) for i in range(1000))

    def scan_as_ann(cursor):
        return node.redis("SCAN", cursor, "MATCH", "ann:*", login=("ann", "secret"))

    # A cursor of another user's scan is worth as much as a guessed one.
    guessed = scan_as_ann(123_456_789 * 128 + 5)
    for command in ("SCAN", 0, "MATCH", "bob:*"), ("HSCAN", "bob:hash", 0):
        cursor = node.redis(*command)[0]
        assert cursor != "0"
        assert_equal(scan_as_ann(cursor)[1][:5], guessed[1][:5])
        denied = node.redis(*[cursor if word == 0 else word for word in command], check=False,
                            login=("ann", "secret"))
        assert isinstance(denied, Refused) and "NOPERM" in str(denied), denied


main()
