"""`capstan redis` takes the arguments of Redis 7.0 and prints its results."""

import json
import shlex
from contextlib import closing

from cluster import assert_equal, main, node_case
from resp_wire import Connection, redis_server

COMMANDS = """SET k v; GET k; GET none; MSET a 1 b 2; MGET a none b; STRLEN k; GETRANGE k 0 0;
    SETNX k w; GETSET k w; SET k v EX 900 GET; SET k v EX x; EXPIRE k 900; EXPIREAT k 4000000000;
    EXPIRETIME k; TTL a; UNLINK a b; KEYS k*; SADD s m; GET s; SRANDMEMBER s -- -2; SINTERCARD 1 s;
    SPOP s 2; ZADD z 1.5 m 2 n; ZUNION 1 z; ZUNION 1 z WEIGHTS 2 WITHSCORES; ZMPOP 1 z MIN;
    RPUSH l a b; LMPOP 1 l LEFT COUNT 2; LMPOP 1 l LEFT; XADD x 1 f v; XADD x 2 f w;
    XGROUP CREATE x g 0; XREADGROUP GROUP g c STREAMS x >; XPENDING x g; XINFO GROUPS x; XACK x g 1;
    XREAD COUNT 1 STREAMS x 0; XREAD STREAMS x $; XRANGE x 0 +; EVAL 'return {KEYS, ARGV, 3}' 1 k a;
    EVAL 'return redis.call("incr", "n")' 0; EVAL_RO 'return redis.call("incr", "n")' 0;
    EVAL return 0; EVAL return 1; HSET h b 2; HMGET h none b; ZADD i -inf a +inf b; ZSCORE i b;
    ZINCRBY i 1 a; ZRANGEBYSCORE i -inf +inf WITHSCORES; ZUNION 1 i WITHSCORES; ZMPOP 1 i MIN"""


def lines_of(reply):
    value = reply[1]
    return "\n".join(map(lines_of, value)) if isinstance(value, list) else (value or b"").decode()


@node_case(on="cp")
def output_and_exit_codes_follow_the_replies_of_redis(node):
    with redis_server() as port, closing(Connection(port)) as redis:
        for words in map(shlex.split, COMMANDS.split(";")):
            reply = redis.call(*(word.encode() for word in words if word != "--"))
            done = node.cli("redis", *words, check=False)
            code = 4 if reply[0] == b"-" else 3 if reply[1] is None else 0
            assert_equal((words, done.returncode, done.stdout),
                         (words, code, "" if code else lines_of(reply) + "\n"))
            assert code != 4 or lines_of(reply) in done.stderr, done


@node_case(on="cp")
def json_and_usage_errors_keep_their_form(node):
    for command, result in [("SET k v", {"word": "OK"}), ("GET k", "v"), ("INCR n", 1),
                            ("SET k v x", {"error": "ERR syntax error"})]:
        output = node.cli("redis", *command.split(), "--json", check=False).stdout
        response, = json.loads(output)["responses"]
        assert_equal((response["type"], response["result"]), ("command", result))
    for command in ("nonsense", "GET", "MULTI", "BLPOP l 0", "XREAD BLOCK 0 STREAMS x 0"):
        assert_equal(node.cli("redis", *command.split(), check=False).returncode, 2)
    script = "return redis.call('publish', 'c', 'm')"
    assert "not published" in node.cli("redis", "EVAL", script, "0").stderr


@node_case(on="cp")
def http_refuses_stream_commands_that_it_would_misread(node):
    node.pipeline([("XADD", "x", 1, "f", "v"), ("XGROUP", "CREATE", "x", "g", 0)])
    for command in ("xreadgroup GROUP g c STREAMS x >", "xread STREAMS x 0", "xinfo stream x full",
                    "xpending x g - + 10 7"):
        reply = node.api("txn", in_order=True, success=[{"op": "command", "args": command.split()}])
        assert "requires the Redis protocol" in str(reply), reply


main()
