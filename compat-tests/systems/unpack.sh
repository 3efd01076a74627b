#!/usr/bin/env bash
# Unpacks packages of Debian 13 and their dependencies into a directory, unless that has been done. It needs apt-get and
# Debian's keyring (debian-archive-keyring), but no root, and it changes nothing outside the directory.
#
#   unpack.sh DIRECTORY PACKAGE...
set -euo pipefail
root=$1
shift
[ "$(cat "$root/packages" 2>/dev/null)" != "$*" ] || exit 0
keyring=/usr/share/keyrings/debian-archive-keyring.gpg
if ! command -v apt-get >/dev/null || [ ! -f $keyring ]; then
  echo "installing $* needs apt-get and the package debian-archive-keyring" >&2
  exit 1
fi
echo "unpacking $* into $root" >&2
apt=$root/apt
mkdir -p "$apt"/{lists/partial,archives/partial,none}
: >"$apt/status"
echo "deb [signed-by=$keyring] ${DEBIAN_MIRROR:-http://deb.debian.org/debian} trixie main" >"$apt/sources.list"
options=(-qq -o "Dir::Etc::SourceList=$apt/sources.list" -o "Dir::Etc::SourceParts=$apt/none" -o "Dir::State=$apt"
  -o "Dir::State::Status=$apt/status" -o "Dir::Cache=$apt" -o "APT::Sandbox::User=$(id -un)")
apt-get "${options[@]}" update
apt-get "${options[@]}" install --yes --download-only --no-install-recommends "$@"
for package in "$apt"/archives/*.deb; do
  dpkg-deb --extract "$package" "$root"
done
rm -r "$apt"
echo "$*" >"$root/packages"
