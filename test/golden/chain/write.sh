#!/usr/bin/env bash
# Wrote archive/ and unarchived/, with the first repld that links generations in PATH.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cd "$(mktemp -d)"
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT
echo "{cluster: golden, node: a, data: data, peers: [{name: a, addr: '127.0.0.1:23900'}],
  insecure: true, archive: {url: 'file://$PWD/archive'}}" >a.yml
export REPLD_CONFIG=a.yml

# serve NAME writes two keys, with a backup between them and the time $before after them, and a
# third.
serve() {
  repld &
  replctl wait --nodes --timeout 1m
  redis-cli -s data/client.sock SET "$1:1" 1
  replctl backup create
  redis-cli -s data/client.sock SET "$1:2" 1
  before=$(date -u +%FT%T.%NZ)
  redis-cli -s data/client.sock SET "$1:3" 1
  kill $!
  wait
}

serve first
for name in second third fourth; do
  replctl restore data --whole-cluster --to-time "$before" --force
  serve $name
done
replctl backup delete --generation 1
rm -r archive/golden/default/generations/{3,4}/{backups,objects} # as before their first backups
cp -r archive "$here"

# A file of unarchived frames has the content of a chunk, and is named after the position before it.
last=archive/golden/default/generations/4
IFS=- read -r _ _ epoch lsn _ < <(basename $last/chain/parent-*)
mkdir "$here/unarchived"
cat $last/log/* >"$here/unarchived/$lsn-$epoch"
