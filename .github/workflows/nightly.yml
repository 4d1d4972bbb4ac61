# Runs every test and every mutant. The release workflow calls this one too.
name: nightly
on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:
  workflow_call:
permissions:
  contents: read
jobs:
  all:
    strategy:
      fail-fast: false
      matrix:
        node: ['20', '22', '24', '26']
        shard: [1, 2, 3, 4, 5, 6, 7, 8]
    uses: ./.github/workflows/tests.yml
    with:
      node: ${{ matrix.node }}
      options: --all --shard ${{ matrix.shard }}/8
  mutants:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        mode: [directed, raft, scripts, ecc, group, leases, memory, near, transactions]
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: '20'
          cache: npm
      - run: npm ci
      - run: npm run mutants -- --mode ${{ matrix.mode }}
