#!/usr/bin/env bash
# The linters of what isn't in the main Go module: other modules, shell, workflows, Python, JavaScript and Java. It
# installs what it can. A linter that is still missing fails the run if CI is set, and is only reported otherwise.
#
#   .ci/lint.sh GOLANGCI...    the command that runs golangci-lint, as in the Makefile
set -euo pipefail
cd "$(dirname "$0")/.."
root=$PWD

# missing PROGRAM WHAT
missing() {
  echo "$2 can't be checked: there is no $1" >&2
  [ -z "${CI:-}" ] || exit 1
}

# A few test files import Testcontainers, Kubernetes and other clients, which take minutes to analyse. With LINT_SHORT=1,
# they get the linters that need no types.
heavy=" compat-tests/image/go compat-tests/oldlogs/godrivers compat-tests/scenarios/goservices compat-tests/suites/goservices packaging/kubernetes packaging/monitoring/generate sdk/go/examples "
git ls-files '*/go.mod' | while read -r mod; do
  dir=$(dirname "$mod") fast=false
  if [ -n "${LINT_SHORT:-}" ] && [[ $heavy == *" $dir "* ]]; then fast=true; fi
  (cd "$dir" && "$@" run --config "$root/.golangci.yml" --fast-only="$fast" ./...)
done

if ! command -v shellcheck >/dev/null && [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null; then
  { apt-get update && apt-get install -y shellcheck; } >/dev/null 2>&1 || true
fi
if command -v shellcheck >/dev/null; then
  git grep -lzE '^#!.*\b(ba)?sh$|^# shellcheck shell=' | xargs -0 shellcheck -S warning
else
  missing shellcheck "shell scripts"
fi

if .ci/actionlint.sh -version >/dev/null; then
  .ci/actionlint.sh -shellcheck=
else
  missing actionlint workflows
fi

if command -v python3 >/dev/null; then
  sdk/setup.sh python
  tools=$root/.cache/sdk-python/bin
  git ls-files -z '*.py' | xargs -0 "$tools/ruff" check --quiet
  (cd sdk/python && "$tools/ruff" format --quiet --check . && "$tools/mypy" --no-error-summary) # strict: pyproject.toml
else
  missing python3 Python
fi

if command -v npx >/dev/null; then
  oxlint=oxlint@1.99.0
  git ls-files -z '*.js' '*.mjs' | xargs -0 npx --yes "$oxlint" --quiet
  git ls-files -z 'sdk/*.ts' 'sdk/*.cts' | xargs -0 npx --yes "$oxlint" --deny-warnings
  sdk/setup.sh node # tsc
  compat-tests/console/check.sh
else
  missing npx JavaScript
fi

if command -v mvn >/dev/null; then
  # With -Xlint:all -Werror, from its pom.xml. Its tests then find it compiled.
  MAVEN_OPTS='-XX:TieredStopAtLevel=1 -XX:+UseSerialGC' mvn --batch-mode --quiet --file sdk/java -Dexec.skip test-compile
else
  missing mvn Java
fi
