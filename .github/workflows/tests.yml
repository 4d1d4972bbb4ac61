# Runs .ci/run once, with everything that the tests need. The other workflows call this one.
name: tests
on:
  workflow_call:
    inputs:
      node: { type: string, required: true }
      options: { type: string, required: true }
      minutes: { type: number, default: 45 }
permissions:
  contents: read
defaults:
  run:
    shell: bash
jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.minutes }}
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # Earlier releases are built from their commits.
      - uses: actions/setup-node@v5
        with:
          node-version: ${{ inputs.node }}
          cache: npm
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - uses: actions/checkout@v5
        with:
          repository: etcd-io/raft
          ref: cdfbeed3149e6dd1c7881853d8ed5993ffcd6be2
          path: etcd-raft
      - uses: actions/checkout@v5
        with:
          repository: anishathalye/porcupine
          ref: 55508eb201b314c218d7e8412c3ea4b9499a5f53
          path: porcupine
      - name: Provide the conformance data
        run: |
          mv etcd-raft/testdata "$RUNNER_TEMP/raft-interaction"
          mv etcd-raft/quorum/testdata "$RUNNER_TEMP/raft-quorum"
          mv porcupine/test_data/jepsen "$RUNNER_TEMP/linearizability"
          # Porcupine states the verdicts in its tests, and has none for history 95.
          rm "$RUNNER_TEMP/linearizability/etcd_095.log"
          jq -Rs '[scan("checkJepsen\\(t, ([0-9]+), (true|false)") | {"etcd_\(("00" + .[0])[-3:]).log": (.[1] == "true")}] | add' \
            porcupine/porcupine_test.go > "$RUNNER_TEMP/linearizability/expected.json"
          rm -rf etcd-raft porcupine
      - run: .ci/run ${{ inputs.options }}
        env:
          DCACHE_RAFT_TESTDATA: ${{ runner.temp }}
          DCACHE_CONFORMANCE: ${{ runner.temp }}
