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
      - uses: ./.github/actions/prerequisites
      - run: .github/as-root.sh .ci/run nightly
