#!/usr/bin/env bash
# Wrote archive/ and restore.json, with the first repld that stores the owner of a result in PATH.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
cd "$(mktemp -d)"
trap 'kill $(jobs -p) 2>/dev/null || true' EXIT

cat >a.yml <<YAML
cluster: golden
node: a
data: a
archive: {url: 'file://$PWD/archive'}
client: {replicated_users: true, acl_file: users.acl}
YAML
(umask 077; echo 'user app on >one ~* +@all' >users.acl)

repld --config a.yml &
replctl --config a.yml wait --nodes --timeout 1m
replctl --config a.yml user adopt app
redis-cli -e -s a/client.sock SET code secret
redis-cli -e -s a/client.sock --user app --pass one REPLD.ONCE id 604800000 GETDEL code
kill $!
wait
cp -r archive "$here/"

replctl --config a.yml restore a --whole-cluster --force --latest
cp a/restore.json "$here/"
