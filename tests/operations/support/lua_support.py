"""Helpers for tests that run Lua scripts."""

from contextlib import closing, contextmanager

from cluster import wait_until
from resp_wire import Connection, redis_server


def evaluate(node, script, keys=(), *arguments, name="EVAL", **connect):
    return node.redis(name, script, len(keys), *keys, *arguments, check=False, **connect)


def assert_error(reply, text):
    assert isinstance(reply, Exception) and text in str(reply), reply


def allow_writes(cluster, placement):
    if placement.mode == "cp":
        return
    where = placement.prefix if placement.is_keyspace else "--default"
    cluster.nodes[0].cli("keyspace", "set", where, "--scripts=write")
    for node in cluster.nodes:
        wait_until(lambda: "'scripts': 'write'" in str(node.api("keyspaces")), "the setting")


@contextmanager
def comparing(node):
    """Yields a function that sends a command to both servers, and fails at the end."""
    differences = []
    with redis_server() as port, closing(Connection(port)) as redis, \
            closing(Connection(node.port)) as capstan:
        def send(*words):
            ours, theirs = (each.call(*(str(word).encode() for word in words))
                            for each in (capstan, redis))
            if ours != theirs and words[0] != "HELLO":
                differences.append(f"{words!s:.500}\n  Capstan: {ours!s:.500}\n"
                                   f"  Redis:   {theirs!s:.500}")
        yield send
    assert not differences, "\n".join(["", *differences[:15]])
