name: ci
on:
  push: {branches: [main]}
  pull_request:
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with: {fetch-depth: 0} # make api reads the last release
      - uses: ./.github/actions/prerequisites
      - run: .github/as-root.sh .ci/run
  other-systems:
    strategy:
      fail-fast: false
      matrix: {os: [windows-latest, macos-latest, ubuntu-24.04-arm]}
    runs-on: ${{ matrix.os }}
    timeout-minutes: 90
    defaults: {run: {shell: bash}}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with: {go-version: 1.26.x, check-latest: true} # go.mod names the oldest release, without the later fixes
      - name: The README's two commands
        if: runner.os == 'macOS'
        run: |
          make build # so that the two commands don't write the binary at the same time
          make run >"$RUNNER_TEMP/broker.log" 2>&1 &
          make test
          bin/kbroker healthcheck --wait 5m || { cat "$RUNNER_TEMP/broker.log"; exit 1; }
          echo hello | kcat -b localhost:9092 -P -t greetings
          kcat -b localhost:9092 -C -t greetings -o beginning -e | grep -x hello
          kill "$(lsof -t -i tcp:9092 -s tcp:listen)"
      - run: go build -o bin/ ./cmd/kbroker && packaging/smoke.sh bin/kbroker
      - run: go list ./... | grep -v /compat-tests/ | xargs go test -p 3 -timeout 30m
