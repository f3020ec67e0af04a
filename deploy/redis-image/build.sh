#!/bin/sh
# Usage: build.sh BIN TAG [OPTION...]
# Builds the image from the static binaries in BIN, and the same without protected mode, whose tag
# is "unprotected" or ends in "-unprotected". The options go to ENGINE, podman or docker.
# Run `make licenses` first.
set -eu
bin=$1 tag=$2 here=$(dirname "$0")
shift 2
engine=${ENGINE:-$(command -v podman || echo docker)}
context=$(mktemp -d)
trap 'rm -rf "$context"' EXIT
install -t "$context" "$bin/repld" "$bin/replctl" "$here/docker-entrypoint.sh"
cp -R "$here/../../bin/licenses" "$context/licenses"
chmod -R a+rX "$context/licenses"
version=$("$bin/repld" --version | cut -d ' ' -f 3)
case ${tag##*/} in
*:latest) unprotected=${tag%:*}:unprotected ;;
*:*) unprotected=$tag-unprotected ;;
*) unprotected=$tag:unprotected ;;
esac
set -- --build-arg VERSION="$version" --file "$here/Containerfile" "$@" "$context"
"$engine" build --tag "$unprotected" --target unprotected "$@"
"$engine" build --tag "$tag" --target protected "$@"
