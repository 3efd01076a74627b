name: release
on:
  push: {tags: ["v*"]}
jobs:
  release:
    permissions: {contents: write}
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0} # the tags say which version this is
      - uses: actions/setup-go@v5
        with: {go-version-file: go.mod}
      - uses: actions/setup-java@v4
        with: {distribution: temurin, java-version: "17"}
      - uses: actions/setup-node@v4
        with: {node-version: "24"}
      - run: go -C packaging/kubernetes test -count=1 ./... # cached results ignore files of other modules
      - run: go -C packaging/monitoring/generate test -count=1 ./...
      - run: make dist
      - run: sudo packaging/deb_test.sh dist/kbroker_amd64.deb
      - run: make sdk SDK_BINARIES=dist
      - name: install each language's package, and run its example
        run: |
          tar -xzf dist/kbroker_Linux_x86_64.tar.gz -C "$RUNNER_TEMP" kbroker
          KBROKER_BIN=$RUNNER_TEMP/kbroker KBROKER_SDK_INSTALL=1 go test -count=1 -timeout 30m ./compat-tests/sdk -run Install
      - uses: actions/upload-artifact@v4
        with: {name: sdk, path: sdk/dist, compression-level: 0}
      - name: release
        env: {GH_TOKEN: "${{ github.token }}"}
        run: |
          version=${GITHUB_REF_NAME#v}
          awk -v v="$version" '/^## /{found = $2 == v; next} found' CHANGELOG.md >notes.md
          [[ $version == *-* ]] && kind=--prerelease || kind=--latest
          gh release create "$GITHUB_REF_NAME" dist/* --verify-tag "$kind" --title "kbroker $version" --notes-file notes.md
          git push origin "HEAD:refs/tags/sdk/go/$GITHUB_REF_NAME" # the version of the Go module in that directory

  # A job for each registry, so that one that has failed can be run again. PyPI and npm have to name this workflow as a
  # trusted publisher.
  python:
    needs: release
    runs-on: ubuntu-latest
    permissions: {id-token: write}
    steps:
      - uses: actions/download-artifact@v4
        with: {name: sdk}
      - uses: pypa/gh-action-pypi-publish@release/v1
        with: {packages-dir: python, skip-existing: true}
  node:
    needs: release
    runs-on: ubuntu-latest
    permissions: {id-token: write}
    steps:
      - uses: actions/download-artifact@v4
        with: {name: sdk}
      - uses: actions/setup-node@v4
        with: {node-version: "24"}
      - name: publish the programs first, then the package that depends on them
        run: |
          version=${GITHUB_REF_NAME#v}
          [[ $version == *-* ]] && tag=next || tag=latest
          for file in node/kbroker-*-*-"$version".tgz "node/kbroker-$version.tgz"; do
            name=$(tar -xzOf "$file" package/package.json | jq -r .name)
            npm view "$name@$version" version >/dev/null 2>&1 || npm publish "./$file" --access public --tag "$tag"
          done
  java:
    needs: release
    runs-on: ubuntu-latest
    permissions: {}
    steps:
      - uses: actions/download-artifact@v4
        with: {name: sdk}
      - uses: actions/setup-java@v4
        with: {distribution: temurin, java-version: "17"}
      - name: sign, and upload to the repository that MAVEN_UPLOAD_URL names
        env:
          KEY: ${{ secrets.MAVEN_GPG_KEY }}
          TOKEN: ${{ secrets.MAVEN_TOKEN }}
          URL: ${{ vars.MAVEN_UPLOAD_URL }} # Maven Central's address for bundles, with publishingType=AUTOMATIC
        run: |
          gpg --batch --import <<<"$KEY"
          find java -name '*.jar' -o -name '*.pom' | while read -r file; do
            gpg --batch --armor --detach-sign "$file"
            for sum in md5 sha1; do "${sum}sum" "$file" | cut -d ' ' -f 1 >"$file.$sum"; done
          done
          jar --create --no-manifest --file bundle.zip -C java .
          curl --fail-with-body --header "Authorization: Bearer $TOKEN" --form bundle=@bundle.zip "$URL"
