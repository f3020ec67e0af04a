#!/bin/sh
# Usage: build.sh BIN TAG
# Builds the image from the static binaries in BIN, without network access.
set -eu
bin=$1 tag=$2 here=$(dirname "$0")
context=$(mktemp -d)
trap 'rm -rf "$context"' EXIT
"$here/stage.sh" "$bin" "$context/staged"
version=$("$bin/repld" --version | cut -d ' ' -f 3)
# The context "files" replaces the compiling stage. The OCI format cannot store a health check.
podman build --quiet --pull=never --layers=false --format docker --tag "$tag" \
	--build-context files="$context" --build-arg VERSION="$version" \
	--file "$here/../Containerfile" "$context"
