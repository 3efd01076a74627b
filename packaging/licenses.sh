#!/bin/sh
# Prints the licenses and notices of what the binary for GOOS and GOARCH contains. Most licenses require their text to
# be shipped. It needs no Bash, because the Dockerfile's build stage may have none.
set -eu
cd "$(dirname "$0")/.."
export LC_ALL=C

fail() { echo "licenses.sh: $*" >&2; exit 1; }

# notices_in DIRECTORY: prints the paths of the licenses and notices that are directly in a directory
notices_in() {
  for file in "$1"/LICEN[CS]E* "$1"/COPYING* "$1"/COPYRIGHT* "$1"/NOTICE* "$1"/PATENTS*; do
    if [ -f "$file" ]; then printf '%s\n' "$file"; fi
  done
}

# notices_of MODULE ROOT: prints those of a module, and of the directories that lead to its linked packages. Code that a
# module has copied from another project has its license there.
notices_of() {
  notices_in "$2"
  printf '%s\n' "$packages" | awk -F '|' -v module="$1" '$1 == module { print $4 }' | while read -r directory; do
    while [ "${#directory}" -gt "${#2}" ]; do
      notices_in "$directory"
      directory=${directory%[/\\]*}
    done
  done | sort -u
}

goroot=$(go env GOROOT)
license=$goroot/LICENSE
[ -f "$license" ] || license=$goroot/../LICENSE # where Homebrew keeps it
[ -f "$license" ] || fail "Go's LICENSE is neither in $goroot nor in its parent. Use a Go from go.dev"
printf '== Go\n\n'
cat "$license"

packages=$(go list -deps -f '{{with .Module}}{{if not .Main}}{{.Path}}|{{.Version}}|{{.Dir}}|{{$.Dir}}{{end}}{{end}}' ./cmd/kbroker)
printf '%s\n' "$packages" | cut -d '|' -f 1-3 | sort -u | while IFS='|' read -r module version root; do
  notices_in "$root" | grep -qE '/(LICEN[CS]E|COPYING)[^/]*$' || fail "the module $module has no license in $root"
  printf '\n== %s %s\n' "$module" "$version"
  if grep -qs 'Mozilla Public License' "$root"/LICEN[CS]E*; then
    printf '\nThis module is under the Mozilla Public License, and is used unchanged. Its source code is at\n'
    printf 'https://%s, and "go mod download %s@%s" fetches this version.\n' "$module" "$module" "$version"
  fi
  notices_of "$module" "$root" | while read -r file; do
    printf '\n-- %s\n\n' "${file#"$root"/}"
    cat "$file"
  done
done
