#!/usr/bin/env bash
# Wrote archive/, with the first repld that notes the origin of its records in PATH.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cd "$(mktemp -d)"
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT
export REPLD_ARCHIVE_URL=file://$PWD/archive

cat >a.yml <<YAML
cluster: golden
node: a
data: a
disk: {reserve: 0}
limits: {size: 1MiB}
evict: {keys: ["cache:*"]}
YAML

cli() { redis-cli -s a/client.sock "$@"; }
repld --config a.yml 2>a.log &
until [ "$(cli SET plain 1)" = OK ]; do sleep 1; done
cli <<REDIS
APPEND plain 2
SELECT 3
SET from 1
RENAME from to
FLUSHDB
SELECT 0
SET brief 1 PX 1
REDIS
sleep 2 # for the expiry
cli EVAL "redis.call('SET', 'cache:1', string.rep('x', 1030000), 'EX', 1000)" 0
until [ "$(cli EXISTS cache:1)" = 0 ]; do sleep 1; done
kill $!
wait
cp -r archive "$here"
