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

  package:
    if: github.ref_type == 'tag'
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: debian:12
      options: --privileged --init  # the test of the archive mounts its roots
    steps:
      - name: Install the tools of the later steps
        run: |
          apt-get update
          apt-get install -y --no-install-recommends bzip2 ca-certificates iproute2 python3-redis
      - uses: actions/checkout@v4
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Build
        run: ./run archive && ./run package  # both use one profile-guided build
      - name: Test the archive
        run: |
          sh tools/packages.sh roots
          CAPSTAN_TEST_ARCHIVE=$(ls build/capstan-*.tar.gz) \
            CAPSTAN_EXPECTED_SKIPS=.ci/expected-skips.txt \
            ctest --test-dir build -R '^machines/archive$' --no-tests=error --output-on-failure
      - name: Install and run the package
        run: |
          apt-get install -y --no-install-recommends ./build/capstan_*.deb
          capstan version
      - uses: actions/upload-artifact@v4
        with:
          name: package
          path: |
            build/capstan_*.deb
            build/capstan-*.tar.gz
          if-no-files-found: error

  # Only this job can write to the repository, and it runs none of the project's code.
  release:
    needs: [check, package]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
      TAG: ${{ github.ref_name }}
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: package
      - name: Attach the files to the tag's release
        run: |
          sha256sum capstan* >SHA256SUMS
          gh release view "$TAG" >/dev/null ||
            gh release create "$TAG" --verify-tag --notes 'CHANGELOG.md lists the changes.'
          gh release upload "$TAG" --clobber capstan* SHA256SUMS

  # The image is kept as an artifact of the run. It is not published.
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
