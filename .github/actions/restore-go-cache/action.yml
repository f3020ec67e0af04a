name: Restore Go's cache
description: Restores the newest build and module cache that a job of the CI workflow has saved.

inputs:
  target:
    description: The make target of that job.
    required: true

outputs:
  key:
    description: The key under which this run may save the cache.
    value: ${{ steps.restore.outputs.cache-primary-key }}

runs:
  using: composite
  steps:
    # An entry is found only by a job that has the same compressor as the job that saved it.
    - shell: bash
      run: |
        apt-get update -qq && apt-get install -qq -y zstd
        echo GOCACHE=/go/build-cache >>"$GITHUB_ENV"
    # An entry cannot be replaced, so each run has its own key.
    - id: restore
      uses: actions/cache/restore@v5
      with:
        path: |
          /go/build-cache
          /go/pkg/mod
        key: go/${{ inputs.target }}/${{ github.run_id }}-${{ github.run_attempt }}
        restore-keys: go/${{ inputs.target }}/
    # The tests must run again. Only what was compiled is kept.
    - shell: bash
      run: go clean -testcache
