"""Sidekiq 7 runs, schedules and retries jobs, and reports its processes and job metrics.

The producer, the worker and the monitor each use another node.
"""

import json
import os
import re
import shutil

from programs import ROOT, Server, downloaded, run
from applications import compared_with_redis
from cluster import HOST, Skip, assert_equal, eventually_equal, main, wait_until

RUBY = "/usr/bin/ruby"
PROGRAMS = ROOT / "tests/apps/redis"
RUNS = sorted([*(f"single {n}" for n in range(5)), *(f"bulk {n}" for n in range(10)),
               "scheduled", "attempt 1", "attempt 2", "dead"])
FINAL_STATE = {
    "processed": 19, "failed": 2, "queues": {"default": 0, "bulk": 0},
    "scheduled": ["next hour"], "retries": [], "dead": [["FailAlways", "every attempt fails"]],
    "processes": [["worker", 2, ["default", "bulk"]]],
    "metrics": {"Echo": {"processed": 16, "failed": 0, "histogram": 16},
                "FailOnce": {"processed": 2, "failed": 1, "histogram": 1},
                "FailAlways": {"processed": 1, "failed": 1, "histogram": 0}}}


def gems():
    if not shutil.which(RUBY):
        raise Skip("Ruby is not installed")
    return downloaded("sidekiq") / "usr/share/rubygems-integration/all/gems"


def environment(port):
    """RUBYLIB takes precedence over an installed Sidekiq 6."""
    return {"RUBYLIB": os.pathsep.join(map(str, gems().glob("*/lib"))),
            "REDIS_URL": f"redis://{HOST}:{port}"}


class Worker(Server):
    def __init__(self, directory, port):
        program, = gems().glob("sidekiq-7.*/bin/sidekiq")
        super().__init__("sidekiq", directory, [
            RUBY, program, "--require", PROGRAMS / "sidekiq7_jobs.rb", "--concurrency", "2",
            "--tag", "worker", "--queue", "default", "--queue", "bulk"], environment(port))

    def wait_ready(self):
        wait_until(lambda: self.check_running() and re.search(r"Sidekiq 7\.", self.log()),
                   "Sidekiq 7 to start")

    def exit_code(self):
        return self._process.poll()


@compared_with_redis()
def jobs(store):
    def client(step, node):
        return json.loads(run(store.directory, RUBY, PROGRAMS / "sidekiq7_client.rb", step,
                              env=environment(store.ports[node])))

    def runs():
        return sorted((store.directory / "runs.txt").read_text().splitlines())

    enqueued = client("enqueue", 0)
    assert_equal((enqueued["queues"], enqueued["scheduled"]),
                 ({"default": 7, "bulk": 10}, ["next hour", "scheduled"]))
    with Worker(store.directory, store.ports[1]) as worker:
        eventually_equal(runs, RUNS, "the jobs")
        # The worker stores its counts with its heartbeat, every ten seconds.
        monitor = store.client(2)
        eventually_equal(lambda: monitor.get("stat:processed"), b"19", "a heartbeat")
        eventually_equal(lambda: client("state", 2), FINAL_STATE, "the metrics")
        client("stop", 0)
        eventually_equal(worker.exit_code, 0, "the worker to obey the signal in the store")
        assert "ERROR" not in worker.log(), "the worker logged an error"
    store.replicate()
    stopped = client("state", 2)
    assert_equal(stopped, FINAL_STATE | {"processes": []})
    assert_equal(runs(), RUNS)
    store.assert_used("BRPOP queue:", "EVALSHA schedule", "EVALSHA retry", "SET process_cleanup NX",
                      "BITFIELD Echo INCRBY", "BITFIELD_RO Echo")
    return {"enqueued": enqueued, "stopped": stopped, "runs": runs()}


main()
