# All tests, including those on a real cluster.
name: Shards
on:
  schedule:
    - cron: 0 2 * * 1
  workflow_dispatch:

permissions:
  contents: read

jobs:
  shard:
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6]
    runs-on: ubuntu-latest
    container:
      image: rust:1.88-bookworm
      # The test cluster creates namespaces, cgroups and mounts, and its files can't be on overlayfs.
      options: --privileged --cgroupns host --volume /mnt:/mnt
    env:
      MQCTL_E2E_CACHE: /mnt/cache
      MQCTL_E2E_STATE: /mnt/state
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/setup
      - run: tests/run --all --shard ${{ matrix.shard }}/${{ strategy.job-total }}
