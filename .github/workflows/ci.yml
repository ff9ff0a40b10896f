# The gate for each pull request and each push to main, and `.ci/run --all` each night and on request. Each stage is a job.
name: CI

on:
  pull_request:
  push:
    branches: [main]
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ci-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    name: ${{ matrix.stage }}
    strategy:
      fail-fast: false
      matrix:
        stage: [checks, plain, system, multi-server]
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    # `.ci/run` needs Debian, and root with the right to create namespaces and mount small disks.
    container:
      image: node:26-bookworm
      options: --privileged --init
    env:
      RUN: ${{ (github.event_name == 'schedule' || github.event_name == 'workflow_dispatch') && '--all' || '' }}
    steps:
      - uses: actions/checkout@v6
        with:
          fetch-depth: 0
          persist-credentials: false
      # The checkout belongs to the runner's user, and the container runs as root.
      - run: git config --system --add safe.directory '*'
      - uses: actions/setup-go@v6
        with:
          go-version-file: sdk/go/go.mod
          cache: false
      - uses: dtolnay/rust-toolchain@stable
        with:
          components: rustfmt
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - uses: stCarolas/setup-maven@v5
        with:
          maven-version: 3.10.3
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - uses: actions/cache@v5
        with:
          path: |
            /var/cache/cairn-ci
            ~/.cache
            ~/.npm
            ~/go/pkg/mod
          key: tools-${{ matrix.stage }}${{ env.RUN }}-${{ hashFiles('.ci/install', 'package-lock.json', '**/go.sum') }}
      - run: .ci/run ${{ env.RUN }} ${{ matrix.stage }}
