#!/usr/bin/env bash
# Prints the release tag of the checked-out commit, or nothing if it has none. That is RELEASE_TAG if it is set, or else
# the highest version. git describe would prefer a release candidate's tag to the final one on the same commit.
set -euo pipefail
tags=$(git -c versionsort.suffix=- tag --points-at HEAD --list 'v[0-9]*' --sort=-version:refname 2>/dev/null) || true
if [ -z "${RELEASE_TAG:-}" ]; then
  head -n 1 <<<"$tags"
elif grep -qxF -- "$RELEASE_TAG" <<<"$tags"; then
  echo "$RELEASE_TAG"
else
  echo "tag.sh: RELEASE_TAG is $RELEASE_TAG, but the checked-out commit doesn't have that tag" >&2
  exit 1
fi
