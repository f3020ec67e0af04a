#!/usr/bin/env bash
# Wrote cluster.tar.gz and kept-users, with the first repld and replctl that record overrides in PATH.
# The archive holds the killed node a, its backup and log, and the replies to queries.txt.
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
client: {replicated_users: true, remove_copied_users: false, acl_file: users.acl}
YAML
sed 's/golden/copy/; s/data: a/data: copy/' a.yml >copy.yml
(umask 077; printf 'user %s on >one ~* +@all\n' removed rotated kept >users.acl)

cli() { redis-cli -s a/client.sock "$@"; }
repld --config a.yml 2>>a.log &
until [ "$(cli SET k v)" = OK ]; do sleep 1; done
replctl --config a.yml backup create
replctl --config a.yml user remove removed
replctl --config a.yml user adopt rotated
cli ACL SETUSER rotated resetpass '>two'
cli ACL SETUSER added on '>one' '%R~repld:log*'
cli <"$here/queries.txt" >default.replies
sleep 2
kill -9 $!
wait || true
tar -czf "$here/cluster.tar.gz" --sparse --exclude=events --exclude='*.sock' ./*.yml users.acl default.replies a archive

# The file of a restore exists only until its first epoch has begun.
replctl --config a.yml restore a --whole-cluster --force --to-lsn 2
repld --config a.yml 2>>a.log &
until ln a/groups/default/kept-users . 2>/dev/null; do :; done
cp kept-users "$here/"
