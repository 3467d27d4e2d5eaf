name: CI

on:
  push:
    branches: [main]
    tags: ['**']
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  check:
    name: ${{ matrix.name }} on Debian ${{ matrix.debian }}
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        include:
          - name: lint
            debian: 12
            preset: ci
            command: .ci/run lint
          - name: quick-tests
            debian: 12
            preset: ci
            command: .ci/run quick
          - name: tests
            debian: 12
            preset: ci
            command: .ci/run remaining
          - name: sanitizer
            debian: 12
            preset: ci
            command: .ci/run sanitizer
          - name: quick-start
            debian: 13
            preset: release
            command: ./run --quick && ./run package
    env:
      CAPSTAN_PRESET: ${{ matrix.preset }}
      CAPSTAN_CACHE: /var/cache/capstan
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
      - uses: actions/cache@v4
        if: matrix.preset == 'ci'
        with:
          path: /var/cache/capstan
          key: ${{ matrix.name }}-${{ github.sha }}
          restore-keys: ${{ matrix.name }}-
      - name: Run
        run: ${{ matrix.command }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: test-logs-${{ matrix.name }}
          path: build*/test-logs

  # A tag's package and image are kept as artifacts of the run. Nothing is published.
  package:
    if: github.ref_type == 'tag'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container: debian:12
    steps:
      - uses: actions/checkout@v4
      - name: Build
        run: ./run package
      - name: Install and run
        run: |
          apt-get install -y --no-install-recommends ./build/capstan_*.deb
          capstan version
      - uses: actions/upload-artifact@v4
        with:
          name: package
          path: build/capstan_*.deb
          if-no-files-found: error

  image:
    if: github.ref_type == 'tag'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - name: Build
        run: docker build -f deploy/Dockerfile -t capstan:local .
      - name: Run and save
        run: |
          docker run --rm capstan:local version
          docker save -o capstan-image.tar capstan:local
      - uses: actions/upload-artifact@v4
        with:
          name: image
          path: capstan-image.tar
          if-no-files-found: error
