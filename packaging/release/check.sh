#!/usr/bin/env bash
# Rehearses a release of the last commit in a temporary clone: everything that the workflow builds and checks before it
# publishes, with the images for this machine's architecture. A commit without a release tag gets one in the clone.
set -euo pipefail
cd "$(dirname "$0")/../.."
if [ -n "$(git status --porcelain)" ]; then
  echo "check.sh: the working tree has changes, which wouldn't be checked. Commit them first" >&2
  exit 1
fi
if ! docker version >/dev/null 2>&1; then
  echo "check.sh: there is no Docker engine for the images. Start one first" >&2
  exit 1
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
git clone --quiet . "$work/kbroker"
cd "$work/kbroker"
RELEASE_TAG=$(packaging/release/tag.sh)
if [ -z "$RELEASE_TAG" ]; then
  RELEASE_TAG=v$(awk '/^## [0-9]/ { sub(/-.*/, "", $2); print $2; exit }' CHANGELOG.md)-rc.0
  git -c tag.gpgSign=false tag "$RELEASE_TAG"
fi
export RELEASE_TAG
# With the local image's name, the check of the chart would pass even if the release didn't set its own.
export RELEASE_IMAGE=${RELEASE_IMAGE:-registry.example.com/owner/kbroker}

packaging/release/build.sh
packaging/release/images.sh "$work/images"
echo "the release $RELEASE_TAG has passed all checks. Nothing was published"
