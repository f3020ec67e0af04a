#!/usr/bin/env bash
# Wrote cluster.tar.gz, with repld and replctl of commit 0925cbc1 in PATH. They continue the node of
# 1.1/collections, whose upgrade is never finalized, so all records are of state version 2. The
# archive holds the active a, the lagged standby b, a backup with the log after it, and the replies
# to queries.txt. b has applied none of the writes below, and both nodes are killed.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cd "$(mktemp -d)"
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT
net=127.37.90 # the membership stores addresses, so they are fixed
export REPLD_ARCHIVE_URL=file://$PWD/archive

cp -r "$here/../1.1/collections" a
for node in a b; do
  cat >$node.yml <<YAML
cluster: golden
node: $node
data: $node
insecure: true
disk: {reserve: 0}
wal: {segment_size: 4MiB}
archive: {interval: 100ms}
sync: {k: 0}
peers:
  - {name: a, addr: "$net.1:7600"}
  - {name: b, addr: "$net.2:7600"}
YAML
done
printf 'mode: lagged\napply_delay: 876000h\n' >>b.yml
for node in a b; do repld --config $node.yml 2>$node.log & done

cli() { redis-cli -s a/client.sock "$@"; }
until replctl --config a.yml promote a; do sleep 1; done
replctl --config a.yml backup create
cli <<REDIS
HSET large-hash $(seq -s ' ' 1200)
RPUSH large-list $(seq -s ' ' 600)
LINSERT large-list BEFORE 300 inserted
ZADD large-zset $(seq -s ' ' 1200)
ZADD largezset 7.5 late
SETRANGE inline-string 100000 end
SET expiring 1 PXAT 4102444800000
COPY expiring expiring DB 7
REDIS
head -c 1100000 <(yes old) | cli -x SET long-string
cli <"$here/queries.txt" >default.replies
replctl --config a.yml status | grep 'the state has version 2'
sleep 3 # for the standby and the archiver
kill -9 $(jobs -p)
wait
tar -czf "$here/cluster.tar.gz" --sparse --exclude=events --exclude='*.sock' ?.yml default.replies a b archive
