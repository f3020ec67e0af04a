"""redis-py in cluster mode. Arguments: KEY SEED...

After each increment it writes one of 64 other keys, to use every shard. It runs until SIGTERM.
"""
import sys
import time
from os import environ

from redis.cluster import ClusterNode, RedisCluster
from redis.exceptions import RedisClusterException, RedisError

key, *seeds = sys.argv[1:]


def connect():
    addresses = (seed.split(":") for seed in seeds)
    return RedisCluster(
        startup_nodes=[ClusterNode(host, int(port)) for host, port in addresses],
        username=environ["REDIS_USERNAME"],
        password=environ["REDIS_PASSWORD"],
        ssl=True,
        ssl_ca_certs=environ["REDIS_CA"],
        ssl_certfile=environ["REDIS_CERT"],
        ssl_keyfile=environ["REDIS_KEY"],
    )


client = None
while True:
    time.sleep(0.005)
    try:
        client = client or connect()
        n = client.incr(key)
        client.set(f"spread:{n % 64}", key)
        print("ok", n, flush=True)
    except (RedisError, RedisClusterException, IndexError) as e:
        print("err", str(e).replace("\n", " "), flush=True)
        # Version 4.3 cannot reload the slots once the first node in its list has failed. It
        # also keeps old roles, and raises IndexError if that leaves it without a primary.
        if not isinstance(e, RedisError):
            client = None
