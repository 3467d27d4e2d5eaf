"""The replies that a Redis connection builds itself stay within the reply budgets.

The commands come from the server's table. Redis 7.0 gives the replies to a client without a login.
"""

import contextlib
import re

from api_samples import REDIS, Values
from cluster import MODES, ROOT_LOGIN, assert_equal, main, node_case
from resp_wire import Connection, redis_server

LIMIT = 16 << 20
FLAGS = [f"--max-reply-bytes={LIMIT}"]
LARGE = b"x" * (1 << 20)
# They make the connection's descriptions large.
GROW = [[b"CLIENT", b"SETNAME", LARGE], [b"CLIENT", b"SETINFO", b"LIB-NAME", LARGE]]
SHRINK = [[*words[:-1], b""] for words in GROW]
# Forms that the samples lack. Each has a large reply.
DESCRIPTIONS = [b"CLIENT GETNAME", b"CLIENT INFO", b"CLIENT LIST"]
REPEATS = 40
# The arguments of these have far fewer bytes than their replies.
AMPLIFIERS = {"command": [b"COMMAND"], "info": [b"INFO"],
              "script": [b"SCRIPT", b"EXISTS", *[b""] * 10_000]}
# These end a transaction or the connection.
NOT_REPEATED = {"multi", "exec", "discard", "quit", "reset"}
# Sentinel clients and probes use these without a login, and so may a client before its AUTH.
PUBLIC = """auth capstan client command config echo hello latency ping punsubscribe quit reset role
    select sentinel slowlog sunsubscribe time unsubscribe unwatch""".split()


def connect(node):
    return contextlib.closing(Connection(node.port))


def size_of(reply):
    """At most the encoded size."""
    value = reply[1]
    return 3 + (sum(map(size_of, value)) if isinstance(value, list) else len(value or ""))


def is_limit_error(reply):
    return reply[0] == b"-" and b"--max-reply-bytes" in reply[1]


def forms_of(node, is_wanted):
    """The sample forms of the commands whose row in COMMAND satisfies is_wanted(name, flags)."""
    return [[x if isinstance(x, bytes) else str(x).encode() for x in Values("k/").command(form)]
            for name, _, flags, *_ in node.redis("COMMAND") if is_wanted(name, flags)
            for form in REDIS[name]]


def peak_memory(node):
    with open(f"/proc/{node.process.pid}/status") as status:
        return int(re.search(r"VmHWM:\s+(\d+) kB", status.read())[1]) << 10


@node_case(MODES, flags=FLAGS, sample=lambda mode: mode == "cp")
def no_connection_command_exceeds_the_limit_in_a_transaction(node, _mode):
    forms = forms_of(node, lambda name, flags: not flags and name not in NOT_REPEATED)
    forms += [form.split() for form in DESCRIPTIONS]
    limited = set()
    for form in forms:
        for before, queued in (GROW, []), (SHRINK, GROW):
            with connect(node) as client:
                client.pipeline(before)
                replies = client.pipeline([[b"MULTI"], *queued, *[form] * REPEATS, [b"EXEC"]])
            assert size_of(replies[-1]) <= LIMIT, form
            results = replies[-1][1] if replies[-1][0] == b"*" else replies
            if any(map(is_limit_error, results)):
                limited.add((b" ".join(form).upper(), bool(queued)))
    assert limited >= {(form, grows) for form in DESCRIPTIONS for grows in (False, True)}, limited


@node_case(AMPLIFIERS, on="cp", flags=FLAGS)
def many_small_replies_discard_their_transaction(node, name):
    words = AMPLIFIERS[name]
    with connect(node) as client:
        count = LIMIT // size_of(client.call(*words)) + 1
        client.pipeline([[b"MULTI"], [b"SET", b"k", b"v"]])
        for _ in range(0, count, 100):
            replies = client.pipeline([words] * 100)
        assert is_limit_error(replies[-1]), replies[-1]
        assert client.call(b"EXEC")[1].startswith(b"EXECABORT")
    assert_equal(node.redis("GET", "k"), None)


@node_case(on="cp", flags=FLAGS)
def a_reply_that_grows_until_exec_fails_alone(node):
    with connect(node) as client:
        replies = client.pipeline([[b"MULTI"], GROW[0], *[[b"CLIENT", b"GETNAME"]] * 1200,
                                   [b"INCR", b"k"], [b"EXEC"]])[-1][1]
        assert_equal((replies[1], replies[-1]), ((b"$", LARGE), (b":", b"1")))
        assert is_limit_error(replies[-2])
    assert peak_memory(node) < 16 * LIMIT


@node_case(on="cp", flags=FLAGS)
def a_long_client_list_is_refused(node):
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(connect(node)) for _ in range(9)]
        for client in clients:
            client.pipeline(GROW)
        assert is_limit_error(clients[0].call(b"CLIENT", b"LIST"))
        assert_equal(clients[0].call(b"CLIENT", b"GETNAME"), (b"$", LARGE))


@node_case(MODES, auth=True)
def a_client_without_a_login_gets_the_errors_of_redis(node, _mode):
    def codes(port, commands):
        with contextlib.closing(Connection(port)) as client:
            return [(kind, value.split()[0] if kind in b"-+" else None)
                    for kind, value in client.pipeline(commands)]

    login = [b"AUTH", *(x.encode() for x in ROOT_LOGIN)]
    multi, end, name, read = [b"MULTI"], [b"EXEC"], [b"CLIENT", b"GETNAME"], [b"GET", b"k"]
    scripts = [[form] for form in forms_of(node, lambda x, flags: not flags and x not in PUBLIC)]
    scripts += [[multi, name, read, [b"PING"], end], [multi, [b"DISCARD"], multi, multi, end],
                [multi, login, read, end], [multi, login, multi, read, end]]
    with redis_server("--user", ROOT_LOGIN[0], "on", ">" + ROOT_LOGIN[1], "~*", "+@all") as port:
        codes(port, [[b"CONFIG", b"SET", b"requirepass", b"secret"]])
        for script in scripts:
            assert_equal((script, codes(node.port, script)), (script, codes(port, script)))


@node_case(on="cp", auth=True)
def no_command_of_a_refused_transaction_runs_alone(node):
    with connect(node) as client:
        assert client.call(b"MULTI")[1].startswith(b"NOAUTH")
        node.api("auth_disable")
        replies = client.pipeline([[b"SET", b"k", b"v"], [b"EXEC"], [b"GET", b"k"]])
        assert_equal([kind for kind, _ in replies], [b"-", b"-", b"$"])
        assert_equal(replies[-1][1], None)


main(jobs=2)
