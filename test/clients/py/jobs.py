"""Celery, unmodified and with its defaults: adds the jobs that it reads from standard input, or,
as a worker, does them. The last argument is the path of a socket, or HOST:PORT for TLS. The
credentials, if there are any, are in the environment."""
import os
import ssl
import sys

from celery import Celery

address, env = sys.argv[-1], os.environ
login = "{REDIS_USERNAME}:{REDIS_PASSWORD}@".format(**env) if "REDIS_PASSWORD" in env else ""
on_socket = address.startswith("/")
url = ("redis+socket://" if on_socket else "rediss://") + login + address
app = Celery("jobs", broker=url, backend=url)
if not on_socket:
    app.conf.broker_use_ssl = app.conf.redis_backend_use_ssl = {
        "ssl_ca_certs": env["REDIS_CA"],
        "ssl_certfile": env["REDIS_CERT"],
        "ssl_keyfile": env["REDIS_KEY"],
        "ssl_cert_reqs": ssl.CERT_REQUIRED,
    }


@app.task(bind=True)
def job(self, n, payload):
    if payload and self.request.retries == 0:
        raise self.retry(countdown=1)
    os.write(1, b"done %d %d\n" % (n, len(payload)))


if sys.argv[1] == "worker":
    app.worker_main(["worker", "--loglevel=INFO"])
else:
    for line in sys.stdin:
        n, size = map(int, line.split())
        try:
            job.delay(n, "x" * size)
            print("added", n, flush=True)
        except Exception as e:
            print("failed", n, str(e).replace("\n", " "), flush=True)
