#!/usr/bin/env bash
# Wrote cluster.tar.gz, with the first repld and replctl that have replicated users in PATH. The
# archive holds the node a, a backup with users, the log that changes them, and the replies to
# queries.txt.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cd "$(mktemp -d)"
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT
export REPLD_ARCHIVE_URL=file://$PWD/archive

cat >a.yml <<YAML
cluster: golden
node: a
data: a
disk: {reserve: 0}
wal: {segment_size: 4MiB}
archive: {interval: 100ms}
client: {replicated_users: true}
YAML
sed 's/golden/copy/; s/data: a/data: copy/' a.yml >copy.yml

cli() { redis-cli -s a/client.sock "$@"; }
repld --config a.yml 2>>a.log &
until [ "$(cli ACL SETUSER deleted on '>one')" = OK ]; do sleep 1; done
cli <<REDIS
ACL SETUSER rotated on >one %R~cart:* &news +@read -keys +select|1
ACL SETUSER disabled off >one allkeys allchannels allcommands
REDIS
replctl --config a.yml backup create

cli <<REDIS
ACL DELUSER deleted
ACL SETUSER rotated >two <one
FLUSHALL
SET cart:1 one
REDIS
cli <"$here/queries.txt" >default.replies
kill $!
wait
tar -czf "$here/cluster.tar.gz" --sparse --exclude=events ./*.yml default.replies a archive
