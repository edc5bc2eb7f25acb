name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

# The jobs run in Debian 12, whose packages the set-up installs. The tests need privileges for network namespaces and eBPF,
# and an init process that reaps the servers that they stop.
jobs:
  check:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: rust:1.100.1-bookworm
      options: --init
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
      - uses: ./.github/actions/setup
      - run: cargo xtask check
      - run: cargo xtask reproduce --changed

  test:
    name: test (${{ matrix.shard }}/6)
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6]
    container:
      image: rust:1.100.1-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@v5
        with:
          # The released clients are built from earlier commits.
          fetch-depth: 0
      - uses: ./.github/actions/setup
      - run: cargo xtask test --full --shard ${{ matrix.shard }}/6
      - uses: actions/upload-artifact@v4
        if: ${{ !cancelled() }}
        with:
          name: results-${{ matrix.shard }}
          path: |
            target/nextest/full/junit.xml
            tests/browser/test-results

  conformance:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: rust:1.100.1-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/setup
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: git clone --depth 1 --branch v1.6.1 https://github.com/kubernetes-sigs/gateway-api /tmp/gateway-api
      - run: cargo xtask conformance /tmp/gateway-api
      - run: cargo xtask s3

  sweep:
    if: github.event_name == 'schedule' || github.event_name == 'workflow_dispatch'
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    container:
      image: rust:1.100.1-bookworm
      options: --init --privileged
    steps:
      - uses: actions/checkout@v5
      - uses: ./.github/actions/setup
      - run: cargo xtask sweep --minutes 45 --kill-rounds 500
