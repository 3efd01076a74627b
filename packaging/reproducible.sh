#!/usr/bin/env bash
# Builds the release of the last commit twice, in two directories, and compares the files. The second time, everything is
# compiled again. DIST_SYSTEMS="linux/amd64" makes it quicker.
set -euo pipefail
cd "$(dirname "$0")/.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
git clone --quiet . "$work/one/kbroker"
git clone --quiet . "$work/another/directory/kbroker"
"$work/one/kbroker/packaging/dist.sh"
GOCACHE=$work/cache "$work/another/directory/kbroker/packaging/dist.sh"
diff "$work/one/kbroker/dist/SHA256SUMS" "$work/another/directory/kbroker/dist/SHA256SUMS"
echo "both builds are identical"
