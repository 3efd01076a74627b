#!/usr/bin/env bash
# Runs actionlint. If it isn't installed, micromamba or Go installs it into .cache.
set -euo pipefail
own=$(cd "$(dirname "$0")/.." && pwd)/.cache/actionlint
if command -v actionlint >/dev/null; then exec actionlint "$@"; fi

with_micromamba() {
  command -v micromamba >/dev/null && micromamba create --quiet --yes --prefix "$own" --channel conda-forge actionlint >/dev/null
}
with_go() { GOBIN=$own/bin go install github.com/rhysd/actionlint/cmd/actionlint@v1.7.12; }
[ -x "$own/bin/actionlint" ] || with_micromamba || with_go
exec "$own/bin/actionlint" "$@"
