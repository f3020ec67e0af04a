#!/usr/bin/env bash
# Wrote cluster.tar.gz, with the first repld and replctl of state version 5 in PATH. The archive holds
# the node a, a backup, the log after it, and the replies to queries.txt. There are long members
# of each type, short ones with a label, and a record that removes long ones.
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

cli EVAL "local x = string.rep('x', 70000)
for _, i in ipairs({5, 1, 9, 3, 7}) do
  redis.call('SADD', 'set', x .. i, i)
  redis.call('HSET', 'hash', x .. i, i)
  redis.call('ZADD', 'zset', 0, x .. i, 0, x:sub(1, 600) .. i, i, x .. 'y' .. i)
end
redis.call('HPEXPIREAT', 'hash', 4102444800000, 'FIELDS', 1, x .. 3)" 0
cli EVAL "local m = string.rep('x', 70000) .. 9
redis.call('SREM', 'set', m) redis.call('HDEL', 'hash', m) redis.call('ZREM', 'zset', m)" 0
cli <"$here/queries.txt" >default.replies
kill $!
wait
tar -czf "$here/cluster.tar.gz" --sparse --exclude=events ./*.yml default.replies a archive
