#!/usr/bin/env bash
# images.sh DIR: builds and tests both container images for this machine's architecture, and saves them in
# DIR/images-ARCH.tar. It publishes nothing. As make docker does, it replaces kbroker:latest and kbroker:kafka.
set -euo pipefail
# shellcheck source=packaging/release/common.sh
. "$(dirname "$0")/common.sh"
mkdir -p "$1"
out=$(cd "$1" && pwd)
cd "$(dirname "$0")/../.."

packaging/release/tag.sh >/dev/null
docker version >/dev/null 2>&1 || fail "the images can't be built and checked, because there is no Docker engine"
env -u KBROKER_IMAGE VERSION="$tag" REQUIRE_PREREQUISITES=all compat-tests/image.sh

check_version docker run --rm "kbroker:$tag"
check_version docker run --rm --entrypoint /usr/bin/kbroker "kbroker:$tag-kafka"
arch=$(docker image inspect --format '{{.Architecture}}' "kbroker:$tag")
docker save --output "$out/images-$arch.tar" "kbroker:$tag" "kbroker:$tag-kafka"
