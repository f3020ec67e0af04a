"""Increment a counter with redis-py. Usage: visits.py socket|sentinel"""
import sys
from os import environ as env

import redis

options = {
    "username": env["REDIS_USERNAME"],
    "password": env["REDIS_PASSWORD"],
    "socket_timeout": 15,  # longer than the node's client.forward_wait
}


def via_sentinel():
    tls = {
        "ssl": True,
        "ssl_check_hostname": True,
        "ssl_ca_certs": env["REDIS_TLS_CA"],
        "ssl_certfile": env["REDIS_TLS_CERT"],
        "ssl_keyfile": env["REDIS_TLS_KEY"],
    }
    addresses = (a.rsplit(":", 1) for a in env["REDIS_SENTINELS"].split(","))
    sentinel = redis.Sentinel(
        [(host.strip("[]"), int(port)) for host, port in addresses],
        sentinel_kwargs={"socket_timeout": 5, **tls},
    )
    return sentinel.master_for(env["REDIS_MASTER_NAME"], **options, **tls)


if sys.argv[1:] == ["socket"]:
    client = redis.Redis(unix_socket_path=env["REDIS_SOCKET"], **options)
elif sys.argv[1:] == ["sentinel"]:
    client = via_sentinel()
else:
    sys.exit(__doc__)
print("visits:", client.incr("visits"))
