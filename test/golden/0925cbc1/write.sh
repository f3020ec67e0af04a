#!/usr/bin/env bash
# Wrote cluster.tar.gz, with repld and replctl of commit 0925cbc1 in PATH. The archive holds two
# shards on the nodes a and b and the witness w, their configuration files, their archives, and the
# replies of that version to queries.txt. g1 has had a switchover, a restore of keys and a purge.
# g2 has been restored in place, so it has a replaced history and an archive of two generations.
# redis/ is the whole directory of a repld redis-server, whose AOF has appends.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cd "$(mktemp -d)"
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT
net=127.37.68 # the membership stores addresses, so they are fixed
export REPLD_ARCHIVE_URL=file://$PWD/archive

host=0
for node in a b w; do
  host=$((host + 1))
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
client: {forward: on, forward_wait: 60s, replicated_users: true, standby_lease: true}
limits: {size: 1GiB}
evict: {policy: allkeys-lru}
peers:
  - {name: a, addr: "$net.1:7600"}
  - {name: b, addr: "$net.2:7600"}
  - {name: w, addr: "$net.3:7600"}
slot_space: golden
groups:
  - {name: g1, slots: 0-8191, nodes: [a, b], witnesses: [w], client: {tcp: "$net.$host:7601"}}
  - {name: g2, slots: 8192-16383, nodes: [a, b], witnesses: [w], client: {tcp: "$net.$host:7602"}}
YAML
  repld --config $node.yml 2>$node.log &
done
until replctl --config a.yml slots status; do sleep 1; done

# The commands go through the sockets of both nodes, so that the state has saved replies.
cli() { sed "s/{TAG}/{$tag}/g" | redis-cli -s "$1/$group.sock"; }
long=$(printf %070000d 0) # a member that needs state version 5
for shard in g1:b g2:a; do
  group=${shard%:*} tag=${shard#*:}
  cli a <<REDIS
SET {TAG}string $group PXAT 4102444800000
SETBIT {TAG}sparse 9000000 1
PFADD {TAG}hyperloglog a b c
GEOADD {TAG}geo 13.36 38.11 palermo
HSET {TAG}hash f v g w
HPEXPIREAT {TAG}hash 4102444800000 FIELDS 1 f
SADD {TAG}set x y
XADD {TAG}stream 1-1 f v
XGROUP CREATE {TAG}stream workers 0
XREADGROUP GROUP workers first STREAMS {TAG}stream >
HSET {TAG}large-hash $(seq -s ' ' 1200)
RPUSH {TAG}large-list $(seq -s ' ' 600)
LINSERT {TAG}large-list BEFORE 300 inserted
SADD {TAG}large-set $(seq -s ' ' 600)
ZADD {TAG}large-zset $(seq -s ' ' 1200)
FUNCTION LOAD "#!lua name=lib\nredis.register_function{function_name='answer', callback=function() return 42 end, flags={'no-writes'}}"
SCRIPT LOAD "return 1"
RPUSH {TAG}trimmed $(seq -s ' ' 5000)
LTRIM {TAG}trimmed 4500 -1
HSET {TAG}long-fields ${long}a 1 ${long}b 2
HPEXPIREAT {TAG}long-fields 4102444800000 FIELDS 1 ${long}a
SADD {TAG}long-members ${long}a short
ZADD {TAG}long-ranks 1 ${long}b 1 ${long}a 1 $long
SADD {TAG}integers 30 10 20
CONFIG SET json-enabled yes
JSON.SET {TAG}document \$ '{"z": [1, -2.50, 1e3], "a": "text", "": null}'
JSON.SET {TAG}large-document \$ [$(seq -s, 6000)]
JSON.DEL {TAG}large-document \$[100:2000]
SET {TAG}renewed $long PXAT 4102444800000
PEXPIREAT {TAG}renewed 4102444801000
PEXPIREAT {TAG}renewed 4102444802000
REDIS
  head -c 1100000 <(yes $group) | redis-cli -s a/$group.sock -x SET "{$tag}long-string"
  for node in a b; do # the standby forwards the pop, whose reply is saved in several parts
    head -c 1200000 <(yes job) | redis-cli -s $node/$group.sock -x RPUSH "{$tag}jobs"
    cli $node <<<"LPOP {TAG}jobs" | wc -c
  done
  for node in a b; do cli $node <<<"EVAL \"return redis.call('incr', KEYS[1])\" 1 {TAG}counter"; done
  for node in a b; do # the standby's reads are saved with the write that follows them
    printf '%s\r\n' "LLEN {$tag}jobs" "GET {$tag}string" "INCR {$tag}pipelined" |
      redis-cli -s $node/$group.sock --pipe
  done
  cli a <<<"ACL SETUSER reader on >secret ~*string +@read"
  replctl --config a.yml --group $group backup create
  cli b <<<"SETRANGE {TAG}long-string 65535 after-backup"
done

for node in b a; do replctl --config a.yml --group g1 switchover $node; done
redis-cli -s a/g1.sock DEL {b}large-hash {b}stream
replctl --config a.yml --group g1 restore --keys '{b}*' --before 'DEL {b}large-hash'
replctl --config a.yml --group g1 purge --force || [ $? = 3 ] # the archive keeps its copies
sleep 4
cli a <<<"SET {TAG}undone 1"
replctl --config a.yml --group g2 restore --in-place --to-time 2s --force
replctl --config a.yml wait --nodes
for shard in g1:b g2:a; do
  group=${shard%:*} tag=${shard#*:}
  cli b <<REDIS
MULTI
SET {TAG}last 1
PUBLISH news hello
SPUBLISH {TAG}orders hello
EXEC
REDIS
  cli a <"$here/queries.txt" >$group.replies
done

mkdir redis
(cd redis && exec repld redis-server --port 0 --unixsocket s --appendonly yes) >redis.log 2>&1 &
until redis-cli -e -s redis/s SET saved "$(seq 2000)"; do sleep 1; done
redis-cli -s redis/s SAVE
until grep -aqs saved redis/appendonlydir/*; do sleep 1; done
sleep 3 # so that the next write is not in the base
redis-cli -s redis/s RPUSH later appended
until grep -aqs appended redis/appendonlydir/*.incr.aof; do sleep 1; done

sleep 5 # for the archiver
kill $(jobs -p)
wait
tar -czf "$here/cluster.tar.gz" --sparse --exclude=events ?.yml ./*.replies a b w archive redis
