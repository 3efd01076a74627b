#!/usr/bin/env bash
# Runs Helm for the tests. Without an installed helm, micromamba installs conda-forge's into .cache/helm. The exit code is
# 3 if neither helm nor micromamba is available.
set -euo pipefail
own=$(cd "$(dirname "$0")/../.." && pwd)/.cache/helm
if command -v helm >/dev/null; then exec helm "$@"; fi
if [ ! -x "$own/bin/helm" ]; then
  if ! command -v micromamba >/dev/null; then
    echo "the chart isn't checked: there is no helm, and no micromamba to install it with" >&2
    exit 3
  fi
  micromamba create -y -q -p "$own" -c conda-forge kubernetes-helm >&2
fi
exec "$own/bin/helm" "$@"
