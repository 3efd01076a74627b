# The steps are scripts in packaging/release. docs/contributing/releasing.md lists their accounts and secrets.
name: release
on:
  push: {tags: ["v*"]}
env:
  RELEASE_TAG: ${{ github.ref_name }}
  RELEASE_IMAGE: ghcr.io/${{ github.repository_owner }}/kbroker
permissions: {contents: read}
jobs:
  # These three jobs build and check everything, and publish nothing.
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with: {fetch-depth: 0} # Go derives the module's version from the tags
      - uses: ./.github/actions/prerequisites
      - run: packaging/release/build.sh
      - run: sudo packaging/deb_test.sh dist/kbroker_amd64.deb
      - uses: actions/upload-artifact@v7
        with: {name: dist, path: dist, compression-level: 0, overwrite: true}
      - uses: actions/upload-artifact@v7
        with: {name: sdk, path: sdk/dist, compression-level: 0, overwrite: true}
  build-images:
    strategy:
      matrix: {os: [ubuntu-24.04, ubuntu-24.04-arm]}
    runs-on: ${{ matrix.os }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with: {fetch-depth: 0}
      - uses: ./.github/actions/prerequisites
      - run: packaging/release/images.sh "$RUNNER_TEMP/images"
      - uses: actions/upload-artifact@v7
        with: {name: "images-${{ runner.arch }}", path: "${{ runner.temp }}/images", overwrite: true}
  check-java:
    needs: build
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with: {name: sdk, path: sdk/dist}
      - run: packaging/release/maven.sh --check sdk/dist/java
        env:
          MAVEN_UPLOAD_URL: ${{ vars.MAVEN_UPLOAD_URL }}
          MAVEN_TOKEN: ${{ secrets.MAVEN_TOKEN }}
          MAVEN_GPG_KEY: ${{ secrets.MAVEN_GPG_KEY }}
          MAVEN_GPG_PASSPHRASE: ${{ secrets.MAVEN_GPG_PASSPHRASE }}

  # The images go first, because the release's chart refers to them.
  images:
    needs: [build, build-images, check-java]
    runs-on: ubuntu-latest
    permissions: {contents: read, packages: write}
    steps:
      - uses: actions/checkout@v7
      - uses: actions/download-artifact@v8
        with: {pattern: images-*, merge-multiple: true, path: "${{ runner.temp }}/images"}
      - run: docker login "${RELEASE_IMAGE%%/*}" --username "$GITHUB_ACTOR" --password-stdin <<<"$TOKEN"
        env: {TOKEN: "${{ github.token }}"}
      - run: packaging/release/push_images.sh "$RUNNER_TEMP/images"
  release:
    needs: images
    runs-on: ubuntu-latest
    permissions: {contents: write}
    steps:
      - uses: actions/checkout@v7
        with: {fetch-depth: 0}
      - uses: actions/download-artifact@v8
        with: {name: dist, path: dist}
      - run: packaging/release/github.sh
        env: {GH_TOKEN: "${{ github.token }}"}

  # A job for each registry, so that one that has failed can be run again.
  go: # GitHub may reject its push, so no job needs it
    needs: release
    runs-on: ubuntu-latest
    permissions: {contents: write}
    steps:
      - uses: actions/checkout@v7
        with: {fetch-depth: 0}
      - run: packaging/release/go.sh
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
