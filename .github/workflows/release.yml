name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

env:
  PUBLISHED: ghcr.io/${{ github.repository }}

jobs:
  build:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
      - name: Compare the tag with the changelog
        run: |
          version=$(sed -n 's/^## \([0-9][0-9.]*\).*/\1/p' CHANGELOG.md | head -n 1)
          if [ "$GITHUB_REF_NAME" != "v$version" ]; then
            echo "the changelog's newest version is $version: tag v$version, or add a section"
            exit 1
          fi
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          check-latest: true
          cache: false
      - run: sudo apt-get update && sudo apt-get install --yes podman
      - run: make test
      - run: make release PUBLISHED="$PUBLISHED"
      - uses: actions/upload-artifact@v6
        with:
          name: ${{ matrix.runner }}
          path: bin/release
          if-no-files-found: error
  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
      # Only a job that runs none of the code that is being built may sign.
      id-token: write
      attestations: write
    steps:
      - uses: actions/download-artifact@v7
        with:
          path: built
      # Both builds have the chart and the manifests, so the checksums are written again.
      - name: Merge the files
        run: |
          mkdir release
          for build in built/*; do
            (cd "$build" && sha256sum --check SHA256SUMS && rm SHA256SUMS)
            cp "$build"/* release/
          done
          (cd release && sha256sum -- *) >SHA256SUMS
      - name: Attest which commit and workflow they come from
        uses: actions/attest@v4
        with:
          subject-path: |
            release/*
            SHA256SUMS
      - name: Attach them to the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
          CHANGELOG: ${{ github.server_url }}/${{ github.repository }}/blob/${{ github.ref_name }}/CHANGELOG.md
        run: |
          image=${PUBLISHED,,} version=${GITHUB_REF_NAME#v}
          notes="See the [changelog]($CHANGELOG). The image is \`$image:$version\`,"
          notes+=" and the chart \`oci://$image/charts/repld:$version\`."
          gh release view "$GITHUB_REF_NAME" ||
            gh release create "$GITHUB_REF_NAME" --draft --verify-tag --notes "$notes"
          gh release upload "$GITHUB_REF_NAME" --clobber release/* SHA256SUMS
          gh release edit "$GITHUB_REF_NAME" --draft=false
  registry:
    needs: publish
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: read
      attestations: read
      packages: write
    outputs:
      pushed: ${{ steps.push.outputs.pushed }}
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v5
      - run: sudo apt-get update && sudo apt-get install --yes podman
      # The files of a release can be replaced, and the next job signs for what this one pushes.
      - name: Download the attested files
        run: |
          gh release download "$GITHUB_REF_NAME" --dir built --pattern '*image*.tar' --pattern '*.tgz'
          ls built/repld{,-redis}-image-"${GITHUB_REF_NAME#v}"-linux-{amd64,arm64}.tar
          for file in built/*; do
            gh attestation verify "$file" --repo "$GITHUB_REPOSITORY" --source-digest "$GITHUB_SHA"
          done
      # The runner has Helm.
      - name: Push the images and the chart
        id: push
        run: |
          podman login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          deploy/publish.sh "$PUBLISHED" built >pushed
          pushed=$(jq -cRn '[inputs | split("@") | {name: .[0], digest: .[1]}]' pushed)
          echo "pushed=$pushed" >>"$GITHUB_OUTPUT"
  attest-registry:
    needs: registry
    strategy:
      fail-fast: false
      matrix:
        subject: ${{ fromJSON(needs.registry.outputs.pushed) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: read
      packages: write
      id-token: write
      attestations: write
    steps:
      # The action reads Docker's logins.
      - run: docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
        env:
          GH_TOKEN: ${{ github.token }}
      - uses: actions/attest@v4
        with:
          subject-name: ${{ matrix.subject.name }}
          subject-digest: ${{ matrix.subject.digest }}
          push-to-registry: true
          create-storage-record: false # only an organization has those
