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
  gate:
    strategy:
      fail-fast: false
      matrix:
        node: ['20', '22', '24', '26']
    uses: ./.github/workflows/tests.yml
    with:
      node: ${{ matrix.node }}
      options: --gate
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
