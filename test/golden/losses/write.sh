#!/usr/bin/env bash
# Wrote archive/, with the first repld and replctl that note losses in PATH. The node begins with the
# data of ../state5, and the archive keeps only the log.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cd "$(mktemp -d)"
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT
export REPLD_ARCHIVE_URL=file://$PWD/archive
tar -xzf "$here/../state5/cluster.tar.gz"

cli() { redis-cli -s a/client.sock "$@"; }
repld --config a.yml 2>a.log &
until [ "$(cli MSET k:taken 1 k:deleted 1)" = OK ]; do sleep 1; done
cli <<REDIS
RPUSH k:list 1 2 3
GETDEL k:taken
DEL k:deleted
MULTI
LPOP k:list
LTRIM k:list 0 0
SET k:other 1
EXEC
SET mistake 1
SET later 1
REDIS
replctl --config a.yml restore --in-place --before 'SET mistake' --force
kill $!
wait
find archive \( -name backups -o -name objects \) -prune -exec rm -r {} +
cp -r archive "$here"
