name: CI

on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  make:
    name: make ${{ matrix.target }}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        target: [lint, api-check, vet-macos, test, test-portable, test-integration, test-e2e]
    container:
      # Debian 12 has Redis 7.0, which the tests compare with.
      image: golang:1.27-bookworm
      # The later tiers create network namespaces and mount loop devices and FUSE.
      options: --privileged --init --volume /dev:/dev
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the compatibility checks build the released commits
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - id: cache
        uses: ./.github/actions/restore-go-cache
        with:
          target: ${{ matrix.target }}
      - if: startsWith(matrix.target, 'test-')
        uses: actions/setup-node@v6
        with:
          node-version: 26
      - if: startsWith(matrix.target, 'test-')
        run: bash .ci/install
      - run: make ${{ matrix.target }} SHORT=1
      # Only main saves the cache, which pull requests share. Go renews the time of a file that it
      # uses once an hour, so a file that is older than that plus the job's timeout was not used.
      - id: trim
        if: ${{ !cancelled() && github.ref == 'refs/heads/main' && steps.cache.outcome == 'success' }}
        run: find "$GOCACHE" -mindepth 2 -maxdepth 2 -mmin +120 -exec rm -rf {} +
      - if: ${{ !cancelled() && steps.trim.outcome == 'success' }}
        uses: actions/cache/save@v5
        with:
          path: |
            /go/build-cache
            /go/pkg/mod
          key: ${{ steps.cache.outputs.key }}
