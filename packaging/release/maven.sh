#!/usr/bin/env bash
# maven.sh [--check] DIR: signs the Maven repository that sdk/build.sh has put into DIR, uploads it to Maven Central, and
# waits until it is published. It can be run again after a failure. With --check, it stops before the upload.
#
#   MAVEN_UPLOAD_URL                       the Publisher API's address for bundles, ending in /api/v1/publisher/upload
#   MAVEN_TOKEN                            USER:PASSWORD of a user token, in base64
#   MAVEN_GPG_KEY, MAVEN_GPG_PASSPHRASE    the private signing key in ASCII armor, and its passphrase if it has one
set -euo pipefail
# shellcheck source=packaging/release/common.sh
. "$(dirname "$0")/common.sh"

only_check=
if [ "$1" = --check ]; then
  only_check=1
  shift
fi
if prerelease; then
  echo "$version is a pre-release, so it isn't uploaded to Maven Central"
  exit
fi
for name in MAVEN_UPLOAD_URL MAVEN_TOKEN MAVEN_GPG_KEY; do [ "${!name:-}" ] || fail "$name is not set"; done

# api PATH [CURL OPTION]...: prints the response. The token is passed in a file, because other users can read arguments.
api() {
  curl --silent --show-error --fail-with-body --max-time 900 --header @<(echo "Authorization: Bearer $MAVEN_TOKEN") \
    "${@:2}" "${MAVEN_UPLOAD_URL%/upload*}/$1"
}

published="published?namespace=io.github.kbroker&name=kbroker-junit&version=$version"
if api "$published" | jq -e .published >/dev/null; then
  echo "Maven Central already has $version"
  exit
fi

"$(dirname "$0")/maven_bundle.sh" "$1" "$work/bundle.zip"
if [ "$only_check" ]; then
  code=$(api "$published" --output /dev/null --write-out '%{http_code}') || true
  case $code in
  000) fail "MAVEN_UPLOAD_URL can't be reached" ;;
  401 | 403) fail "Maven Central rejects MAVEN_TOKEN with HTTP $code" ;;
  esac
  echo "the bundle of $version is signed, and wasn't uploaded"
  exit
fi
id=$(api "upload?name=kbroker-$version&publishingType=AUTOMATIC" --form "bundle=@$work/bundle.zip") || fail "the upload failed: $id"

# is_published: whether the deployment is complete. A failed status request is retried, a failed deployment isn't.
is_published() {
  local status
  status=$(api "status?id=$id" --request POST) && state=$(jq -r .deploymentState <<<"$status") || return 1
  [ "$state" != FAILED ] || fail "Maven Central rejected the deployment $id: $(jq -c .errors <<<"$status")"
  [ "$state" = PUBLISHED ]
}
await 360 is_published || fail "the deployment $id is still in the state ${state:-unknown}. Check it in Central's portal"
echo "Maven Central has published $version"
