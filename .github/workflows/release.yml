# The steps are scripts in packaging/release. CONTRIBUTING.md lists the accounts and secrets that they need.
name: release
on:
  push: {tags: ["v*"]}
env:
  RELEASE_TAG: ${{ github.ref_name }}
permissions: {contents: read}
jobs:
  release:
    permissions: {contents: write}
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with: {fetch-depth: 0} # Go derives the module's version from the tags
      - uses: actions/setup-go@v7
        with: {go-version: 1.26.x, check-latest: true} # go.mod names the oldest release, without the later fixes
      - uses: actions/setup-java@v5
        with: {distribution: temurin, java-version: "17"}
      - uses: actions/setup-node@v7
        with: {node-version: "24"}
      - run: packaging/release/build.sh
      - uses: actions/upload-artifact@v7
        with: {name: sdk, path: sdk/dist, compression-level: 0, overwrite: true}
      - run: packaging/release/github.sh
        env: {GH_TOKEN: "${{ github.token }}"}

  # A job for each registry, so that one that has failed can be run again.
  python:
    needs: release
    runs-on: ubuntu-latest
    permissions: {id-token: write}
    steps:
      - uses: actions/download-artifact@v8
        with: {name: sdk}
      - uses: pypa/gh-action-pypi-publish@release/v1
        with: {packages-dir: python, skip-existing: true}
  node:
    needs: release
    runs-on: ubuntu-latest
    permissions: {contents: read, id-token: write}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with: {name: sdk, path: sdk/dist}
      - uses: actions/setup-node@v7
        with: {node-version: "24", check-latest: true} # trusted publishing needs npm 11.5.1
      - run: packaging/release/npm.sh sdk/dist/node
  java:
    needs: release
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with: {name: sdk, path: sdk/dist}
      - run: packaging/release/maven.sh sdk/dist/java
        env:
          MAVEN_UPLOAD_URL: ${{ vars.MAVEN_UPLOAD_URL }}
          MAVEN_TOKEN: ${{ secrets.MAVEN_TOKEN }}
          MAVEN_GPG_KEY: ${{ secrets.MAVEN_GPG_KEY }}
          MAVEN_GPG_PASSPHRASE: ${{ secrets.MAVEN_GPG_PASSPHRASE }}
