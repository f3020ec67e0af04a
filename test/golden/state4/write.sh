#!/usr/bin/env bash
# Wrote cluster.tar.gz, with the first repld and replctl of state version 4 in PATH. The archive holds
# the node a, a backup, the log after it, and the replies to queries.txt. The node stops before it
# has deleted the rows of its removed ranges.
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
repld --config a.yml 2>>a.log &
until [ "$(cli SET started yes)" = OK ]; do sleep 1; done
replctl --config a.yml backup create

cli EVAL "for i = 1, 5000 do
  redis.call('RPUSH', 'swept', i) redis.call('RPUSH', 'list', i) redis.call('XADD', 'stream', i, 'f', 'v')
end
for i = 1, 30000 do redis.call('ZADD', 'zset', i, i) end" 0
cli LTRIM swept -3 -1
sleep 2 # for the sweep
cli <<REDIS
LTRIM list 4500 -1
LPUSH list again
XTRIM stream MAXLEN 10
ZREMRANGEBYSCORE zset 101 29900
ZADD zset 200 200 1 300
REDIS
cli <"$here/queries.txt" >default.replies
kill $!
wait
tar -czf "$here/cluster.tar.gz" --sparse --exclude=events ./*.yml default.replies a archive
