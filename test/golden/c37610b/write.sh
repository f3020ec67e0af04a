#!/usr/bin/env bash
# Wrote cluster.tar.gz, with repld and replctl of commit c37610b in PATH. The archive holds two
# groups on the nodes a and b, the witness w and the added node c, their configuration files, a
# backup of each group, and the replies of that version to queries.txt.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cd "$(mktemp -d)"
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT
net=127.37.61 # the membership stores addresses, so they are fixed
export REPLD_ARCHIVE_URL=file://$PWD/archive

for node in a b w c; do
  cat >$node.yml <<YAML
cluster: golden
node: $node
data: $node
insecure: true
disk: {reserve: 0}
wal: {segment_size: 4MiB}
groups: [{name: default}, {name: orders}]
YAML
  [ $node = w ] || echo "client: {forward: on, forward_wait: 60s}" >>$node.yml
  [ $node = c ] || cat >>$node.yml <<YAML
failover: {mode: automatic}
heartbeat: {suspect: 4s}
peers:
  - {name: a, addr: "$net.1:7600"}
  - {name: b, addr: "$net.2:7600"}
  - {name: w, addr: "$net.3:7600", role: witness}
YAML
done
echo "role: witness" >>w.yml
printf 'join: ["%s", "%s"]\nlisten: %s\n' $net.1:7600 $net.2:7600 $net.4:7600 >>c.yml
for node in a b w c; do repld --config $node.yml 2>$node.log & done

cli() { redis-cli -s "a/${group/default/client}.sock" "$@"; }
for group in default orders; do
  until [ "$(cli HSET hash f v g w)" = 2 ]; do sleep 1; done
  cli <<REDIS
SET string $group PXAT 4102444800000
SETBIT bitmap 99 1
PFADD hyperloglog a b c
GEOADD geo 13.36 38.11 palermo
HPEXPIREAT hash 4102444800000 FIELDS 1 f
RPUSH list a b c
SADD set x y
ZADD zset -inf low 1.5 middle +inf high
XADD stream 1-1 f v
XGROUP CREATE stream workers 0
XREADGROUP GROUP workers first STREAMS stream >
HSET large-hash $(seq -s ' ' 1200)
RPUSH large-list $(seq -s ' ' 600)
LINSERT large-list BEFORE 300 inserted
SADD large-set $(seq -s ' ' 600)
ZADD renamed $(seq -s ' ' 1200)
RENAME renamed large-zset
FUNCTION LOAD "#!lua name=lib\nredis.register_function{function_name='answer', callback=function() return 42 end, flags={'no-writes'}}"
SCRIPT LOAD "return 1"
COPY string string DB 7
REDIS
  head -c 20000000 <(yes $group) | cli -x SET long-string
  replctl --config a.yml --group $group backup create
  cli SET after-backup 1
  cli <"$here/queries.txt" >$group.replies
done
replctl --config a.yml node add c --addr $net.4:7600
sleep 15 # longer than archive.interval
kill $(jobs -p)
wait
tar -czf "$here/cluster.tar.gz" --sparse --exclude=events ?.yml ./*.replies a b c w archive
