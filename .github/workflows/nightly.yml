name: nightly
on:
  schedule: [{cron: "17 2 * * *"}]
  workflow_dispatch:
permissions: {contents: read}
env: {SIMSEED: today}
jobs:
  parts:
    runs-on: ubuntu-latest
    outputs: {names: "${{ steps.list.outputs.names }}"}
    steps:
      - uses: actions/checkout@v7
      - id: list
        shell: bash
        run: make --silent nightly-parts | jq -Rrn '"names=\([inputs])"' >>"$GITHUB_OUTPUT"
  test:
    needs: parts
    strategy:
      fail-fast: false
      matrix: {part: "${{ fromJSON(needs.parts.outputs.names) }}"}
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with: {fetch-depth: 0} # make api and make upgrade read the released commits
      - uses: ./.github/actions/prerequisites
      - run: .github/as-root.sh .ci/run nightly ${{ matrix.part }}
  newest-go:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with: {go-version: stable, check-latest: true}
      - run: make test
  vulnerabilities:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with: {go-version: 1.26.x, check-latest: true} # the Go that builds a release
      - run: make vulnerabilities
