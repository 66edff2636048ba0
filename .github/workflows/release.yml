# Builds and tests the files of a release, and attaches them to a draft that a maintainer publishes.
name: Release
on:
  push:
    tags: ['v*']

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-latest
    container:
      image: rust:1.88-bookworm
      # tests/release starts the test cluster; see shards.yml.
      options: --privileged --cgroupns host --volume /mnt:/mnt
    env:
      MQCTL_E2E_CACHE: /mnt/cache
      MQCTL_E2E_STATE: /mnt/state
      MQCTL_RELEASE: ${{ github.server_url }}/${{ github.repository }}/releases/download/${{ github.ref_name }}
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - uses: actions/setup-go@v5
        with:
          go-version: stable
          cache: false
      - run: scripts/release
      - run: tests/release
      - uses: actions/upload-artifact@v4
        with:
          name: dist
          path: target/dist

  draft:
    needs: build
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: dist
          path: dist
      - run: gh release create "$GITHUB_REF_NAME" dist/* --draft --verify-tag --repo "$GITHUB_REPOSITORY"
        env:
          GH_TOKEN: ${{ github.token }}
