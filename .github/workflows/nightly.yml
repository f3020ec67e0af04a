name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  full:
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        nightly: ["", "1"] # fixed seeds; random seeds and long runs
    env:
      NIGHTLY: ${{ matrix.nightly }}
    container:
      image: golang:1.27-bookworm
      options: --privileged --init --volume /dev:/dev
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: ./.github/actions/restore-go-cache
        with:
          target: test-e2e
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - run: bash .ci/run full
  mutants:
    runs-on: ubuntu-24.04
    timeout-minutes: 150 # the last mutant may run until twice the time of -for
    container:
      image: golang:1.27-bookworm
      options: --privileged --init --volume /dev:/dev
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: ./.github/actions/restore-go-cache
        with:
          target: test-integration
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - run: bash .ci/install
      - run: make mutants MUTANTS='-for 60m'
  govulncheck:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    container: golang:1.27-bookworm
    steps:
      - uses: actions/checkout@v5
      - run: GOFLAGS=-buildvcs=false go run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./...
