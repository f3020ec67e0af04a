#!/bin/bash
# Usage: pack-chart.sh IMAGE DIR
# Packs the chart into DIR, with IMAGE as its default image.repository.
set -euo pipefail
image=${1,,} # a registry accepts only lower case
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cp -R "$(dirname "$0")/helm/repld" "$work"
sed -i "s|^  repository: localhost/repld\$|  repository: $image|" "$work/repld/values.yaml"
grep -qxF "  repository: $image" "$work/repld/values.yaml"
helm package "$work/repld" --destination "$2"
