#!/usr/bin/env bash
# Wrote deleted/, with the first repld that records a deleted file in PATH. It has no log and no state.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cd "$(mktemp -d)"
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT

repld redis-server --port 0 --unixsocket s &
until redis-cli -e -s s SET saved 1; do sleep 1; done
redis-cli -s s SAVE
rm dump.rdb
redis-cli -s s SHUTDOWN NOSAVE
wait
rm -rf repld/{LOCK,events,reserve,groups}
cp -r . "$here/deleted"
