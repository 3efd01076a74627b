#!/usr/bin/env bash
# chart.sh DIR: copies the Helm chart to DIR/kbroker, with the release as its version and as the default image tag.
set -euo pipefail
# shellcheck source=packaging/release/common.sh
. "$(dirname "$0")/common.sh"
chart=$(dirname "$0")/../helm/kbroker
mkdir -p "$1"
cp -R "$chart" "$1"
sed "s/^version: .*/version: $version/; s/^appVersion: .*/appVersion: $tag/" "$chart/Chart.yaml" >"$1/kbroker/Chart.yaml"
