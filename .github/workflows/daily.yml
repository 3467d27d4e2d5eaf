name: Daily

on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        arguments:
          - fresh
    uses: ./.github/workflows/tier.yml
    with:
      arguments: ${{ matrix.arguments }}
