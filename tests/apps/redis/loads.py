"""The Python libraries under a load of redis_loads_test.py: loads.py NAME PORT..."""

import hashlib
import json
import multiprocessing
import os
import sys
import time
from datetime import timedelta
from pathlib import Path

import redis

URLS = [f"redis://127.0.0.1:{port}" for port in sys.argv[2:]]
first, second, _ = map(redis.from_url, URLS)
COUNT, BULK, READ, FILLER = json.loads(Path("load.json").read_text())
BATCHES = [range(start, start + BULK) for start in range(0, COUNT, BULK)]


def payload(name):
    return f"{name}:{FILLER}"


def report(event, value):
    os.write(1, f"= {event} {value}\n".encode())


def received(text, attempt=1):
    report(f"attempt{attempt}", hashlib.md5(text.encode()).hexdigest())


def redis_py():
    for batch in BATCHES:
        transaction = first.pipeline()
        for n in batch:
            transaction.zadd("items", {payload(n): n})
        transaction.execute()
    report("stored", second.zcard("items"))
    for member, _ in second.zpopmin("items", READ):
        received(member.decode())
    first.zremrangebyrank("items", 0, -1)
    report("left", second.zcard("items"))


def redis_py_lock():
    locks = [first.lock(f"lock:{n}", timeout=86_400) for n in range(COUNT)]
    report("stored", sum(lock.acquire(token=payload(n)) for n, lock in enumerate(locks)))
    for lock in locks[:READ]:
        assert lock.extend(1) and not second.lock(lock.name).acquire(blocking=False)
        received(second.get(lock.name).decode())
    for lock in locks:
        lock.release()
    report("left", len(second.keys()))


def django_redis():
    from django.conf import settings
    from django.core.cache import cache

    settings.configure(CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache",
                                           "LOCATION": URLS[0] + "/1"}})
    for batch in BATCHES:
        cache.set_many({f"page:{n}": payload(n) for n in batch}, 86_400)
    report("stored", len(cache.keys("page:*")))
    for text in cache.get_many([f"page:{n}" for n in range(READ)]).values():
        received(text)
    cache.clear()
    report("left", len(cache.keys("*")))


def rq_job(text, due=0):
    from rq import get_current_job

    retries_left = get_current_job().retries_left
    assert not retries_left, "the first attempt fails"
    assert time.time() >= int(due)
    received(text, 2 if retries_left == 0 else 1)


def rq():
    from rq import Queue, Retry, SimpleWorker

    def work(**options):
        SimpleWorker([queue.name], connection=second).work(
            burst=True, logging_level="WARNING", **options)

    queue, function = Queue(connection=first), "loads.rq_job"
    for batch in BATCHES:
        queue.enqueue_many([Queue.prepare_data(function, [payload(n)]) for n in batch])
    report("stored", queue.count)
    work(max_jobs=READ)
    queue.empty()
    queue.enqueue(function, payload("retried"), retry=Retry(1, interval=1))
    queue.enqueue_in(timedelta(seconds=1), function, payload("delayed"), time.time() + 1)
    while queue.count or queue.scheduled_job_registry.count:
        work(with_scheduler=True)
        time.sleep(0.2)
    report("left", queue.failed_job_registry.count)


def celery():
    from celery import Celery, group

    app = Celery("load", broker=URLS[0], backend=URLS[1])
    start, done = multiprocessing.Event(), multiprocessing.Semaphore(0)

    @app.task(bind=True)
    def job(task, text, due=0):
        name = text.partition(":")[0]
        if name.isdigit() and int(name) >= READ:
            return None  # prefetched before the purge
        if name == "retried" and task.request.retries == 0:
            raise task.retry(countdown=0.2)
        assert time.time() >= due
        received(text, task.request.retries + 1)
        done.release()
        return text

    def work():
        start.wait()
        app.worker_main(["worker", "--pool=solo"])

    worker = multiprocessing.Process(target=work)
    worker.start()
    try:
        for batch in BATCHES:
            group(job.s(payload(n)) for n in batch).apply_async()
        report("stored", first.llen("celery"))
        start.set()
        for _ in range(READ):
            done.acquire()
        app.control.purge()
        assert job.delay(payload("retried")).get() == payload("retried")
        job.apply_async([payload("delayed"), time.time() + 1], countdown=1).get()
        report("left", first.llen("celery"))
    finally:
        worker.kill()


if __name__ == "__main__":
    globals()[sys.argv[1]]()
