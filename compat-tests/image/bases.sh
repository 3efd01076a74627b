#!/usr/bin/env bash
# Builds a stand-in for a base image of the Dockerfile, out of what this machine has, for engines that can reach no
# registry. alpine:3.22 is Debian's busybox-static, bash-static, curl, setpriv and pgrep;
# golang:1.26 is the machine's Go with the modules and the compiled packages of kbroker.
set -euo pipefail
cd "$(dirname "$0")/../.."
root=$(mktemp -d)
trap 'chmod -R u+w "$root"; rm -rf "$root"' EXIT

# userland DIR: busybox with links for all its commands
userland() {
  mkdir -p "$1"/{bin,sbin,usr/bin,usr/sbin,etc,tmp,var/lib,root,proc,sys,dev,home}
  chmod 1777 "$1/tmp"
  cp "$(command -v busybox)" "$1/bin/busybox"
  busybox --list-full | while read -r path; do
    [ -e "$1/$path" ] || { mkdir -p "$1/$(dirname "$path")" && ln -s /bin/busybox "$1/$path"; }
  done
  ln -sf /bin/busybox "$1/bin/sh"
  echo root:x:0:0:root:/root:/bin/sh >"$1/etc/passwd"
  echo root:x:0: >"$1/etc/group"
  echo 'hosts: files dns' >"$1/etc/nsswitch.conf"
}

# program NAME DIR: a program of this machine, with its libraries
program() {
  mkdir -p "$2"
  # shellcheck disable=SC2046 # one word for each library
  cp -L --remove-destination --parents "/usr/bin/$1" $(ldd "/usr/bin/$1" | grep -o '/[^ ]*') "$2"
}

alpine() {
  { command -v busybox && command -v bash-static; } >/dev/null || { echo "install busybox-static and bash-static first" >&2; exit 1; }
  userland "$root/alpine"
  echo 'Stand-in for Alpine 3.22' >"$root/alpine/etc/alpine-release"
  mkdir -p "$root/alpine/usr/lib/packages"
  cp "$(command -v bash-static)" "$root/alpine/usr/lib/packages/bash"
  program curl "$root/alpine/usr/lib/packages/curl"
  program setpriv "$root/alpine/usr/lib/packages/setpriv"
  program pgrep "$root/alpine" # Alpine's busybox has it, Debian's doesn't
  cat >"$root/alpine/sbin/apk" <<'APK'
#!/bin/sh
# apk add PACKAGE...: installs what the stand-in has
[ "$1" = add ] || { echo "apk: only add" >&2; exit 1; }
shift
for package; do
  case $package in
    -*) ;;
    bash) mv /usr/lib/packages/bash /bin/bash ;;
    curl | setpriv) rm -f "/bin/$package" "/usr/bin/$package" && cp -a "/usr/lib/packages/$package/." / ;;
    *) echo "ERROR: unable to select packages: $package (no such package)" >&2; exit 1 ;;
  esac
done
APK
  chmod 755 "$root/alpine/sbin/apk"
  tar -C "$root/alpine" --owner=0 --group=0 -c . | docker import -c 'CMD ["/bin/sh"]' \
    -c 'ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin' - alpine:3.22 >/dev/null
}

golang() {
  userland "$root/go"
  mkdir -p "$root/go/usr/local/go" "$root/go/go" "$root/go/root/.cache" "$root/go/etc/ssl/certs"
  cp /etc/ssl/certs/ca-certificates.crt "$root/go/etc/ssl/certs/" # the Dockerfile takes them from there
  tar -C "$(go env GOROOT)" -c --exclude=./test --exclude=./api --exclude='*_test.go' --exclude=testdata . |
    tar -C "$root/go/usr/local/go" -x
  # Modules come out of this machine's cache, so nothing is downloaded again.
  GOFLAGS=-trimpath GOPROXY="file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY)" GONOSUMDB='*' \
    GOMODCACHE=$root/go/go/pkg/mod GOCACHE=$root/go/root/.cache/go-build CGO_ENABLED=0 \
    sh -c 'go mod download && go build -ldflags "-s -w" -o /dev/null ./cmd/kbroker'
  tar -C "$root/go" --owner=0 --group=0 -c . | docker import -c 'WORKDIR /go' -c 'ENV GOPATH=/go' \
    -c 'ENV GOTOOLCHAIN=local GOFLAGS=-buildvcs=false' \
    -c 'ENV PATH=/go/bin:/usr/local/go/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin' - golang:1.26 >/dev/null
}

case ${1:-} in
  alpine:3.22) alpine ;;
  golang:1.26) golang ;;
  *) echo "bases.sh alpine:3.22|golang:1.26" >&2; exit 2 ;;
esac
