#!/usr/bin/env bash
# Wrote dir/, with Redis and the first repld that starts as redis-server in PATH.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cd "$(mktemp -d)"
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT
export REPLD_DISK_RESERVE=0 REPLD_WAL_SEGMENT_SIZE=64KiB

# write KEY SERVER...
write() {
  "${@:2}" --port 0 --unixsocket s --maxmemory 64mb --maxmemory-policy allkeys-lru &
  until redis-cli -s s INFO memory | grep -q allkeys-lru; do sleep 1; done
  redis-cli -e -s s SET "$1" 1
  kill $!
  wait
}

write imported redis-server
write later repld redis-server
rm -rf repld/{LOCK,events,reserve,groups/default/state/LOCK}
cp -r . "$here/dir"
