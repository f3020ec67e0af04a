#!/bin/bash
# Usage: publish.sh IMAGE DIR
# Pushes the images and the chart that `make release PUBLISHED=IMAGE` has put into DIR, for all
# architectures that are there. It prints NAME@DIGEST for each, to be attested. Podman and Helm must
# be logged in. PLAIN_HTTP=true is for a registry without TLS.
#
#   IMAGE:VERSION                        the image
#   IMAGE/redis:VERSION[-unprotected]    the image that takes the place of a Redis image
#   IMAGE/charts/repld:VERSION           the chart, which is the file in DIR and names the first
set -euo pipefail
repository=${1,,} # a registry accepts only lower case
dir=$2
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
podman_flags=() helm_flags=()
if [ "${PLAIN_HTTP:-}" = true ]; then
	podman_flags=(--tls-verify=false) helm_flags=(--plain-http)
fi

tar -C "$work" -xf "$dir"/repld-*.tgz
version=$(sed -n 's/^appVersion: //p' "$work/repld/Chart.yaml")
if ! grep -qxF "  repository: $repository" "$work/repld/values.yaml"; then
	echo "the chart names another image: run make release PUBLISHED=$repository" >&2
	exit 1
fi

# push FILE_PREFIX LOCAL_NAME NAME TAG pushes the image LOCAL_NAME of each architecture's file.
push() {
	local list=localhost/repld-publish:$$ file
	podman manifest create "$list" >&2
	for file in "$dir/$1-$version"-linux-*.tar; do
		podman manifest add "$list" "docker-archive:$(realpath "$file"):$2" >&2
	done
	# Docker's format keeps the health check.
	podman manifest push --quiet --all --rm --format v2s2 --digestfile "$work/digest" \
		"${podman_flags[@]}" "$list" "docker://$3:$4" >&2
	echo "$3@$(<"$work/digest")"
}
push repld-image "localhost/repld:$version" "$repository" "$version"
push repld-redis-image localhost/repld-redis:latest "$repository/redis" "$version"
push repld-redis-image localhost/repld-redis:unprotected "$repository/redis" "$version-unprotected"

# The chart is last, so that it never names a missing image.
helm push "${helm_flags[@]}" "$dir/repld-$version.tgz" "oci://$repository/charts" 2>&1 |
	tee "$work/pushed" >&2
digest=$(grep '^Digest: sha256:' "$work/pushed")
echo "$repository/charts/repld@${digest#Digest: }"
