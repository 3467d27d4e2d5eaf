# Runs one test tier, or a part of it. daily.yml and weekly.yml call this workflow.
name: Tier

on:
  workflow_call:
    inputs:
      arguments:
        description: The arguments of ./run test
        type: string
        required: true

permissions:
  contents: read

jobs:
  tier:
    runs-on: ubuntu-24.04
    timeout-minutes: 360  # tests/tools/schedule_test.py compares it with the suites' durations
    env:
      CAPSTAN_PRESET: ci
      CAPSTAN_EXPECTED_SKIPS: .ci/expected-skips.txt
    container:
      image: debian:12
      # The tests create network namespaces, firewall rules and loop devices.
      options: --privileged --init
    steps:
      - name: Install Git
        run: |
          apt-get update
          apt-get install -y --no-install-recommends bzip2 ca-certificates curl git
          git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0  # the upgrade tests build the earlier releases
      - uses: mamba-org/setup-micromamba@v2
        if: startsWith(inputs.arguments, 'apps') || startsWith(inputs.arguments, 'machines')
        with:
          init-shell: none
      - name: Run
        run: ./run test ${{ inputs.arguments }}
      - name: Name the logs
        if: failure()
        run: echo "LOGS=$(echo 'test-logs ${{ inputs.arguments }}' | tr -cs 'a-z0-9\n' -)" >>"$GITHUB_ENV"
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: ${{ env.LOGS }}
          path: build*/test-logs
