#!/bin/sh
# Data, configuration and user stay, also when the package is purged: a node's disk may be the last copy.
set -e
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
fi
