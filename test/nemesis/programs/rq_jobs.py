"""RQ in the soak; soak.ts says how it is called. From 2.0 on it takes a job with LMOVE, and looks after those that got no further."""
import sys
import time

import rq
from redis import Redis, RedisError
from redis.backoff import ConstantBackoff
from redis.retry import Retry

if sys.argv[1] == "check":
    sys.exit(int(rq.VERSION.split(".")[0]) < 2)

role, port, file, jobs, per_second = sys.argv[1:]
notes = open(file, "a", buffering=1)
redis = Redis(port=int(port), retry=Retry(ConstantBackoff(0.2), 300))
queue = rq.Queue("soak", connection=redis)


def job(number):
    notes.write(f"{number}\n")


def add():
    start = time.monotonic()
    for number in range(int(jobs)):
        time.sleep(max(0, start + number / float(per_second) - time.monotonic()))
        try:
            queue.enqueue("rq_jobs.job", number, job_id=str(number), retry=rq.Retry(max=10), result_ttl=0)
            notes.write(f"{number}\n")
        except RedisError as error:
            print(time.ctime(), error, file=sys.stderr)


def work():
    rq.SimpleWorker([queue], connection=redis, maintenance_interval=5, worker_ttl=20).work(logging_level="WARNING")


def left():
    for key in redis.scan_iter("rq:job:*"):
        notes.write(f"{key.decode().split(':')[2]}\n")


if __name__ == "__main__":
    {"add": add, "work": work, "left": left}[role]()
