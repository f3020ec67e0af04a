#!/bin/sh
# Usage: stage.sh BIN DIR
# Collects the image's files in DIR. BIN contains the static binaries. Run `make licenses` first.
set -eu
bin=$1 dir=$2
umask 022
install -D -t "$dir/bin" "$bin/repld" "$bin/replctl" "$bin/repld-torture"
install -D -m 644 "${CA_BUNDLE:-/etc/ssl/certs/ca-certificates.crt}" \
	"$dir/root/etc/ssl/certs/ca-certificates.crt"
install -d "$dir/root/usr/share/licenses"
cp -R "$(dirname "$0")/../../bin/licenses" "$dir/root/usr/share/licenses/repld"
install -d -m 1777 "$dir/root/tmp"
install -d -m 700 "$dir/writable/var/lib/repld"
install -d "$dir/writable/run/repld"
