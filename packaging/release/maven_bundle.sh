#!/usr/bin/env bash
# maven_bundle.sh DIR FILE: packs the Maven repository that sdk/build.sh has put into DIR as a bundle for Maven Central,
# and checks its size. With MAVEN_GPG_KEY (see maven.sh), it also signs the files. It publishes nothing.
set -euo pipefail
# shellcheck source=packaging/release/common.sh
. "$(dirname "$0")/common.sh"

# Central allows about 80 MB a month. A release has six binaries, and takes most of that.
max_megabytes=75
for name in kbroker-junit kbroker-embedded-kafka; do
  [ -f "$1/io/github/kbroker/$name/$version/$name-$version.pom" ] || fail "$1 has no $name $version"
done

if [ "${MAVEN_GPG_KEY:-}" ]; then
  export GNUPGHOME=$work/gnupg
  trap 'gpgconf --kill gpg-agent; rm -rf "$work"' EXIT
  mkdir -m 700 "$GNUPGHOME"
  gpg --quiet --batch --import <<<"$MAVEN_GPG_KEY"
fi
cp -R "$1" "$work/bundle"
find "$work/bundle" -name '*.jar' -o -name '*.pom' | while read -r file; do
  if [ "${MAVEN_GPG_KEY:-}" ]; then
    gpg --batch --pinentry-mode loopback --passphrase-fd 0 --armor --detach-sign "$file" <<<"${MAVEN_GPG_PASSPHRASE:-}"
  fi
  for sum in md5 sha1; do "${sum}sum" <"$file" | cut -d ' ' -f 1 >"$file.$sum"; done
done
(cd "$work/bundle" && python3 -m zipfile --create ../bundle.zip ./*)

megabytes=$(($(wc -c <"$work/bundle.zip") / 1000000))
((megabytes <= max_megabytes)) ||
  fail "the bundle has $megabytes MB, and the limit is $max_megabytes MB. Was it built without xz?"
mv "$work/bundle.zip" "$2"
echo "the bundle for Maven Central has $megabytes of at most $max_megabytes MB"
