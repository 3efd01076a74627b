#!/usr/bin/env bash
# Builds a release into dist/ and sdk/dist/, and checks it. It publishes nothing. images.sh builds the images.
set -euo pipefail
# shellcheck source=packaging/release/common.sh
. "$(dirname "$0")/common.sh"
cd "$(dirname "$0")/../.."

[ "$(uname)" = Linux ] || fail "a release is built and checked on Linux"
need go git make bsdtar unzip xz python3 npm mvn java
export REQUIRE_PREREQUISITES=${REQUIRE_PREREQUISITES:-software}
packaging/release/tag.sh >/dev/null
packaging/release/notes.sh >/dev/null
[ -z "$(git status --porcelain)" ] || fail "the working tree has changes, so the release wouldn't match $tag"

make packaging-test

packaging/dist.sh
SDK_BINARIES=dist sdk/build.sh
packaging/release/maven_bundle.sh sdk/dist/java "$work/bundle.zip"
packaging/release/notices.sh
packaging/release/install.sh

# Follow each package's README, and run its example.
tar -xzf "dist/kbroker_Linux_$(uname -m).tar.gz" -C "$work" kbroker
KBROKER_BIN=$work/kbroker KBROKER_SDK_INSTALL=1 go test -count=1 -timeout 30m ./compat-tests/sdk -run Install
