#!/usr/bin/env bash
# Checks that each artifact in dist/ and sdk/dist/ has our license, and that each with a binary has the third-party
# notices. No README in the packages may say that they aren't published.
set -euo pipefail
# shellcheck source=packaging/release/common.sh
. "$(dirname "$0")/common.sh"
need bsdtar

# unpack ARTIFACT: replaces $work/files by its contents
unpack() {
  rm -rf "$work/files" && mkdir "$work/files"
  case $1 in
  *.deb) bsdtar -xOf "$1" 'data.tar*' | bsdtar -xf - -C "$work/files" ;;
  *) bsdtar -xf "$1" -C "$work/files" ;;
  esac
}

# has FIND-EXPRESSION...: whether a file of the unpacked artifact matches
has() { [ "$(find "$work/files" -type f "$@" -print)" ]; }

find dist sdk/dist -type f ! -name SHA256SUMS ! -name '*.cdx.json' ! -name '*.pom' | sort >"$work/artifacts"
[ -s "$work/artifacts" ] || fail "dist and sdk/dist have no artifacts"
while read -r artifact; do
  unpack "$artifact"
  has \( -name LICENSE -o -name copyright \) -exec cmp -s LICENSE {} \; || fail "$artifact doesn't have our LICENSE"
  if has \( -name kbroker -o -name kbroker.exe -o -name '*.xz' \); then
    has -name THIRD-PARTY-LICENSES -size +0 || fail "$artifact has a binary, but no THIRD-PARTY-LICENSES"
  fi
  if [[ $artifact = sdk/* ]] && has \( -name README.md -o -name METADATA \) -exec grep -qE "isn't (ours|published)" {} \;; then
    fail "the README in $artifact says that the package isn't published"
  fi
done <"$work/artifacts"
echo "all $(wc -l <"$work/artifacts") artifacts have their licenses and notices"
