#!/usr/bin/env bash
# Publishes the Go module in sdk/go, by pushing its tag. It can be run again after a failure.
set -euo pipefail
# shellcheck source=packaging/release/common.sh
. "$(dirname "$0")/common.sh"

"$(dirname "$0")/tag.sh" >/dev/null
refspec=$(git rev-parse HEAD):refs/tags/sdk/go/$tag
git push origin "$refspec" ||
  fail "the tag sdk/go/$tag was not pushed. GitHub can reject a workflow's push if main's workflows have changed" \
    "since this commit. Run this in your own clone: git push origin $refspec"
