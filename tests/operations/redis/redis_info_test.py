"""The fields of INFO change as those of Redis 7.0 do under the same commands."""

import os
from pathlib import Path

from cache_support import info
from cluster import MODES, assert_equal, eventually_equal, main, node_case
from resp_wire import Connection, redis_server

COMMANDS = [line.encode().split() for line in """
SET a 1; GET a; GET none; MGET a none a; HSET h f v; HGET h f; HGET h none; HGET none f
HGETALL none; LRANGE none 0 -1; SADD s m; SISMEMBER s other; EXISTS a none; STRLEN a; TTL a
GET h; INCR h; ZSCORE none m; SET short 1 PX 1; GETBIT a 1; MULTI; GET a; GET none; EXEC
CLIENT SETNAME me; client getname
""".replace("\n", ";").split(";") if line]
COUNTERS = ["keyspace_hits", "keyspace_misses", "expired_keys", "evicted_keys",
            "total_error_replies", "errorstat_WRONGTYPE"]
# What redis_exporter, Sidekiq, asynq and redis-py read, and Capstan can measure.
FIELDS = """arch_bits blocked_clients connected_clients instantaneous_ops_per_sec maxmemory
maxmemory_human maxmemory_policy os process_id pubsub_channels pubsub_patterns redis_version
rejected_connections role run_id tcp_port total_commands_processed total_connections_received
total_net_input_bytes total_net_output_bytes total_system_memory uptime_in_days uptime_in_seconds
used_cpu_sys used_cpu_user used_memory used_memory_human used_memory_peak used_memory_peak_human
used_memory_rss""".split()


def fields_of(connection):
    text = connection.call(b"INFO", b"everything")[1].decode()
    return dict(line.split(":", 1) for line in text.splitlines() if ":" in line)


def counters(connection):
    fields = fields_of(connection)
    calls = {name: value.split(",")[0] for name, value in fields.items()
             if name[8:].split("|")[0].encode().upper() in {words[0] for words in COMMANDS}
             and name.startswith("cmdstat_")}
    return {name: fields.get(name) for name in COUNTERS} | calls


@node_case(MODES, ["single", "pipelined"])
def the_counters_are_those_of_redis(node, _mode, style):
    node.restart()  # the harness has sent commands
    node.wait_ready()
    with redis_server() as port:
        ours, theirs = Connection(node.port), Connection(port)
        for connection in ours, theirs:
            for commands in [COMMANDS] if style == "pipelined" else [[x] for x in COMMANDS]:
                connection.pipeline(commands)
        eventually_equal(lambda: fields_of(theirs)["expired_keys"], "1")
        eventually_equal(lambda: counters(ours), counters(theirs), seconds=20)
        assert_equal([name for name in FIELDS if name not in fields_of(ours).keys()
                      & fields_of(theirs).keys()], [])


@node_case(MODES)
def the_process_fields_are_true(node, _mode):
    fields = info(node)
    assert_equal((int(fields["process_id"]), int(fields["tcp_port"])),
                 (node.process.pid, node.port))
    resident = int(Path(f"/proc/{node.process.pid}/statm").read_text().split()[1])
    assert 0.5 < int(fields["used_memory_rss"]) / (resident * os.sysconf("SC_PAGE_SIZE")) < 2
    node.restart()
    assert info(node)["run_id"] != fields["run_id"]


main()
