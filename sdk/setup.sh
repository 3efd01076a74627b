#!/usr/bin/env bash
# Installs the dependencies of the packages' tests and linters, unless they are up to date.
#
#   sdk/setup.sh python    into .cache/sdk-python
#   sdk/setup.sh node      into node_modules; it also compiles the package and its examples, which checks their types
set -euo pipefail
cd "$(dirname "$0")"

case ${1:-} in
python)
  home=../.cache/sdk-python
  wanted=$(cat python/requirements-dev.txt python/examples/requirements.txt)
  if [ "$(cat $home/installed 2>/dev/null)" != "$wanted" ]; then
    python3 -m venv --clear $home
    $home/bin/pip install --quiet --disable-pip-version-check --no-compile --requirement python/requirements-dev.txt
    echo "$wanted" >$home/installed
  fi
  ;;
node)
  for directory in node node/examples; do
    (
      cd $directory
      [ node_modules/.package-lock.json -nt package-lock.json ] || npm ci --ignore-scripts --no-audit --no-fund --loglevel=error
      node_modules/.bin/tsc
    )
  done
  ;;
*) sed -n '2,5p' "$0" >&2; exit 2 ;;
esac
