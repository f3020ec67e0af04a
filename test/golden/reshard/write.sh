#!/usr/bin/env bash
# Wrote cluster.tar.gz, with the first repld and replctl that can reshard in PATH. The archive holds
# three clusters of one node, and the replies to queries.txt. first has moved to second, and is
# retired. third has copied a part of a large key of second.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cd "$(mktemp -d)"
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT
mkdir reshard # the credentials, of which there are none

port=7000
for name in first second third; do
  port=$((port + 1))
  cat >$name.yml <<YAML
cluster: $name
node: a
data: $name
disk: {reserve: 0}
wal: {segment_size: 4MiB}
client: {tcp: "127.0.70.1:$port"}
YAML
  repld --config $name.yml 2>>$name.log &
  until [ "$(redis-cli -s $name/client.sock DEL none)" = 0 ]; do sleep 1; done
done

redis-cli -s first/client.sock <<REDIS
SET a one
EVAL "for i = 1, 2000 do redis.call('HSET', KEYS[1], 'field' .. i, i) end" 1 large
XADD stream 1-1 field value
XGROUP CREATE stream group 0
XREADGROUP GROUP group consumer STREAMS stream >
REDIS
replctl --config second.yml reshard start --from 127.0.70.1:7001
replctl --config second.yml reshard cut-over
replctl --config second.yml reshard retire

replctl --config third.yml reshard start --from 127.0.70.1:7002 --rate 1KiB --no-wait
until replctl --config third.yml reshard status -o json | grep -q '"bytes": *[1-9]'; do sleep 1; done
redis-cli -s second/client.sock <<REDIS
SET a two
HDEL large field1
REDIS
redis-cli -s second/client.sock <"$here/queries.txt" >default.replies
kill $(jobs -p)
wait
tar -czf "$here/cluster.tar.gz" --sparse --exclude=events ./*.yml default.replies reshard first second third
