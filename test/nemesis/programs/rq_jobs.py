"""RQ as a job program; job-program.ts says how it is called. From 2.0 on it takes a job with LMOVE, and looks after those that got no further."""
import os
import sys
import time

import rq
from redis import Redis, RedisError
from redis.backoff import ConstantBackoff
from redis.retry import Retry

if sys.argv[1] == "check":
    sys.exit(int(rq.VERSION.split(".")[0]) < 2)

MAX_BACKLOG = 5

role, port, file, jobs, per_second = sys.argv[1:]
notes = open(file, "a", buffering=1)
recovers = bool(os.environ.get("RECOVER"))
redis = Redis(port=int(port), retry=Retry(ConstantBackoff(0.2), 300 if recovers else 0))
queue = rq.Queue("soak", connection=redis)


def job(number):
    notes.write(f"{number}\n")


def add():
    start = time.monotonic()
    for number in range(int(jobs)):
        time.sleep(max(0, start + number / float(per_second) - time.monotonic()))
        if os.path.exists(f"{file}.stop"):
            break
        try:
            # A job takes the workers many round trips, so on a slow machine the backlog would grow without bound.
            while not recovers and queue.count > MAX_BACKLOG:
                time.sleep(0.1)
            queue.enqueue("rq_jobs.job", number, job_id=str(number), retry=rq.Retry(max=10), result_ttl=0)
            notes.write(f"{number}\n")
        except RedisError as error:
            print(time.ctime(), "not added:", error, file=sys.stderr)


def work():
    recovery = {"maintenance_interval": 5, "worker_ttl": 20} if recovers else {}
    rq.SimpleWorker([queue], connection=redis, **recovery).work(logging_level="WARNING")


def left():
    for key in redis.scan_iter("rq:job:*"):
        notes.write(f"{key.decode().split(':')[2]}\n")


if __name__ == "__main__":
    {"add": add, "work": work, "left": left}[role]()
