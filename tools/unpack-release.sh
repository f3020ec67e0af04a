#!/usr/bin/env bash
# Usage: unpack-release.sh COMMIT DIR
# Unpacks the source of a released commit, for the checks of compatibility.
#
# The releases up to 0.4.0 require hashicorp/raft v1.8.0, which is not approved for this project.
# They get this checkout's version instead, with the go-metrics that it needs.
set -euo pipefail
commit=$1 dir=$2
root=$(cd "$(dirname "$0")/.." && pwd)

mkdir -p "$dir"
git -C "$root" archive "$commit" | tar -x -C "$dir"
required=$(go list -C "$root" -m -f '-require={{.Path}}@{{.Version}}' \
  github.com/hashicorp/{raft,go-metrics} github.com/armon/go-metrics)
go mod edit -C "$dir" $required
sort -u -o "$dir/go.sum" "$dir/go.sum" "$root/go.sum"
