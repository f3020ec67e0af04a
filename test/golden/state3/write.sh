#!/usr/bin/env bash
# Wrote cluster.tar.gz, with the first repld and replctl of state version 3 in PATH. The argument is
# the repld of c37610b, which writes the values to convert. The archive holds the node a, a backup,
# the log after it, and the replies to queries.txt.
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
wal: {segment_size: 4MiB}
archive: {interval: 100ms}
YAML
sed 's/golden/copy/; s/data: a/data: copy/' a.yml >copy.yml

cli() { redis-cli -s a/client.sock "$@"; }
start() {
  "$1" --config a.yml 2>>a.log &
  until [ "$(cli SET cache:1 cached PXAT 4102444800000)" = OK ]; do sleep 1; done
}
stop() {
  sleep 5 # for the conversion and the archiver
  kill $!
  wait
}

start "$1"
head -c 1100000 <(yes old) | cli -x SET converted
cli <<<"ZADD old-zset $(seq -s ' ' 600)"
stop

start repld
replctl --config a.yml upgrade finalize
head -c 1100000 <(yes new) | cli -x SET uploaded
head -c 20000 <(yes part) | cli -x SET appended
cli <<REDIS
SETRANGE converted 65535 changed
APPEND appended end
SETBIT sparse 200000 1
ZADD zset $(seq -s ' ' 600)
RPUSH list $(seq -s ' ' 300)
LREM list 1 150
XADD stream 1-1 f v
XGROUP CREATE stream workers 0
XREADGROUP GROUP workers first STREAMS stream >
XNACK stream workers FAIL IDS 1 1-1
REDIS
stop

printf 'limits: {size: 1GiB}\nevict: {keys: ["cache:*"]}\n' >>a.yml
start repld
sleep 5 # for the first count of the bytes
replctl --config a.yml backup create
cli <<REDIS
SETBIT sparse 9000000 1
PEXPIREAT sparse 4102444800000
ZREM zset 20
LINSERT list BEFORE 200 inserted
REDIS
cli <"$here/queries.txt" >default.replies
stop
tar -czf "$here/cluster.tar.gz" --sparse --exclude=events ./*.yml default.replies a archive
