#!/usr/bin/env bash
# Wrote cluster.tar.gz, with the first repld and replctl that have JSON in PATH. The archive holds
# the node a, a backup, the log after it, and the replies to queries.txt. There are an inline
# document, and one whose chunks were split and joined, so that their numbers are out of order.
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
YAML
sed 's/golden/copy/; s/data: a/data: copy/' a.yml >copy.yml

cli() { redis-cli -s a/client.sock "$@"; }
repld --config a.yml 2>>a.log &
until [ "$(cli SET started yes)" = OK ]; do sleep 1; done
replctl --config a.yml backup create

cli CONFIG SET json-enabled yes
cli JSON.SET small '$' '{"z": [1, -2.50, 1e3, 1e308, 9223372036854775807], "a": "\u00e9\n", "": null}'
cli JSON.SET large '$' "[$(seq -s, 6000)]"
cli PEXPIREAT large 4102444800000
cli JSON.DEL large '$[100:2000]'
cli JSON.SET large '$[3000]' "[$(seq -s, 3000)]"
cli <"$here/queries.txt" >default.replies
kill $!
wait
tar -czf "$here/cluster.tar.gz" --sparse --exclude=events ./*.yml default.replies a archive
