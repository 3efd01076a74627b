#!/usr/bin/env bash
# push_images.sh DIR: publishes the images that images.sh has saved in DIR for amd64 and arm64, as RELEASE_IMAGE with
# the tags v1.2.3 and v1.2.3-kafka. A final release also gets latest and kafka. Run docker login first. It can be run
# again after a failure.
set -euo pipefail
# shellcheck source=packaging/release/common.sh
. "$(dirname "$0")/common.sh"
[ "${RELEASE_IMAGE:-}" ] || fail "RELEASE_IMAGE is not set"
for arch in amd64 arm64; do [ -f "$1/images-$arch.tar" ] || fail "$1 has no images-$arch.tar"; done

for arch in amd64 arm64; do
  docker load --input "$1/images-$arch.tar"
  for name in "$tag" "$tag-kafka"; do
    docker tag "kbroker:$name" "$image:$name-$arch"
    docker push "$image:$name-$arch"
  done
done

# join NAME SOURCE: publishes a tag for both architectures, and reads it back
join() {
  local architectures
  docker buildx imagetools create --tag "$image:$1" "$image:$2-amd64" "$image:$2-arm64"
  architectures=$(docker buildx imagetools inspect --raw "$image:$1" |
    jq -r '[.manifests[].platform | select(.os == "linux").architecture] | sort | join(" ")')
  [ "$architectures" = "amd64 arm64" ] || fail "$image:$1 is for '$architectures', not for amd64 and arm64"
}

join "$tag" "$tag"
join "$tag-kafka" "$tag-kafka"
if ! prerelease; then
  join latest "$tag"
  join kafka "$tag-kafka"
fi
echo "the registry has $image:$tag and $image:$tag-kafka"
