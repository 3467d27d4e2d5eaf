"""Scenarios for the Python libraries other than Celery: scenarios.py NAME PORT..."""

import operator
import sys
import time
from concurrent.futures import ThreadPoolExecutor

import redis

URLS = [f"redis://127.0.0.1:{port}" for port in sys.argv[2:]]
clients = first, second, third = [redis.from_url(url) for url in URLS]


def expect(actual, expected):
    assert actual == expected, f"got {actual!r}, expected {expected!r}"


def concurrently(function, arguments):
    with ThreadPoolExecutor(6) as pool:
        return list(pool.map(function, arguments))


def redis_py():
    first.set("bytes", bytes(range(256)), ex=600)
    expect(first.get("bytes"), bytes(range(256)))
    assert 0 < first.ttl("bytes") <= 600
    transaction = first.pipeline().hset("user", "name", "Ada").zadd("rank", {"a": 2, "b": 1.5})
    expect(transaction.hgetall("user").zrange("rank", 0, -1, withscores=True).execute(),
           [1, 2, {b"name": b"Ada"}, [(b"b", 1.5), (b"a", 2)]])
    expect(set(first.scan_iter(count=1)), {b"bytes", b"user", b"rank"})
    first.rpush("jobs", "one")
    expect(second.blpop("jobs"), (b"jobs", b"one"))


def redis_py_lock():
    with first.lock("lock", timeout=100) as lock:
        assert not second.lock("lock").acquire(blocking=False)
        lock.extend(500)
        assert third.ttl("lock") > 100

    def increment(client):
        with client.lock("lock", timeout=100, sleep=0.01):
            client.set("count", int(client.get("count") or 0) + 1)

    concurrently(increment, clients * 20)
    expect(first.mget("count", "lock"), [b"60", None])


def django_redis():
    from django.conf import settings
    from django.core.cache import caches

    settings.configure(CACHES={url: {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": url}
                               for url in URLS})
    cache = caches[URLS[0]]

    def await_hits(expected):  # AP nodes replicate asynchronously
        deadline = time.monotonic() + 10
        while (hits := {caches[url].get("hits") for url in URLS}) != {expected}:
            assert time.monotonic() < deadline, f"counted {hits} of {expected} increments"
            time.sleep(0.05)

    pages = {"page:1": {"title": "One"}, "page:2": [2]}
    cache.set_many(pages)
    expect(cache.get_many(list(pages)), pages)
    expect(cache.delete_pattern("page:*"), 2)
    cache.set("hits", 0)
    await_hits(0)
    concurrently(lambda url: caches[url].incr("hits"), URLS * 100)
    await_hits(300)
    expect([cache.add("once", 1), cache.add("once", 2), cache.get("once")], [True, False, 1])


def rq():
    from rq import Queue, Worker

    queue = Queue(connection=first)
    squares = [queue.enqueue(operator.mul, n, n) for n in range(5)]
    dependent = queue.enqueue(operator.add, 1, 2, depends_on=squares[-1])
    failing = queue.enqueue(operator.truediv, 1, 0)
    Worker([queue.name], connection=second).work(burst=True)
    expect([job.latest_result().return_value for job in [*squares, dependent]], [0, 1, 4, 9, 16, 3])
    expect(queue.failed_job_registry.get_job_ids(), [failing.id])
    assert "ZeroDivisionError" in failing.latest_result().exc_string


globals()[sys.argv[1]]()
print("passed")
