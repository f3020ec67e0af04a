#!/usr/bin/env bash
# Wrote cluster.tar.gz, with the first repld and replctl of state version 6 in PATH. The archive holds
# the nodes a, b and w, a backup, the log after it, and the replies to queries.txt. There are saved
# replies in slots: new ones, overwritten ones, and the parts of a large one.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cd "$(mktemp -d)"
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT
net=127.37.76 # the membership stores addresses, so they are fixed
export REPLD_ARCHIVE_URL=file://$PWD/archive

cat >copy.yml <<YAML
cluster: copy
node: a
data: copy
disk: {reserve: 0}
wal: {segment_size: 4MiB}
archive: {interval: 100ms}
YAML
for node in a b w; do
  cat >$node.yml <<YAML
cluster: golden
node: $node
data: $node
insecure: true
disk: {reserve: 0}
wal: {segment_size: 4MiB}
archive: {interval: 100ms}
failover: {mode: automatic}
heartbeat: {suspect: 4s}
client: {forward: on, forward_wait: 60s}
peers:
  - {name: a, addr: "$net.1:7600"}
  - {name: b, addr: "$net.2:7600"}
  - {name: w, addr: "$net.3:7600", role: witness}
YAML
  [ $node != w ] || echo "role: witness" >>w.yml
  repld --config $node.yml 2>$node.log &
done
until replctl --config a.yml status; do sleep 1; done

# One of the two nodes forwards.
both() { for node in a b; do redis-cli -s $node/client.sock "$@"; done; }
both RPUSH jobs 1 2
replctl --config a.yml upgrade finalize | grep 'already has version 6'
replctl --config a.yml backup create
both EVAL "return redis.call('RPUSH', 'large', string.rep('x', 1100000))" 0
both BLPOP large 0 | wc -c
sleep 10 # so that the slot gets another expiry
both RPUSH jobs 3
both BLMOVE jobs taken LEFT RIGHT 0
redis-cli -s a/client.sock <"$here/queries.txt" >default.replies
sleep 2 # for the archive
# shellcheck disable=SC2046
kill $(jobs -p)
wait
tar -czf "$here/cluster.tar.gz" --sparse --exclude=events ./*.yml default.replies a b w archive
