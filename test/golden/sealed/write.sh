#!/usr/bin/env bash
# Wrote committed/ and requested/, with the first repld that seals every group in PATH.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cd "$(mktemp -d)"
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT
echo "{cluster: golden, node: a, data: data, archive: {url: 'file://$PWD/archive'}}" >a.yml
mkdir "$here/committed" "$here/requested"

repld --config a.yml &
replctl --config a.yml wait --nodes --timeout 1m
redis-cli -s data/client.sock SET before 1
replctl --config a.yml backup create
target=$(date -u +%FT%T.%NZ)
redis-cli -s data/client.sock FLUSHALL
replctl --config a.yml restore --in-place --to-time "$target" --force
kill $!
wait
cp data/restore.json data/seals-default "$here/committed"

replctl --config a.yml restore data --whole-cluster --latest --force --take-over
cp data/restore.json "$here/requested"
