"""Celery, unmodified and with its defaults, on the socket that is the last argument: adds jobs, numbers that it reads from standard input, or, as a worker, does them."""
import os
import sys

from celery import Celery

url = "redis+socket://" + sys.argv[-1]
app = Celery("jobs", broker=url, backend=url)


@app.task
def job(n):
    os.write(1, b"done %d\n" % n)


if sys.argv[1] == "worker":
    app.worker_main(["worker", "--loglevel=INFO"])
else:
    for line in sys.stdin:
        try:
            job.delay(int(line))
            print("added", line, end="", flush=True)
        except Exception as e:
            print("failed", line.strip(), str(e).replace("\n", " "), flush=True)
