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
      matrix: {target: [sim, chaos, kdiff-cluster, kafka-versions, ecosystem, release-check]}
    runs-on: ubuntu-24.04
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v7
        with: {fetch-depth: 0} # Go derives the module's version from the tags
      - uses: ./.github/actions/prerequisites
      - run: .github/as-root.sh make ${{ matrix.target }}
  kubernetes:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v7
        with: {fetch-depth: 0} # the last release's chart and image come from the history
      - uses: ./.github/actions/prerequisites
      - uses: helm/kind-action@v1 # the runner has Helm
        with: {cluster_name: kbroker}
      - name: Load the images
        shell: bash
        run: |
          docker build --tag kbroker:test .
          git archive "$(sed -n 's/^LAST_RELEASE := //p' Makefile)" | docker build --tag kbroker:released -
          kind load docker-image --name kbroker kbroker:test kbroker:released
      - run: >-
          make kubernetes-test KUBE_CONTEXT=kind-kbroker IMAGE=kbroker:test RELEASED_IMAGE=kbroker:released
          JAVA_IMAGE=eclipse-temurin:17-jre
