"""`capstan copy-redis` bounds its reads by bytes, on the source and in its own memory."""

import contextlib
import random
import subprocess
import threading

from cluster import DEADLINE, HOST, assert_equal, case, main, node_case, options
from copy_model import assert_holds, call, contents, copy, counter, problems, run
from resp_wire import Connection, redis_server

MIB = 1 << 20
KINDS = ["string", "list", "hash", "set", "zset", "stream"]


def add(kind, key, number, element):
    return {"string": ("SET", f"{key}/{number}", element), "list": ("RPUSH", key, element),
            "hash": ("HSET", key, number, element), "set": ("SADD", key, element),
            "zset": ("ZADD", key, number, element),
            "stream": ("XADD", key, number + 1, "f", element)}[kind]


def fill(port, kind, key, sizes):
    rng = random.Random(key)
    run(port, [add(kind, key, number, rng.randbytes(size)) for number, size in enumerate(sizes)])


def leave_free(port, free):
    """Makes the server a cache with `free` bytes left."""
    run(port, [("CONFIG", "SET", "maxmemory-policy", "allkeys-lru"), ("PING",), ("INFO",)])
    call(port, "CONFIG", "SET", "maxmemory", counter(port, "used_memory") + free)


@contextlib.contextmanager
def busy_client(port):
    """Redis evicts before any command, so this client exposes each excess."""
    done = threading.Event()

    def ping():
        with contextlib.closing(Connection(port)) as connection:
            while not done.wait(0.0005):
                connection.call(b"PING")

    thread = threading.Thread(target=ping)
    thread.start()
    try:
        yield
    finally:
        done.set()
        thread.join()


def assert_copies_without_eviction(source, free, url=None):
    expected = contents(source)
    leave_free(source, free)
    with redis_server() as target:
        with busy_client(source):
            for flags in ["--dry-run"], [], ["--verify-only"]:
                copy(url or source, target, *flags)
                assert_equal(counter(source, "evicted_keys"), 0)
        assert_holds(target, expected)


SHAPES = {"many_keys": [[100_000] * 10] * 12, "one_key": [[200_000] * 100],
          "skewed": [[20] * 1000 + [300_000] * 40 + [20] * 100]}


@case(KINDS, SHAPES, ["scripts", "no_scripts"],
      sample=lambda kind, shape, access: (KINDS.index(kind) % 3, KINDS.index(kind) // 3) ==
      (list(SHAPES).index(shape), int(access == "scripts")))
def nearly_full_source(kind, shape, access):
    with redis_server() as source:
        call(source, "ACL", "SETUSER", "u", "on", ">p", "%R~*", "+@read", "+select", "+info",
             *["+eval_ro"] * (access == "scripts"))
        for key, sizes in enumerate(SHAPES[shape]):
            fill(source, kind, f"k{key}", sizes)
        assert_copies_without_eviction(source, 2 * MIB, f"u:p@{HOST}:{source}")


@case(KINDS, sample=lambda kind: kind == "stream")
def elements_above_the_free_memory(kind):
    with redis_server() as source:
        fill(source, kind, "k", [6 * MIB, 10, 6 * MIB])
        assert_copies_without_eviction(source, 4 * MIB)


@case(["compressed", "listpack", "names", "shared_fields", "consumers"],
      sample=lambda layout: layout == "compressed")
def replies_above_the_stored_size_or_the_count(layout):
    text = "x" * 100_000
    commands = {
        "compressed": [("RPUSH", key, 1, *[text] * 60, 1) for key in range(3)],
        "listpack": [("HSET", "h", number, text) for number in range(60)],
        "names": [("SET", f"{number}{text:.30000}", 1) for number in range(600)],
        "shared_fields": [("XADD", "x", "*", text, 1)] * 90,
        "consumers": [("XGROUP", "CREATE", "x", "g", 0, "MKSTREAM")] + [
            ("XGROUP", "CREATECONSUMER", "x", "g", f"{number}{text}") for number in range(60)]}
    with redis_server("--list-compress-depth", 1, "--hash-max-listpack-value", MIB,
                      "--stream-node-max-bytes", 0) as source:
        run(source, commands[layout])
        assert_copies_without_eviction(source, 3 * MIB)


@case
def dry_run_leaves_room_for_the_copy():
    """The first use of each command costs Redis a latency histogram."""
    with redis_server() as source:
        for kind in KINDS:
            fill(source, kind, f"few {kind}", [10])
            fill(source, kind, f"many {kind}", [1000] * 200)
        assert_copies_without_eviction(source, 1100 << 10)


@case
def element_above_the_free_memory_without_scripts():
    with redis_server("--rename-command", "EVAL_RO", "") as source, redis_server() as target:
        fill(source, "list", "k", [6 * MIB] * 2)
        leave_free(source, 2 * MIB)
        with busy_client(source):
            assert_equal(problems(source, target), {"k": "failed"})
        assert "1 copied and verified" in copy(source, target).stderr
        assert_equal(counter(source, "evicted_keys"), 0)


@case
def full_source_needs_consent():
    with redis_server() as source, redis_server() as target:
        fill(source, "string", "k", [1000] * 3000)
        leave_free(source, 500_000)
        for flags in ["--dry-run"], []:
            assert "--allow-eviction" in copy(source, target, *flags, code=1).stderr
        assert_equal((counter(source, "evicted_keys"), call(target, "DBSIZE")), (0, 0))
        copy(source, target, "--allow-eviction")
        call(source, "CONFIG", "SET", "maxmemory-policy", "noeviction", "maxmemory", 1)
        copy(source, target, "--verify-only")
        assert contents(source).items() <= contents(target).items()


def copy_within(kib, source, target):
    """Limits the command's data segment, which includes all memory that it allocates."""
    return subprocess.run(["prlimit", f"--data={kib << 10}", options.program, "copy-redis",
                           f"{HOST}:{source}", f"{HOST}:{target}"],
                          capture_output=True, text=True, timeout=10 * DEADLINE)


@node_case([64, 300], on="cp", sample=lambda size: size == 64)
def huge_values_are_not_loaded(node, size):
    with redis_server() as source, redis_server() as target:
        run(source, [("SETRANGE", "string", at * MIB, f"part {at}") for at in range(size + 1)])
        done = copy_within(48 << 10, source, target)
        assert done.returncode == 0, done.stderr
        digest = "EVAL", "return redis.sha1hex(redis.call('GET', 'string'))", 0
        assert_equal(call(target, *digest), call(source, *digest))
        call(target, "SETRANGE", "string", size // 2 * MIB, "other")
        assert_equal(problems(source, target, "--verify-only"), {"string": "different"})

        huge = bytes(64 * MIB)
        for kind in KINDS[1:]:
            fill(source, kind, kind, [10] * (200 if kind in ("list", "set") else 1))
            call(source, *add(kind, kind, 1000, huge))
        done = copy_within(48 << 10, source, node.port)
        assert done.returncode == 1, done.stderr
        assert_equal(sorted(line.split("\t")[:3] for line in done.stdout.splitlines()),
                     sorted(["unsupported", "0", kind] for kind in KINDS))


if __name__ == "__main__":
    main()
