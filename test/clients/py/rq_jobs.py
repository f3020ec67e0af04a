"""Enqueues a job with RQ, runs a worker until the queue is empty, and prints the job's result."""
import sys

import redis
import rq

connection = redis.Redis(unix_socket_path=sys.argv[1])
queue = rq.Queue(connection=connection)
job = queue.enqueue("operator.mul", 6, 7)
rq.Worker([queue], connection=connection).work(burst=True)
print("result:", job.result)
