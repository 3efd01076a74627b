#!/usr/bin/env bash
# Installs kcat (librdkafka's command-line client) if it is missing, but only as root or in CI. On a person's machine,
# it prints the command instead, and fails.
set -euo pipefail
command -v kcat >/dev/null && exit 0

sudo=""
[ "$(id -u)" = 0 ] || sudo="sudo "
if command -v apt-get >/dev/null; then
  install="${sudo}apt-get install kcat"
elif command -v brew >/dev/null; then
  install="brew install kcat"
else
  echo "kcat is missing. Install it with your system's package manager." >&2
  exit 1
fi

if [ -n "$sudo" ] && [ -z "${CI:-}" ]; then
  echo "kcat is missing. Install it with: $install" >&2
  exit 1
fi
if command -v apt-get >/dev/null; then
  ${sudo}apt-get update -qq
  ${sudo}env DEBIAN_FRONTEND=noninteractive apt-get install -y -qq kcat >/dev/null
else
  brew install kcat
fi
