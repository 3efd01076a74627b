#!/usr/bin/env bash
# Prints the licenses of the modules in the binary for GOOS and GOARCH. Most licenses require their text to be shipped.
set -euo pipefail
cd "$(dirname "$0")/.."
printf '== Go\n\n'
cat "$(go env GOROOT)/LICENSE"
go list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}} {{.Version}} {{.Dir}}{{end}}{{end}}' ./cmd/kbroker | LC_ALL=C sort -u |
  while read -r module version directory; do
    printf '\n== %s %s\n\n' "$module" "$version"
    cat "$directory"/LICENSE*
    if [ -e "$directory/NOTICE" ]; then cat "$directory/NOTICE"; fi
  done
