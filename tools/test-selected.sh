#!/usr/bin/env bash
# Usage: test-selected.sh PATTERN PACKAGES FLAG...
# Runs the tests that match PATTERN verbosely, or all if it is empty, for `make test PKG=... RUN=...`.
# Unlike go test, it fails if the pattern matches nothing, or only tests that are skipped.
set -euo pipefail
pattern=$1 packages=$2
shift 2

if [ -z "$packages" ]; then
  echo "RUN needs the package of the test: add PKG=./DIRECTORY" >&2
  exit 2
fi
case $packages in
  ./tools/bench | ./tools/bench/*) # a module of its own
    cd tools/bench
    packages=${packages//.\/tools\/bench/.}
    ;;
esac
if [ -n "$pattern" ]; then
  set -- -v -run "$pattern" "$@"
fi

log=$(mktemp)
trap 'rm -f "$log"' EXIT
# shellcheck disable=SC2086 # there may be several packages
go test $packages -count=1 -vet=off "$@" | tee "$log"

# The parent of a subtest that does not exist passes, but its package has "no tests to run".
if awk -v verbose="${pattern:+1}" '
  /^--- PASS|^Benchmark[^ \t]*[ \t]+[0-9]/ { passed = 1 }
  /^ok / && !/\[no tests to run\]/ && (passed || !verbose) { ran = 1 }
  /^ok / { passed = 0 }
  END { exit ran }' "$log"; then
  echo "FAIL: no test ran. Check RUN and the tier (test, test-integration or test-e2e)." >&2
  echo "A skipped test gives its reason above. A long one needs TESTFLAGS=-short=false." >&2
  exit 1
fi
