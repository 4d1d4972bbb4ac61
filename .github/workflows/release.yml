# Builds the release files of a tag and attaches them to the workflow run. It publishes nothing.
name: release
on:
  push:
    tags: ['v*']
permissions:
  contents: read
defaults:
  run:
    shell: bash
jobs:
  version:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: '24'
      - name: Compare the tag with package.json and the changelog
        run: |
          set -x
          version=$(node -p 'require("./package.json").version')
          test "$GITHUB_REF_NAME" = "v$version"
          grep -F "## [$version]" CHANGELOG.md
  all:
    needs: version
    strategy:
      fail-fast: false
      matrix:
        node: ['20', '22', '24', '26']
        shard: [1, 2, 3, 4, 5, 6, 7, 8]
    uses: ./.github/workflows/tests.yml
    with:
      node: ${{ matrix.node }}
      options: --all --shard ${{ matrix.shard }}/8
  check:
    needs: all
    uses: ./.github/workflows/nightly.yml
  package:
    needs: check
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v5
        with:
          node-version: '24'
      - run: npm ci
      - run: npm pack
      - run: npm install --global ./dcache-*.tgz && dcache --version
      - uses: actions/upload-artifact@v4
        with:
          name: package
          path: dcache-*.tgz
          if-no-files-found: error
  chart:
    needs: check
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v5
      - uses: azure/setup-helm@v4
        with:
          version: v4.2.0
      - run: helm package deploy/helm
      - name: Give the chart another file name than the npm package
        run: mv dcache-*.tgz "dcache-chart-${GITHUB_REF_NAME#v}.tgz"
      - uses: actions/upload-artifact@v4
        with:
          name: chart
          path: dcache-chart-*.tgz
          if-no-files-found: error
  executable:
    needs: check
    strategy:
      matrix:
        include:
          - { arch: x64, runner: ubuntu-24.04 }
          - { arch: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    # Native addons that are compiled on the runner itself could need its newer glibc.
    container: node:24-bookworm
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
      - run: npm ci
      - run: npm run package
      - run: '"package/dcache-${GITHUB_REF_NAME#v}-linux-${{ matrix.arch }}/dcache" --version'
      - uses: actions/upload-artifact@v4
        with:
          name: executable-${{ matrix.arch }}
          path: package/*.tar.gz
          if-no-files-found: error
  image:
    needs: check
    strategy:
      matrix:
        include:
          - { arch: x64, runner: ubuntu-24.04 }
          - { arch: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
      - run: |
          version=${GITHUB_REF_NAME#v}
          docker build -f deploy/Dockerfile -t "dcache:$version" .
          docker run --rm "dcache:$version" --version
          docker save "dcache:$version" | gzip > "dcache-image-$version-linux-${{ matrix.arch }}.tar.gz"
      - uses: actions/upload-artifact@v4
        with:
          name: image-${{ matrix.arch }}
          path: dcache-image-*.tar.gz
          if-no-files-found: error
  collect:
    needs: [package, chart, executable, image]
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/download-artifact@v4
        with:
          merge-multiple: true
      - run: sha256sum dcache-* > SHA256SUMS
      - uses: actions/upload-artifact@v4
        with:
          name: dcache-${{ github.ref_name }}
          path: |
            dcache-*
            SHA256SUMS
