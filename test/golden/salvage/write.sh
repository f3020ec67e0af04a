#!/usr/bin/env bash
# Wrote archive/, with the first repld and replctl that mark an unfinished salvage in PATH. The
# archive keeps only the log after the rollback.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cd "$(mktemp -d)"
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT

cat >a.yml <<YAML
cluster: golden
node: a
data: a
archive: {url: 'file://$PWD/archive'}
YAML
ctl() { replctl --config a.yml "$@"; }
repld --config a.yml 2>a.log &
ctl wait --nodes --timeout 1m
redis-cli -s a/client.sock SET stock 5
ctl backup create
{
  printf 'DEL stock\nINCR stock\n'
  for i in $(seq 300); do printf 'MULTI\nINCR orders\nSET o:%d 1\nEXEC\n' "$i"; done
} | redis-cli -s a/client.sock >/dev/null
ctl restore --in-place --before 'DEL stock' --force
range=$(ctl salvage list | grep -Eom1 '[0-9]+-[0-9]+-[0-9a-f]{16}')
ctl salvage apply "$range" --except 'DEL stock' || [ $? = 3 ]
ctl salvage apply "$range" --except 'DEL stock' --keys stock --resolve replace || [ $? = 3 ]
kill $!
wait
find archive \( -name backups -o -name objects \) -prune -exec rm -r {} +
rm -r archive/golden/default/log
cp -r archive "$here"
