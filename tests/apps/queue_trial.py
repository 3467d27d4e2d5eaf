"""Runs BullMQ, Sidekiq and Celery through failovers, and prints their results as JSON.

    queue_trial.py PROGRAM|redis ROUNDS

Each library has a program with the arguments ROLE SENTINEL.... The role `producer` sends even jobs
to the queue `live` and odd jobs to the queue `backlog`. Any other role is the queue of a worker.
The programs print "acknowledged JOB TIME" and "completed JOB TIME".

The worker of `backlog` starts after the last fault, so only the store can lose one of its jobs.
"""

import contextlib
import itertools
import json
import re
import sys
import time

from queue_stores import Capstan, RedisWithSentinel
from redis_libraries import Client
from cluster import DEADLINE, wait_until

LIBRARIES = {"BullMQ": "bullmq_queue.cjs", "Sidekiq": "sidekiq_queue.rb",
             "Celery": "celery_queue.py"}
FAULT_SECONDS = 6  # the minimum; a fault also lasts until another member is the primary
DRAIN_SECONDS = 30  # a job is lost after this time without progress; redelivery takes 10 s at most


class Library(contextlib.ExitStack):
    def __init__(self, name, store):
        super().__init__()
        self.name, self.restarts = name, 0
        self._store, self._running, self._clients = store, {}, []

    def start(self, role):
        client = Client(f"{self.name}-{role}-{len(self._clients)}", self._store.directory,
                        LIBRARIES[self.name], role, *self._store.sentinels)
        processes = self.enter_context(contextlib.ExitStack())
        self._running[role] = processes.enter_context(client), processes
        self._clients.append(client)

    def stop(self, role):
        self._running.pop(role)[1].close()

    def supervise(self):
        """Restarts a process that has exited, as a service manager would."""
        for role, (client, _) in list(self._running.items()):
            if client.exit_code() is not None:
                print(f"{client.name} exited: {client.log()[-300:]}", file=sys.stderr)
                self.restarts += 1
                self.stop(role)
                self.start(role)

    def events(self, kind):
        """Returns (job, time) pairs."""
        return [(int(job), float(when)) for client in self._clients
                for job, when in re.findall(rf"{kind} (\d+) ([\d.]+)\n", client.log())]

    def jobs(self, kind, since=0):
        return {job for job, when in self.events(kind) if when > since}

    def outstanding(self):
        return self.jobs("acknowledged") - self.jobs("completed")

    def longest_pause(self, start, end):
        times = sorted(when for _, when in self.events("completed") if start < when < end)
        return max(later - earlier for earlier, later in itertools.pairwise([start, *times, end]))

    def result(self, windows):
        lost = self.outstanding()
        # A fault can also catch a job that was acknowledged just before it.
        lost_at = [when + 0.5 for job, when in self.events("acknowledged") if job in lost]
        return {"acknowledged": len(self.jobs("acknowledged")),
                "lost_live": sum(job % 2 == 0 for job in lost),
                "lost_backlog": sum(job % 2 == 1 for job in lost),
                "lost_in_kills": sum(start < when < end for when in lost_at
                                     for start, end in windows["kill"]),
                "duplicates": len(self.events("completed")) - len(self.jobs("completed")),
                "restarts": self.restarts,
                "pauses": {fault: [round(self.longest_pause(*span), 3) for span in spans]
                           for fault, spans in windows.items()}}


def run_for(libraries, seconds):
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        for library in libraries:
            library.supervise()
        time.sleep(0.1)


def run_until(libraries, condition, what):
    wait_until(lambda: run_for(libraries, 0.1) or condition(), what)


def await_new_jobs(libraries):
    start = time.time()
    for library in libraries:
        while len(library.jobs("acknowledged", start) & library.jobs("completed")) < 10:
            assert time.time() < start + DEADLINE, f"{library.name} completes no new jobs"
            run_for(libraries, 0.5)


def drain(libraries):
    for library in libraries:
        library.stop("producer")
        library.start("backlog")
    previous = None
    while any(outstanding := [library.outstanding() for library in libraries]):
        if outstanding != previous:
            previous, deadline = outstanding, time.monotonic() + DRAIN_SECONDS
        if time.monotonic() > deadline:
            return
        run_for(libraries, 1)


def trial(store, rounds):
    """Kills and isolates the primary `rounds` times each. Returns the result of each library."""
    faults = {"kill": store.crash, "isolation": store.isolate}
    windows = {fault: [] for fault in faults}
    with contextlib.ExitStack() as stack:
        libraries = [stack.enter_context(Library(name, store)) for name in LIBRARIES]
        for library, role in itertools.product(libraries, ["producer", "live"]):
            library.start(role)
        await_new_jobs(libraries)
        for _, fault in itertools.product(range(rounds), faults):
            victim, start = wait_until(store.primary, "a primary"), time.time()
            faults[fault](victim)
            run_for(libraries, FAULT_SECONDS)
            run_until(libraries, lambda: store.primary(other_than=victim), "a new primary")
            store.repair(victim)
            run_until(libraries, store.healthy, "all members to recover")
            await_new_jobs(libraries)
            windows[fault].append((start, time.time()))
        drain(libraries)
        return {library.name: library.result(windows) for library in libraries}


if __name__ == "__main__":
    with RedisWithSentinel() if sys.argv[1] == "redis" else Capstan(program=sys.argv[1]) as system:
        print(json.dumps(trial(system, int(sys.argv[2]))))
