"""Unmodified Redis libraries run on three CP nodes. The cases `on_redis` are the control."""

import re
import tempfile
from pathlib import Path

from programs import RAFT_TIMINGS, ROOT
from cluster import HOST, case, cluster_case, main
from redis_libraries import Client
from resp_wire import redis_server

SCENARIOS = {
    **{name: ["scenarios.py", name] for name in
       ["redis_py", "redis_py_lock", "django_redis", "rq"]},
    **{name: ["scenarios.cjs", name] for name in
       ["ioredis", "node_redis", "connect_redis", "rate_limiter_flexible", "redlock", "socket_io",
        "bullmq"]},
    "celery": ["celery_scenario.py"],
    "sidekiq": ["sidekiq_scenario.rb"],
}


def run_scenario(name, directory, ports):
    with Client(name, directory, *SCENARIOS[name], *ports) as client:
        assert "passed" in client.finish(), "the scenario ended early"


@cluster_case(SCENARIOS, on="cp", flags=RAFT_TIMINGS)
def on_capstan(cluster, name):
    run_scenario(name, cluster.directory, [node.port for node in cluster.nodes])


@case(SCENARIOS, sample=lambda _name: False)
def on_redis(name):
    with redis_server() as port, tempfile.TemporaryDirectory() as directory:
        run_scenario(name, Path(directory), [port] * 3)


@cluster_case(on="cp", flags=RAFT_TIMINGS)
def bullmq_moves_by_the_guide(cluster):
    guide = (ROOT / "docs/migration.md").read_text()
    n1, n2, n3 = cluster.nodes

    def follow(heading, redis, node):
        section = guide.split(f"\n## {heading}\n")[1].split("\n#")[0]
        addresses = {f"{HOST}:2379": node.address, f"{HOST}:6390": f"{HOST}:{redis}",
                     f"{HOST}:6391": f"{HOST}:{redis}"}
        for line in re.findall(r"(?m)^\$ capstan (copy-redis .*)", section):
            cluster.run(*(addresses[word] if ":" in word else word for word in line.split()))

    def application(port, *steps):
        with Client("bullmq", cluster.directory, "bullmq_move.cjs", port, *steps) as client:
            assert "passed" in client.finish()

    with redis_server() as old, redis_server() as new:
        application(old, "+in", "+through")
        follow("From Redis to Capstan", old, n1)
        application(n2.port, "in", "+out")
        follow("From Capstan to Redis", new, n3)
        application(new, "through", "out")


if __name__ == "__main__":
    main()
