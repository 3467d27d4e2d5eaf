"""Unmodified Redis libraries run on three CP nodes. The cases `on_redis` are the control."""

import tempfile
from pathlib import Path

from programs import RAFT_TIMINGS
from cluster import assert_equal, case, cluster_case, main, wait_until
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
        wait_until(lambda: client.exit_code() is not None, f"{name} to finish")
        assert_equal(client.exit_code(), 0)
        assert "passed" in client.log().splitlines(), "the scenario ended early"


@cluster_case(SCENARIOS, on="cp", flags=RAFT_TIMINGS)
def on_capstan(cluster, name):
    run_scenario(name, cluster.directory, [node.port for node in cluster.nodes])


@case(SCENARIOS, sample=lambda _name: False)
def on_redis(name):
    with redis_server() as port, tempfile.TemporaryDirectory() as directory:
        run_scenario(name, Path(directory), [port] * 3)


if __name__ == "__main__":
    main()
