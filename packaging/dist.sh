#!/usr/bin/env bash
# Builds the release artifacts into dist/: an archive and a software bill of materials (SBOM) for each system, packages for
# Linux, and checksums. File names contain no version, so that links to the latest release are stable.
#
# The version is the commit's tag, or else its Go pseudo-version. Building the same commit produces identical files.
# RELEASE_TAG selects one of the commit's tags, and adds the Helm chart with that version.
# DIST_SYSTEMS="linux/amd64 ..." builds only for the listed systems.
set -euo pipefail
cd "$(dirname "$0")/.."
umask 022
nfpm=github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.48.0
cyclonedx=github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0
systems=${DIST_SYSTEMS:-linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64 windows/arm64}
kafka_tools="kafka-acls kafka-avro-console-consumer kafka-avro-console-producer kafka-broker-api-versions kafka-cluster
  kafka-configs kafka-console-consumer kafka-console-producer kafka-consumer-groups kafka-consumer-perf-test
  kafka-delegation-tokens kafka-delete-records kafka-features kafka-get-offsets kafka-json-schema-console-consumer
  kafka-json-schema-console-producer kafka-leader-election kafka-log-dirs kafka-metadata-quorum kafka-producer-perf-test
  kafka-protobuf-console-consumer kafka-protobuf-console-producer kafka-reassign-partitions kafka-run-class kafka-storage
  kafka-streams-application-reset kafka-topics kafka-transactions kafka-verifiable-consumer kafka-verifiable-producer"

for tool in go git gzip; do
  command -v $tool >/dev/null || { echo "make dist needs $tool" >&2; exit 1; }
done
git rev-parse --verify --quiet HEAD >/dev/null || { echo "make dist needs a git clone, because the version is derived from the commit" >&2; exit 1; }

export CGO_ENABLED=0 GOFLAGS=-trimpath SOURCE_DATE_EPOCH
SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
rm -rf dist
mkdir -p dist "$work/bin" "$work/completions" "$work/man" "$work/links"

# Build the tools that run on this machine first, before GOOS and GOARCH are set for cross-compilation.
go build -o "$work/bin/" ./packaging/archive
GOBIN=$work/bin go install $nfpm
GOBIN=$work/bin go install $cyclonedx

# Go would choose the commit's highest tag, even for a release candidate whose commit has since become the final release.
version=
[ -z "${RELEASE_TAG:-}" ] || version=$(packaging/release/tag.sh)
build() { go build -buildvcs=true -ldflags "-s -w ${version:+-X github.com/kbroker/kbroker/cmd/kbroker/version.Linked=$version}" -o "$1" ./cmd/kbroker; }
build "$work/bin/kbroker"
version=$("$work/bin/kbroker" --version | cut -d ' ' -f 2)
echo "kbroker $version"
"$work/bin/kbroker" manual --out "$work/man"
"$work/bin/kbroker" completion bash >"$work/completions/kbroker.bash"
"$work/bin/kbroker" completion zsh >"$work/completions/_kbroker"
"$work/bin/kbroker" completion fish >"$work/completions/kbroker.fish"
"$work/bin/kbroker" completion powershell >"$work/completions/kbroker.ps1"
for tool in $kafka_tools; do
  ln -s ../../../bin/kbroker "$work/links/$tool"
  ln -s ../../../bin/kbroker "$work/links/$tool.sh"
done

for system in $systems; do
  export GOOS=${system%/*} GOARCH=${system#*/}
  # Use the names that uname prints, so that one download command works on every system.
  case $system in
  linux/amd64) name=Linux_x86_64 ;;
  linux/arm64) name=Linux_aarch64 ;;
  darwin/amd64) name=Darwin_x86_64 ;;
  darwin/arm64) name=Darwin_arm64 ;;
  windows/amd64) name=Windows_x86_64 ;;
  windows/arm64) name=Windows_arm64 ;;
  *) echo "DIST_SYSTEMS: $system is not a supported release target" >&2; exit 1 ;;
  esac
  files=$work/$name
  mkdir "$files"
  cp -R LICENSE README.md "$work/completions" "$files"
  packaging/licenses.sh >"$files/THIRD-PARTY-LICENSES"
  if [ "$GOOS" = windows ]; then
    build "$files/kbroker.exe"
    "$work/bin/archive" "dist/kbroker_$name.zip" "$files"
  else
    build "$files/kbroker"
    cp -R "$work/man" "$files"
    "$work/bin/archive" "dist/kbroker_$name.tar.gz" "$files"
  fi
  "$work/bin/cyclonedx-gomod" app -json -licenses -std -noserial -notimestamp -main cmd/kbroker \
    -output "dist/kbroker_$name.cdx.json" . 2>/dev/null
  if [ "$GOOS" = linux ]; then
    gzip -9n "$files"/man/*
    cp -R "$work/links" "$files"
    # The tilde sorts a pre-release before its release: 1.2.0~rc.1.
    PACKAGE_VERSION=$(sed 's/^v//; s/-/~/; s/-/./g' <<<"$version")
    export PACKAGE_VERSION ARCH=$GOARCH FILES=$files
    "$work/bin/nfpm" package --config packaging/nfpm.yaml --packager deb --target "dist/kbroker_$GOARCH.deb"
    "$work/bin/nfpm" package --config packaging/nfpm.yaml --packager rpm --target "dist/kbroker_${name#Linux_}.rpm"
  fi
done
if [ "${RELEASE_TAG:-}" ]; then
  packaging/release/chart.sh "$work/chart"
  "$work/bin/archive" dist/kbroker_chart.tar.gz "$work/chart"
fi
cd dist
{ sha256sum -- * 2>/dev/null || shasum -a 256 -- *; } >"$work/SHA256SUMS"
mv "$work/SHA256SUMS" .
ls -l
