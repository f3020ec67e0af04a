#!/usr/bin/env bash
# Wrote overrides and restore.json, with the first repld that stores the hash of an overridden line
# in PATH.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cd "$(mktemp -d)"
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT

cat >a.yml <<YAML
cluster: golden
node: a
data: a
archive: {url: 'file://$PWD/archive', interval: 100ms}
client: {replicated_users: true, acl_file: users.acl}
YAML
(umask 077; echo 'user app on >one ~* +@all' >users.acl)

archived() { until compgen -G "archive/golden/default/log/*-0000000000000000000$1-*"; do sleep 1; done; }
repld --config a.yml &
replctl --config a.yml wait --nodes --timeout 1m
redis-cli -e -s a/client.sock SET k v
archived 2
replctl --config a.yml user adopt app
archived 3
redis-cli -e -s a/client.sock SET k w
replctl --config a.yml backup create
kill $!
wait
cp a/groups/default/overrides "$here/"

# The record has the newest users only if neither a node nor the archived log leads to them.
rm -r a archive/golden/default/log/00000000000000000003-*
replctl --config a.yml restore a --whole-cluster --force --to-lsn 2
cp a/restore.json "$here/"
