"""Celery's producer and worker. queue_trial.py describes the arguments and the output."""

import itertools
import os
import sys
import time

from celery import Celery
from kombu.exceptions import OperationalError

role, *addresses = sys.argv[1:]
app = Celery("trial", broker=";".join(f"sentinel://{address}" for address in addresses))
app.conf.task_acks_late = True
app.conf.broker_transport_options = {
    "master_name": "mymaster", "visibility_timeout": 5, "unacked_mutex_expire": 5}


def report(event, number):
    os.write(1, f"{event} {number} {time.time()}\n".encode())


@app.task
def job(number):
    report("completed", number)


if role == "producer":
    for number in itertools.count():
        try:
            job.apply_async([number], queue=["live", "backlog"][number % 2])
            report("acknowledged", number)
        except OperationalError as error:
            print(error, file=sys.stderr)
        time.sleep(0.05)
else:
    app.worker_main(["worker", f"--queues={role}", f"--hostname={role}", "--concurrency=2",
                     "--without-gossip", "--without-mingle", "--without-heartbeat"])
