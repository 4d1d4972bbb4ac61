name: ci
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true
jobs:
  static:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: '24'
          cache: npm
      - run: npm ci
      - uses: azure/setup-helm@v4
        with:
          version: v4.2.0
      - run: npm test -- --all --only lint,types,generated,architecture,format,proto
        env:
          HELM: helm
  tests:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        node: ['20', '22', '24', '26']
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: ${{ matrix.node }}
          cache: npm
      - run: npm ci
      - run: sudo apt-get update -qq && sudo apt-get install -y -qq --no-install-recommends redis-server
      - uses: actions/checkout@v5
        with:
          repository: etcd-io/raft
          ref: cdfbeed3149e6dd1c7881853d8ed5993ffcd6be2
          path: etcd-raft
      - name: Provide the scripts of etcd's conformance tests
        run: |
          mv etcd-raft/testdata "$RUNNER_TEMP/raft-interaction"
          mv etcd-raft/quorum/testdata "$RUNNER_TEMP/raft-quorum"
          rm -rf etcd-raft
      - run: npm test -- --all --only tests --exclude 'test/simulator/**'
        env:
          DCACHE_RAFT_TESTDATA: ${{ runner.temp }}
  simulator:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        node: ['20', '22', '24', '26']
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: ${{ matrix.node }}
          cache: npm
      - run: npm ci
      - run: npm test -- --all --only tests test/simulator/
  mutants:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    strategy:
      fail-fast: false
      matrix:
        mode: [directed, raft, scripts, ecc, group, near, transactions]
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: '20'
          cache: npm
      - run: npm ci
      - run: npm run mutants -- --mode ${{ matrix.mode }}
  releases:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    strategy:
      fail-fast: false
      matrix:
        node: ['20', '22', '24', '26']
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # Earlier releases are built from their commits.
      - uses: actions/setup-node@v5
        with:
          node-version: ${{ matrix.node }}
          cache: npm
      - run: npm ci
      - run: npm run test:release
  image:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
      - run: docker build -f deploy/Dockerfile -t dcache .
      - name: five nodes come up, and one answers what another was told
        run: |
          docker compose -f deploy/compose.ecc.yaml up --detach --wait --wait-timeout 90
          docker compose -f deploy/compose.ecc.yaml exec -T n1 dcache kv set fruit cherry
          test "$(docker compose -f deploy/compose.ecc.yaml exec -T n2 dcache kv get fruit)" = cherry
      - name: logs
        if: failure()
        run: docker compose -f deploy/compose.ecc.yaml logs
