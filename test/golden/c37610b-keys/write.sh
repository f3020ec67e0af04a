#!/usr/bin/env bash
# Wrote ranks.tar.gz and damaged.tar.gz, with repld of commit c37610b in PATH, built with the
# libraries of 0.9.0. Each holds a node and its configuration file, with keys in database 1. The
# first has a large sorted set and a large list without a count index. The second has three keys
# that bugs of that release have damaged.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT

# write NAME stores a node that has run the commands on the standard input.
write() {
  cd "$(mktemp -d)"
  echo '{cluster: golden, node: a, data: a, disk: {reserve: 0}, wal: {segment_size: 4MiB}}' >a.yml
  repld --config a.yml 2>a.log &
  until [ "$(redis-cli -s a/client.sock DEL nothing)" = 0 ]; do sleep 1; done
  redis-cli -s a/client.sock -n 1 | tail -n 3
  kill $!
  wait $!
  tar -czf "$here/$1.tar.gz" --sparse --exclude=events a.yml a
}

write ranks <<REDIS
ZADD z $(for i in $(seq 0 19999); do printf '%d %d ' $((i * 7919 % 15000)) "$i"; done)
RPUSH l $(seq -s ' ' 0 19999)
LREM l 1 9000
REDIS

# The second insertion after x8 overwrites the first.
write damaged <<REDIS
$(seq -f 'RPUSH list e%g' 0 199)
$(seq -f 'LINSERT list AFTER e0 x%g' 0 8)
$(seq -f 'LREM list 1 x%g' 0 7)
$(seq -f 'LINSERT list AFTER x8 y%g' 0 1)
$(for key in hidden packed; do
  for i in $(seq 0 199); do echo "ZADD $key $i m$i"; done
  echo "ZADD $key +inf pinned"
done)
ZREMRANGEBYSCORE hidden 100 (+inf
ZREMRANGEBYSCORE packed 3 (+inf
REDIS
