name: Test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      full:
        description: Run the full suite instead of CI
        type: boolean
        default: false

permissions:
  contents: read

concurrency:
  group: test-${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  tests:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.full && 180 || 60 }}
    # The tests use Debian 12's packages, including its Redis 7.0. They need privileges for namespaces, nftables and strace.
    # Chromium needs more shared memory than the default.
    container:
      image: buildpack-deps:bookworm
      options: --privileged --init --shm-size 2g
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the tests build the previous release
          persist-credentials: false
      - name: Let the container's user read the history
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-go@v7
        with:
          go-version: '1.27'
          check-latest: true
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - uses: dtolnay/rust-toolchain@master
        with:
          toolchain: '1.100'
          components: clippy, rustfmt
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Install GCC and Maven
        run: |
          micromamba create -y -q -p /opt/gcc --override-channels -c conda-forge gcc=16
          curl -fsS https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven/3.10.3/apache-maven-3.10.3-bin.tar.gz | tar -xz -C /opt
          printf '%s\n' /opt/gcc/bin /opt/apache-maven-3.10.3/bin >>"$GITHUB_PATH"
      - run: ${{ inputs.full && 'scripts/test.sh full' || '.ci/run' }}

  readme:
    name: go test on ${{ matrix.os }} with Go ${{ matrix.go }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - {os: ubuntu-24.04-arm, go: '1.27'}
          - {os: macos-15, go: '1.27'}
          - {os: ubuntu-24.04, go: stable}
    runs-on: ${{ matrix.os }}
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: ${{ matrix.go }}
          check-latest: true
      - name: Add the second loopback address, which Linux already has
        if: runner.os == 'macOS'
        run: sudo ifconfig lo0 alias 127.0.0.2
      - run: go test -pgo=off ./...

  containers:
    runs-on: ubuntu-24.04
    timeout-minutes: 75
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: '1.27'
          check-latest: true
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: scripts/test-containers.sh

  govulncheck:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: '1.27'
          check-latest: true
      - run: scripts/check.sh vuln
