"""redis-py in cluster mode, reading from replicas. Arguments: LABEL KEY SEED...

Each step increments KEY, reads one of 32 keys on all shards, and scans for those keys. A wrong
reply is printed as "wrong REASON". It runs until SIGTERM.
"""
import sys
import time
from os import environ

from redis.cluster import ClusterNode, RedisCluster
from redis.exceptions import RedisClusterException, RedisError

COUNT = 32
_, counter, *seeds = sys.argv[1:]


def connect():
    addresses = (seed.split(":") for seed in seeds)
    return RedisCluster(
        startup_nodes=[ClusterNode(host, int(port)) for host, port in addresses],
        read_from_replicas=True,
        decode_responses=True,
        username=environ["REDIS_USERNAME"],
        password=environ["REDIS_PASSWORD"],
        ssl=True,
        ssl_ca_certs=environ["REDIS_CA"],
    )


client = None
while True:
    time.sleep(0.01)
    try:
        client = client or connect()
        nodes = client.nodes_manager.nodes_cache
        n = client.incr(counter)
        key = f"fixed:{n % COUNT}"
        if (value := client.get(key)) != key:
            print("wrong", key, "is", value, flush=True)
        found = len(set(client.scan_iter("fixed:*", count=1000)))
        if client.nodes_manager.nodes_cache is not nodes:
            # Version 4.3 keeps the old roles of its nodes when it reloads the slots.
            client = None
        elif found != COUNT:
            print("wrong a scan finds", found, "keys", flush=True)
        print("ok", n, flush=True)
    except (RedisError, RedisClusterException, IndexError) as e:
        print("err", str(e).replace("\n", " "), flush=True)
        # Version 4.3 cannot reload the slots once the first node in its list has failed, or
        # if it takes all masters for replicas.
        if not isinstance(e, RedisError):
            client = None
