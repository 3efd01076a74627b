#!/usr/bin/env bash
# Publishes the files in dist/ as a GitHub release. It can be run again after a failure: the release stays a draft
# until it has all files, and a published release isn't changed.
set -euo pipefail
# shellcheck source=packaging/release/common.sh
. "$(dirname "$0")/common.sh"

"$(dirname "$0")/tag.sh" >/dev/null
"$(dirname "$0")/notes.sh" >"$work/notes.md"

if ! draft=$(gh release view "$tag" --json isDraft --jq .isDraft); then
  options=(--draft --verify-tag --title "kbroker $version" --notes-file "$work/notes.md")
  ! prerelease || options+=(--prerelease)
  gh release create "$tag" "${options[@]}"
  draft=true
fi
[ "$draft" = false ] || gh release upload "$tag" dist/* --clobber

uploaded=$(gh release view "$tag" --json assets --jq '.assets[].name')
for file in dist/*; do
  grep -qxF "${file##*/}" <<<"$uploaded" || fail "the release $tag doesn't have ${file##*/}"
done
[ "$draft" = false ] || gh release edit "$tag" --draft=false
