"""Celery with its broker and its result backend on different nodes: celery_scenario.py PORT..."""

import multiprocessing
import sys

from celery import Celery, chord

broker, backend, _ = (f"redis://127.0.0.1:{port}" for port in sys.argv[1:])
app = Celery("scenario", broker=broker, backend=backend)


@app.task
def square(number):
    return number * number


@app.task
def total(numbers):
    return sum(numbers)


@app.task(bind=True)
def succeed_on_retry(task):
    if task.request.retries == 0:
        raise task.retry(countdown=0.2)
    return task.request.retries


worker = multiprocessing.Process(target=app.worker_main, args=[["worker", "--concurrency=2"]])
worker.start()
try:
    assert square.delay(7).get() == 49
    assert chord(square.s(n) for n in range(10))(total.s()).get() == 285
    assert succeed_on_retry.delay().get() == 1
    assert isinstance(square.delay(None).get(propagate=False), TypeError)
    [reply] = app.control.ping(timeout=30, limit=1)
    assert list(reply.values()) == [{"ok": "pong"}]
finally:
    worker.kill()
print("passed")
