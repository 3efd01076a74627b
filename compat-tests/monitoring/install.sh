#!/usr/bin/env bash
# Unpacks Debian's Prometheus and Alertmanager into .cache/prometheus, where they are missing, and prints the directory of
# the programs. The packages aren't installed, because that would start their services. Exits with 3 without apt-get.
set -euo pipefail
cd "$(dirname "$0")/../.."
into=$PWD/.cache/prometheus
templates=/usr/share/prometheus/alertmanager # Debian's Alertmanager looks nowhere else
sudo=""; [ "$(id -u)" = 0 ] || sudo=sudo
if [ ! -d "$into" ]; then
  if ! command -v apt-get >/dev/null; then
    echo "there is no apt-get to fetch Prometheus and Alertmanager with" >&2
    exit 3
  fi
  mkdir -p .cache
  work=$(mktemp -d "$into.XXXXXX")
  trap 'rm -rf "$work"' EXIT
  (
    cd "$work"
    packages=(prometheus prometheus-alertmanager)
    apt-get download -qq "${packages[@]}" || { $sudo apt-get update -qq && apt-get download -qq "${packages[@]}"; }
    if apt-cache show promtool >/dev/null 2>&1; then apt-get download -qq promtool; fi # apart in newer releases
    for package in ./*.deb; do dpkg-deb -x "$package" files; done
  ) >&2
  mv "$work/files" "$into"
fi
if [ ! -e "$templates/default.tmpl" ] && [ -e "$into$templates/default.tmpl" ]; then
  $sudo install -D -m 644 -t "$templates" "$into$templates"/*.tmpl
fi
echo "$into/usr/bin"
