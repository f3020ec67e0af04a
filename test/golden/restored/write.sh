#!/usr/bin/env bash
# Wrote archive/ and restore.json, with the first repld that has --whole-cluster in PATH.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cd "$(mktemp -d)"
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT
echo "{cluster: golden, node: a, data: data, archive: {url: 'file://$PWD/archive'}}" >a.yml

write() {
  repld --config a.yml &
  replctl --config a.yml wait --nodes --timeout 1m
  redis-cli -s data/client.sock SET "$1" 1
  replctl --config a.yml backup create
  kill $!
  wait
}

write before
replctl --config a.yml restore data --whole-cluster --latest --force
write after
cp -r archive data/restore.json "$here"
