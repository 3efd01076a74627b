#!/usr/bin/env bash
# Prints the release's section of CHANGELOG.md. A pre-release without a section gets that of its final version.
set -euo pipefail
# shellcheck source=packaging/release/common.sh
. "$(dirname "$0")/common.sh"

# section VERSION: prints a version's heading and text
section() { awk -v version="$1" '/^## / { found = $2 == version } found' CHANGELOG.md; }

notes=$(section "$version")
[ "$notes" ] || notes=$(section "${version%%-*}")
[[ $notes = *$'\n'*[![:space:]]* ]] || fail "CHANGELOG.md has no notes under '## $version'. Add them, and move the tag"
heading=${notes%%$'\n'*}
prerelease || [[ $heading != *"not released"* ]] || fail "CHANGELOG.md still has the heading '$heading'. Change it, and move the tag"
echo "${notes#*$'\n'}"
