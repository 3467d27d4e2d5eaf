"""Measures one heal over a link with a capacity, and prints the result as JSON.

Usage: run.py network/heal_trial.py PROGRAM cp|ap|redis NEAR FAR MEGABITS RTT_MS BYTES [steady]

The near site takes BYTES of writes during a partition. With `steady`, there is no partition, and
the writes arrive at 100 per second. bench/heal_rate.py runs this.
"""

import contextlib
import json
import shutil
import subprocess
import sys
import tempfile
import time

import redis

from cluster import DEADLINE, DEFAULT_AP, DEFAULT_CP, free_port, wait_until
from sites import VALUE_BYTES, Link, TwoSites, isolate

PARTITION_SECONDS = 2
STEADY_INTERVAL = 0.01


def measure_heal(link, write, wait_for_far_site):
    link.partition()
    began = time.monotonic()
    write()
    time.sleep(max(began + PARTITION_SECONDS - time.monotonic(), 0))
    link.heal()
    healed = time.monotonic()
    return {"seconds": wait_for_far_site() - healed, "bytes": link.bytes_to_far_site()}


def measure_steady(link, write_one, wait_for_far_site, size):
    time.sleep(2)
    before, began = link.bytes_to_far_site(), time.monotonic()
    for number in range(size // VALUE_BYTES):
        time.sleep(max(began + number * STEADY_INTERVAL - time.monotonic(), 0))
        write_one(number)
    return {"seconds": wait_for_far_site() - began, "bytes": link.bytes_to_far_site() - before}


def capstan(link, program, mode, near, far, size, steady, patience):
    placement = DEFAULT_CP if mode == "cp" else DEFAULT_AP
    with TwoSites(link, placement, near, far, zones=True, program=program) as sites:
        if mode == "ap":
            sites.wait_for_zones()

        def wait():
            return sites.wait_for_far_site(patience)
        if steady:
            return measure_steady(link, lambda n: sites.write(VALUE_BYTES, sites.near[n % near]),
                                  wait, size)
        return measure_heal(link, lambda: sites.write(size), wait)


@contextlib.contextmanager
def redis_server(link, site, *settings):
    host, port = link.addresses[site], free_port()
    with tempfile.TemporaryDirectory() as directory:
        # redis-check-rdb is the server under another name.
        program = shutil.which("redis-server") or shutil.which("redis-check-rdb")
        server = subprocess.Popen(
            [*link.sites[site].enter, "bash", "-c", 'exec -a redis-server "$@"', "bash", program,
             "--bind", host, "--port", str(port), "--dir", directory, "--save", "",
             "--protected-mode", "no", *settings], stdout=subprocess.DEVNULL)
        try:
            client = redis.Redis(host, port)
            wait_until(client.ping, "Redis")
            yield client
        finally:
            server.kill()
            server.wait()


def redis_replicas(link, far, size, steady, patience):
    """The first far replica follows the primary, and the others follow that one."""
    with contextlib.ExitStack() as stack:
        settings = ["--repl-diskless-sync-delay", "0"]
        primary = stack.enter_context(redis_server(link, "near", *settings))
        replicas = []
        for _ in range(far):
            source = (replicas or [primary])[0].connection_pool.connection_kwargs
            replicas.append(stack.enter_context(redis_server(
                link, "far", *settings, "--replicaof", source["host"], str(source["port"]))))
            wait_until(lambda: replicas[-1].info()["master_link_status"] == "up", "a replica")
        primary.set("0", "")
        wait_until(lambda: all(replica.dbsize() for replica in replicas), "the first key")

        def write():
            with primary.pipeline(transaction=False) as pipeline:
                for number in range(size // VALUE_BYTES):
                    pipeline.set(number, TwoSites.value(number))
                pipeline.execute()

        def wait():
            wait_until(lambda: all(x.dbsize() == size // VALUE_BYTES for x in replicas),
                       "the replicas", patience, pause_max=0.05)
            return time.monotonic()
        if steady:
            return measure_steady(link, lambda n: primary.set(n, TwoSites.value(n)), wait, size)
        return measure_heal(link, write, wait)


def main():
    program, system = sys.argv[1:3]
    near, far, megabits, round_trip_ms, size = map(int, sys.argv[3:8])
    steady = sys.argv[8:] == ["steady"]
    isolate()
    with Link(megabits, round_trip_ms / 1000) as link:
        patience = DEADLINE + 2 * far * link.seconds_for(size)
        if system == "redis":
            result = redis_replicas(link, far, size, steady, patience)
        else:
            result = capstan(link, program, system, near, far, size, steady, patience)
    print(json.dumps(result))


if __name__ == "__main__":
    main()
