# shellcheck shell=bash
# The part that windows.sh and arm64.sh share. With ONLY=unit or ONLY=program, it runs one half.

# test_system OS/ARCH EMULATOR BINARY [PACKAGES AND FLAGS OF go test]
test_system() {
  local system=$1 emulator=$2 binary=$3 failed=0
  local go=(env CGO_ENABLED=0 "GOOS=${system%/*}" "GOARCH=${system#*/}" go)
  shift 3
  if [ "${ONLY:-unit}" = unit ]; then
    # shellcheck disable=SC2046 # one word for each package
    [ $# -gt 0 ] || set -- -short $(go list ./... | grep -vE '/(bench|compat-tests|docs|packaging|sdk|internal/sim)(/|$)')
    # What a test builds with the go command runs without the emulator.
    "${go[@]}" test -p 2 -timeout 60m -exec "env -u GOOS -u GOARCH '$emulator'" "$@" || failed=1
  fi
  if [ "${ONLY:-program}" = program ]; then
    "${go[@]}" build -o "$binary" ./cmd/kbroker
    printf '#!/usr/bin/env bash\nexec %q %q "$@"\n' "$emulator" "$binary" >"$binary.sh"
    chmod +x "$binary.sh"
    compat-tests/kcat/install.sh
    KBROKER_BIN=$binary.sh KBROKER_SYSTEM=$system go test -count=1 -timeout 30m ./compat-tests/systems || failed=1
  fi
  return $failed
}
