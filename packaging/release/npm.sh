#!/usr/bin/env bash
# npm.sh DIR: publishes the packages that sdk/build.sh has put into DIR. It can be run again after a failure.
#
# npm authenticates the workflow as a trusted publisher. That can only be set up for a package that exists, so the first
# release of each package is published by a maintainer, who runs this script after npm login.
set -euo pipefail
# shellcheck source=packaging/release/common.sh
. "$(dirname "$0")/common.sh"
cd "$1"

# The binaries go first, because the main package depends on them.
files=(kbroker-*-*-"$version".tgz "kbroker-$version.tgz")
channel=latest
! prerelease || channel=next

name_of() { tar -xzOf "$1" package/package.json | jq -r .name; }

# view SPEC FIELD: prints a field of a published package, or nothing if the registry responds that there is none. From
# version 12 on, npm prints it in an array.
view() {
  local response
  if response=$(npm view --json --prefer-online "$1" "$2" 2>"$work/errors"); then
    jq -r 'if type == "array" then .[] else . end' <<<"$response"
  elif [ "$(jq -r .error.code <<<"$response")" != E404 ]; then
    cat "$work/errors" >&2
    return 1
  fi
}

# has_same_file FILE: whether the registry has exactly this file
has_same_file() { [ "$(view "$(name_of "$1")@$version" dist.shasum)" = "$(sha1sum <"$1" | cut -d ' ' -f 1)" ]; }

# Check everything first, so that a release isn't left half published for a reason that was known.
missing=()
for file in "${files[@]}"; do
  [ -f "$file" ] || fail "$1 has no $file"
  name=$(name_of "$file")
  published=$(view "$name@$version" version) || fail "can't find out whether $name@$version is published"
  if [ "$published" ]; then
    has_same_file "$file" || fail "$name@$version is already published, with other contents. Release a new version"
    continue
  fi
  [ "$(view "$name" name)" ] || npm whoami >/dev/null 2>&1 ||
    fail "the package $name doesn't exist yet, and trusted publishing can't create it. Run this script after npm login"
  missing+=("$file")
done

for file in "${missing[@]}"; do
  npm publish "./$file" --access public --tag "$channel" ||
    fail "can't publish $file. In the workflow, the package's trusted publisher must allow npm publish, not only staging"
done
for file in "${missing[@]}"; do
  await 90 has_same_file "$file" || fail "the registry accepted $file, but doesn't serve it"
done
echo "npm has all ${#files[@]} packages of $version"
