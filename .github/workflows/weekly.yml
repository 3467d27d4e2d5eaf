name: Weekly

on:
  schedule:
    - cron: '17 3 * * 0'
  workflow_dispatch:

permissions:
  contents: read

jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        arguments:
          - functional --shard=1/2
          - functional --shard=2/2
          - long --shard=1/5
          - long --shard=2/5
          - long --shard=3/5
          - long --shard=4/5
          - long --shard=5/5
          - bugs deploy
          - address-unit address-integration
          - thread fuzz
          - apps
          - apps-large
          - machines
          - soak --shard=1/2
          - soak --shard=2/2
    uses: ./.github/workflows/tier.yml
    with:
      arguments: ${{ matrix.arguments }}
