#!/usr/bin/env bash
# maven.sh DIR: signs the Maven repository that sdk/build.sh has put into DIR, uploads it to Maven Central, and waits
# until it is published. It can be run again after a failure.
#
#   MAVEN_UPLOAD_URL                       the Publisher API's address for bundles, ending in /api/v1/publisher/upload
#   MAVEN_TOKEN                            USER:PASSWORD of a user token, in base64
#   MAVEN_GPG_KEY, MAVEN_GPG_PASSPHRASE    the private signing key in ASCII armor, and its passphrase if it has one
set -euo pipefail
# shellcheck source=packaging/release/common.sh
. "$(dirname "$0")/common.sh"

# Central allows about 80 MB a month. A release has six binaries, and takes most of that.
max_megabytes=75
if prerelease; then
  echo "$version is a pre-release, so it isn't uploaded to Maven Central"
  exit
fi
for name in MAVEN_UPLOAD_URL MAVEN_TOKEN MAVEN_GPG_KEY; do [ "${!name:-}" ] || fail "$name is not set"; done
for name in kbroker-junit kbroker-embedded-kafka; do
  [ -f "$1/io/github/kbroker/$name/$version/$name-$version.pom" ] || fail "$1 has no $name $version"
done

# api PATH [CURL OPTION]...: prints the response. The token is passed in a file, because other users can read arguments.
api() {
  curl --silent --show-error --fail-with-body --max-time 900 --header @<(echo "Authorization: Bearer $MAVEN_TOKEN") \
    "${@:2}" "${MAVEN_UPLOAD_URL%/upload*}/$1"
}

if api "published?namespace=io.github.kbroker&name=kbroker-junit&version=$version" | jq -e .published >/dev/null; then
  echo "Maven Central already has $version"
  exit
fi

export GNUPGHOME=$work/gnupg
trap 'gpgconf --kill gpg-agent; rm -rf "$work"' EXIT
mkdir -m 700 "$GNUPGHOME"
gpg --quiet --batch --import <<<"$MAVEN_GPG_KEY"
cp -R "$1" "$work/bundle"
find "$work/bundle" -name '*.jar' -o -name '*.pom' | while read -r file; do
  gpg --batch --pinentry-mode loopback --passphrase-fd 0 --armor --detach-sign "$file" <<<"${MAVEN_GPG_PASSPHRASE:-}"
  for sum in md5 sha1; do "${sum}sum" <"$file" | cut -d ' ' -f 1 >"$file.$sum"; done
done
(cd "$work/bundle" && python3 -m zipfile --create ../bundle.zip ./*)

megabytes=$(($(wc -c <"$work/bundle.zip") / 1000000))
((megabytes <= max_megabytes)) ||
  fail "the bundle has $megabytes MB, and the limit is $max_megabytes MB. Was it built without xz?"
echo "uploading $megabytes MB"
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
