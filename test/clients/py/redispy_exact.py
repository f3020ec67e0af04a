"""redis-py, unmodified and without retries, on a socket: checks every reply until standard input ends."""
import itertools
import os
import sys
import threading

import redis

ended = threading.Event()


def wait_for_end():
    sys.stdin.read()
    ended.set()


threading.Thread(target=wait_for_end, daemon=True).start()
client = redis.Redis(
    unix_socket_path=sys.argv[1], username=os.environ["REDIS_USERNAME"], password=os.environ["REDIS_PASSWORD"]
)
for n in itertools.count(1):
    if ended.is_set():
        break
    try:
        client.xadd("py:stream", {"n": n})
        got = [
            client.set("py:string", n),
            client.incr("py:counter"),
            client.hset("py:hash", n, n),
            client.rpush("py:list", n, "last"),
            client.lpop("py:list"),
            client.lpop("py:list"),
            client.xlen("py:stream"),
            client.get("py:string"),
        ]
    except redis.RedisError as e:
        got = repr(e)
    if got != [True, n, 1, 2, b"%d" % n, b"last", n, b"%d" % n]:
        sys.exit(print("err", n, got, flush=True))
    print("ok", n, flush=True)
