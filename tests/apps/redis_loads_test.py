"""Each Redis library gives the same result on Redis and on three CP nodes, at real sizes.

A program in redis/loads.* reads [count, bulk, read, filler] from load.json. Item N has the payload
"N:FILLER". The program prints a line that begins with "= " in each of these steps:

  stored COUNT    It has written all items, `bulk` in each call.
  attempt1 MD5    It has read or run one of the first `read` items. It then discards the others.
  attempt2 MD5    A queue also runs the job "retried", which fails once, and the job "delayed".
  left COUNT      It has finished.
"""

import hashlib
import json
import random
import string
import tempfile
from collections import Counter
from pathlib import Path

from programs import RAFT_TIMINGS
from cluster import DEADLINE, Cluster, assert_equal, case, main
from redis_libraries import Client
from resp_wire import redis_server

LOADS = {  # count, bulk, payload bytes
    "1KB": (4, 4, 1 << 10),
    "100KB": (4, 4, 100 << 10),
    "1MB": (4, 1, 1 << 20),
    "bulk": (1_000, 1_000, 200),
    "backlog": (100_000, 1_000, 200),
}
READ_MAX = 1_000
PROGRAMS = {
    "loads.py": "redis_py redis_py_lock django_redis rq celery",
    "loads.cjs": "ioredis node_redis connect_redis rate_limiter_flexible redlock socket_io bullmq "
                 "bullmq_flow",
    "loads.rb": "sidekiq",
    "loads.php": "predis laravel_phpredis laravel_predis",
}
PROGRAM_OF = {name: program for program, names in PROGRAMS.items() for name in names.split()}
QUEUES = ("rq", "celery", "bullmq", "sidekiq", "laravel")
STORE_ONLY_KEYS = ("rate_limiter_flexible", "redlock")
RUNS = [f"{name}/{load}" for load, (_, _, size) in LOADS.items() for name in PROGRAM_OF
        if size <= 1 << 10 or name not in STORE_ONLY_KEYS]


def check_load(run, directory, ports):
    name, load = run.split("/")
    count, bulk, size = LOADS[load]
    read = min(count, READ_MAX)
    filler = "".join(random.Random(size).choices(string.ascii_letters, k=size))
    (directory / "load.json").write_text(json.dumps([count, bulk, read, filler]))
    attempts = dict.fromkeys(range(read), 1)
    if name.startswith(QUEUES):
        attempts |= {"retried": 2, "delayed": 1}
    expected = Counter([f"= stored {count}", "= left 0", *(
        f"= attempt{attempt} " + hashlib.md5(f"{item}:{filler}".encode()).hexdigest()
        for item, attempt in attempts.items())])
    with Client(name, directory, PROGRAM_OF[name], name, *ports) as client:
        lines = client.finish(DEADLINE * (1 + read / 250 + count / 4_000))
        actual = Counter(line for line in lines if line.startswith("= "))
        assert_equal(actual - expected, expected - actual)


@case(["redis", "capstan"], RUNS, sample=lambda _system, run: run.endswith("KB"))
def load(system, run):
    if system == "redis":
        # On a loaded machine, a script that discards a backlog outlasts the default of 5 s.
        with (redis_server("--busy-reply-threshold", 600_000) as port,
              tempfile.TemporaryDirectory() as directory):
            check_load(run, Path(directory), [port] * 3)
    else:
        with Cluster("cp", flags=RAFT_TIMINGS) as cluster:
            check_load(run, cluster.directory, [node.port for node in cluster.nodes])


if __name__ == "__main__":
    main()
