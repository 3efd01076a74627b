name: ci
on:
  push: {branches: [main]}
  pull_request:
jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with: {fetch-depth: 0} # make api reads the released commits
      - uses: actions/setup-go@v7
        with: {go-version: 1.26.x, check-latest: true} # go.mod names the oldest release, without the later fixes
      - uses: actions/setup-java@v5
        with: {distribution: temurin, java-version: "17"}
      - run: bash .ci/run
  other-systems:
    strategy:
      fail-fast: false
      matrix: {os: [windows-latest, macos-latest]}
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    defaults: {run: {shell: bash}}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with: {go-version: 1.26.x, check-latest: true} # go.mod names the oldest release, without the later fixes
      - run: go build -o bin/ ./cmd/kbroker && packaging/smoke.sh bin/kbroker
      - run: go list ./... | grep -v /compat-tests/ | xargs go test -p 3 -timeout 30m
