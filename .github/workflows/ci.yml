name: CI

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '0 3 * * 0'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  check:
    name: ${{ matrix.command }} on Debian ${{ matrix.debian }}
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        include:
          - debian: 12
            command: ${{ github.event_name == 'schedule' && './run test all' || '.ci/run' }}
          - debian: 13
            command: ./run --quick && ./run package
    env:
      CAPSTAN_EXPECTED_SKIPS: .ci/expected-skips.txt
    container:
      image: debian:${{ matrix.debian }}
      # The tests create network namespaces, firewall rules and loop devices.
      options: --privileged --init
    steps:
      - name: Install Git
        run: |
          apt-get update
          apt-get install -y --no-install-recommends ca-certificates git
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0  # ./run lint finds new files in the history
      - name: Run
        run: ${{ matrix.command }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: test-logs-debian-${{ matrix.debian }}
          path: build*/test-logs
