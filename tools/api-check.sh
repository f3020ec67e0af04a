#!/usr/bin/env bash
# Usage: api-check.sh APIDIFF COMMIT
# Fails if the package client or server has an incompatible change since the commit. Their API has
# no type of another package of this module.
set -euo pipefail
apidiff=$1 commit=$2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

"$(dirname "$0")/unpack-release.sh" "$commit" "$work/release"
for package in repld/client repld/server; do
  (cd "$work/release" && "$apidiff" -w "$work/api" $package)
  "$apidiff" -incompatible "$work/api" $package | sed "s,^- ,$package ,"
done >"$work/changes"

if [ -s "$work/changes" ]; then
  sed "s/^/incompatible change since $commit: /" "$work/changes"
  exit 1
fi
echo "the packages client and server are compatible with $commit"
