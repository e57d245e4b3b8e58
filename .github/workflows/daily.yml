name: Daily

on:
  schedule:
    - cron: "17 3 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  full:
    uses: ./.github/workflows/test.yml
    with:
      full: true

  sweep:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    env:
      SOAK_DIR: /tmp/sweep
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-go@v7
        with:
          go-version: '1.27'
          check-latest: true
      - run: scripts/soak.sh sweep 1h
      - uses: actions/upload-artifact@v7
        if: failure()
        with:
          name: failures
          path: ${{ env.SOAK_DIR }}
