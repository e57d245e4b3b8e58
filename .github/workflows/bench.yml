# Compares Sextant with Redis and Valkey on request. The tables are in the run's summary and in the artifact "benchmarks".
name: Benchmarks

on:
  workflow_dispatch:
    inputs:
      runner:
        description: The label of a Linux runner
        default: ubuntu-24.04
      suites:
        description: Suites of scripts/bench.sh; empty for its defaults
      quick:
        description: Run three rounds instead of fifteen
        type: boolean
        default: false

permissions:
  contents: read

jobs:
  bench:
    runs-on: ${{ inputs.runner }}
    timeout-minutes: 360
    # The scripts use Debian 12's packages. Docker's default seccomp profile would block io_uring.
    container:
      image: buildpack-deps:bookworm
      options: --privileged --init
    defaults:
      run:
        shell: bash # sets pipefail
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: '1.27'
          check-latest: true
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - name: Let the container's user read the repository
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Fetch the package list, which the suite "values" stores
        run: apt-get update
      - name: Run the benchmarks
        timeout-minutes: 340 # leaves time to keep the finished tables
        env:
          SUITES: ${{ inputs.suites }}
          QUICK: ${{ inputs.quick && 'yes' || '' }}
        run: scripts/bench.sh ${QUICK:+--quick} | tee -a benchmarks.md "$GITHUB_STEP_SUMMARY"
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: benchmarks
          path: benchmarks.md
