"""Celery as a job program; job-program.ts says how it is called."""
import base64
import json
import os
import sys
import time

from celery import Celery
from kombu.exceptions import OperationalError
from redis import Redis, RedisError

if sys.argv[1] == "check":
    sys.exit()

role, port, file, jobs, per_second = sys.argv[1:]
notes = open(file, "a", buffering=1)
app = Celery("soak", broker=f"redis://127.0.0.1:{port}/0")
if os.environ.get("RECOVER"):
    app.conf.update(task_acks_late=True, broker_transport_options={"visibility_timeout": 10})


@app.task(name="job")
def job(number):
    notes.write(f"{number}\n")


def add():
    start = time.monotonic()
    for number in range(int(jobs)):
        time.sleep(max(0, start + number / float(per_second) - time.monotonic()))
        if os.path.exists(f"{file}.stop"):
            break
        try:
            job.delay(number)
            notes.write(f"{number}\n")
        except (OperationalError, RedisError) as error:
            print(time.ctime(), "not added:", error, file=sys.stderr)


def work():
    alone = ["--without-mingle", "--without-gossip", "--without-heartbeat"]
    app.worker_main(["worker", "--pool=solo", f"--hostname={os.getpid()}", *alone])


def left():
    redis = Redis(port=int(port))
    waiting = [json.loads(text) for text in redis.lrange("celery", 0, -1)]
    handed_out = [json.loads(text)[0] for text in redis.hvals("unacked")]
    for message in waiting + handed_out:
        notes.write(f"{json.loads(base64.b64decode(message['body']))[0][0]}\n")


{"add": add, "work": work, "left": left}[role]()
