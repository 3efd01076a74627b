#!/usr/bin/env bash
# Builds a release into dist/ and sdk/dist/, and checks it. It publishes nothing. It installs the .deb with sudo, so run
# it on a disposable Linux machine.
set -euo pipefail
# shellcheck source=packaging/release/common.sh
. "$(dirname "$0")/common.sh"
cd "$(dirname "$0")/../.."

packaging/release/tag.sh >/dev/null
packaging/release/notes.sh >/dev/null
[ -z "$(git status --porcelain)" ] || fail "the working tree has changes, so the release wouldn't match $tag"

# -count=1, because cached results ignore the files of other modules.
go -C packaging/kubernetes test -count=1 ./...
go -C packaging/monitoring/generate test -count=1 ./...

packaging/dist.sh
tar -xzf dist/kbroker_Linux_x86_64.tar.gz -C "$work" kbroker
built=$("$work/kbroker" --version)
[[ $built = "kbroker $tag "* ]] || fail "the binary is '$built', not $tag"
sudo packaging/deb_test.sh dist/kbroker_amd64.deb

SDK_BINARIES=dist sdk/build.sh
# Install each language's package, and run its example.
KBROKER_BIN=$work/kbroker KBROKER_SDK_INSTALL=1 go test -count=1 -timeout 30m ./compat-tests/sdk -run Install
