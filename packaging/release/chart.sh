#!/usr/bin/env bash
# chart.sh DIR: copies the Helm chart to DIR/kbroker, with our license. The release is its version, and the release's
# image its default.
set -euo pipefail
# shellcheck source=packaging/release/common.sh
. "$(dirname "$0")/common.sh"
chart=$(dirname "$0")/../helm/kbroker
mkdir -p "$1"
cp -R "$chart" "$1"
sed "s/^version: .*/version: $version/; s/^appVersion: .*/appVersion: $tag/" "$chart/Chart.yaml" >"$1/kbroker/Chart.yaml"
sed "s|^  repository: kbroker\$|  repository: $image|" "$chart/values.yaml" >"$1/kbroker/values.yaml"
cp "$(dirname "$0")/../../LICENSE" "$1/kbroker"
