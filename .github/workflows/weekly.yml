name: weekly
on:
  schedule: [{cron: "17 4 * * 0"}]
  workflow_dispatch:
permissions: {contents: read}
env: {SIMSEED: today}
jobs:
  test:
    strategy:
      fail-fast: false
      matrix: {target: [sim, chaos, api-older, kdiff-cluster, kafka-versions, ecosystem, release-check]}
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v7
        with: {fetch-depth: 0} # Go derives the module's version from the tags
      - uses: ./.github/actions/prerequisites
      - run: .github/as-root.sh make ${{ matrix.target }}
