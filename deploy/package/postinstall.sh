#!/bin/sh
# Creates the user and directories. An upgrade restarts nothing: the operator starts
# repld-restart.service.
set -e
getent group repld >/dev/null || groupadd --system repld
getent passwd repld >/dev/null || useradd --system --gid repld --home-dir /var/lib/repld --no-create-home --shell /usr/sbin/nologin repld
[ -d /etc/repld ] || install -d -o repld -g repld -m 0750 /etc/repld
[ -d /var/lib/repld ] || install -d -o repld -g repld -m 0700 /var/lib/repld
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
fi
