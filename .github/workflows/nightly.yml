name: nightly
on:
  schedule: [{cron: "17 2 * * *"}]
  workflow_dispatch:
jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
        with: {fetch-depth: 0} # make api and make upgrade read the released commits
      - uses: actions/setup-go@v7
        with: {go-version: "1.26", check-latest: true}
      - uses: actions/setup-java@v5
        with: {distribution: temurin, java-version: "17"}
      - run: bash .ci/run nightly
