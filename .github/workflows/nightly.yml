# Runs a whole soak round and every mutant. The release workflow calls this one too.
name: nightly
on:
  schedule:
    - cron: '17 2 * * *'
  workflow_dispatch:
  workflow_call:
permissions:
  contents: read
jobs:
  soak:
    strategy:
      fail-fast: false
      matrix:
        node: ['20', '22', '24', '26']
    uses: ./.github/workflows/tests.yml
    with:
      node: ${{ matrix.node }}
      options: --soak 300
      minutes: 350
  mutants:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: '20'
          cache: npm
      - run: npm ci
      - run: npm run mutants
