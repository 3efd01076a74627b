#!/usr/bin/env bash
# Builds the packages for Python, Node.js and Java into sdk/dist, with the binary for each platform.
#
#   SDK_SYSTEMS="linux/amd64 ..."   only these platforms
#   SDK_LANGUAGES="python node"     only these languages
#   SDK_BINARIES=DIR                use existing binaries: the archives of make dist, or DIR/linux-amd64/kbroker
#   SDK_VERSION=1.2.3               by default the commit's tag, or 0.0.0-dev
#   SDK_OUT=DIR                     instead of sdk/dist
set -euo pipefail
absolute() { case $1 in /* | "") echo "$1" ;; *) echo "$PWD/$1" ;; esac; }
binaries=$(absolute "${SDK_BINARIES:-}")
out=$(absolute "${SDK_OUT:-}")
cd "$(dirname "$0")/.."
umask 022
root=$PWD
out=${out:-$root/sdk/dist}
systems=${SDK_SYSTEMS:-linux/amd64 linux/arm64 darwin/amd64 darwin/arm64 windows/amd64 windows/arm64}
languages=${SDK_LANGUAGES:-python node java}
version=${SDK_VERSION:-$(packaging/release/tag.sh)}
version=${version:-0.0.0-dev}
version=${version#v}

fail() { echo "sdk/build.sh: $*" >&2; exit 1; }

# names SYSTEM sets the names of a platform for the release archives, pip, npm and Maven. The binary is
# static, so one wheel fits every Linux.
names() {
  os=${1%/*} arch=${1#*/} file=kbroker
  case $1 in
  linux/amd64) archive=Linux_x86_64 wheel=manylinux_2_17_x86_64.musllinux_1_1_x86_64 npm=linux-x64 jvm=amd64 ;;
  linux/arm64) archive=Linux_aarch64 wheel=manylinux_2_17_aarch64.musllinux_1_1_aarch64 npm=linux-arm64 jvm=aarch64 ;;
  darwin/amd64) archive=Darwin_x86_64 wheel=macosx_12_0_x86_64 npm=darwin-x64 jvm=x86_64 ;;
  darwin/arm64) archive=Darwin_arm64 wheel=macosx_12_0_arm64 npm=darwin-arm64 jvm=aarch64 ;;
  windows/amd64) archive=Windows_x86_64 wheel=win_amd64 npm=win32-x64 jvm=amd64 file=kbroker.exe ;;
  windows/arm64) archive=Windows_arm64 wheel=win_arm64 npm=win32-arm64 jvm=aarch64 file=kbroker.exe ;;
  *) fail "SDK_SYSTEMS: unsupported platform $1. Use linux, darwin or windows, with /amd64 or /arm64" ;;
  esac
  bin=$work/bin/$os-$arch
}

# program puts the binary for the platform of the last call of names into $bin, with its dependencies' licenses.
program() {
  mkdir -p "$bin"
  local packed=$binaries/kbroker_$archive
  if [ -z "$binaries" ]; then
    GOOS=$os GOARCH=$arch CGO_ENABLED=0 go build -trimpath -o "$bin/$file" \
      -ldflags "-s -w -X github.com/kbroker/kbroker/cmd/kbroker/version.Linked=v$version" ./cmd/kbroker
  elif [ -f "$binaries/$os-$arch/$file" ]; then
    cp "$binaries/$os-$arch/$file" "$bin"
  elif [ -f "$packed.tar.gz" ]; then
    tar -xzf "$packed.tar.gz" -C "$bin" "$file"
  elif [ -f "$packed.zip" ]; then
    unzip -q "$packed.zip" "$file" -d "$bin"
  else
    fail "SDK_BINARIES: $binaries has neither $os-$arch/$file nor an archive kbroker_$archive"
  fi
  chmod 755 "$bin/$file"
  GOOS=$os GOARCH=$arch packaging/licenses.sh >"$bin/THIRD-PARTY-LICENSES"
}

# sources LANGUAGE FILE... copies a package to $work, with the project's license.
sources() {
  mkdir "$work/$1"
  (cd "sdk/$1" && cp -R "$root/LICENSE" "${@:2}" "$work/$1")
  readme <"sdk/$1/README.md" >"$work/$1/README.md"
}

# readme filters a README for the readers of a registry. A release omits the lines between <!-- unreleased --> and
# <!-- end -->, and shows the text of each <!-- released: TEXT -->.
readme() {
  if [[ $version = *-dev* ]]; then
    cat
  else
    sed -e '/^<!-- unreleased -->$/,/^<!-- end -->$/d' -e 's/^<!-- released: \(.*\) -->$/\1/'
  fi
}

build_python() {
  sources python pyproject.toml hatch_build.py src
  cd "$work/python"
  sed -i.old "s/^version = .*/version = \"$version\"/" pyproject.toml
  python3 -m venv "$work/venv"
  "$work/venv/bin/pip" install --quiet --disable-pip-version-check "$(grep ^hatchling "$root/sdk/python/requirements-dev.txt")"
  for system in $systems; do
    names "$system"
    rm -rf bin && cp -R "$bin" bin
    KBROKER_WHEEL_PLATFORM=$wheel "$work/venv/bin/hatchling" build --target wheel --directory "$out/python" >/dev/null
  done
}

build_node() {
  sources node package.json package-lock.json tsconfig.json src
  cd "$work/node"
  npm ci --ignore-scripts --no-audit --no-fund --loglevel=error >/dev/null
  node_modules/.bin/tsc
  rm lib/prepare.*
  npm pkg delete scripts devDependencies
  npm pkg set "version=$version"
  for system in $systems; do
    names "$system"
    mkdir "$work/$npm" && cp -R "$bin" "$work/$npm/bin" && cp LICENSE "$work/$npm"
    cat >"$work/$npm/package.json" <<JSON
{
  "name": "@kbroker/$npm",
  "version": "$version",
  "description": "The kbroker binary for $npm",
  "license": "Apache-2.0",
  "repository": $(node -p 'JSON.stringify(require("./package.json").repository)'),
  "os": ["${npm%-*}"],
  "cpu": ["${npm#*-}"],
  "preferUnplugged": true
}
JSON
    npm pack --silent --pack-destination "$out/node" "$work/$npm" >/dev/null
    npm pkg set "optionalDependencies.@kbroker/$npm=$version"
  done
  npm pack --silent --pack-destination "$out/node" >/dev/null
}

# compress FILE replaces a binary for $arch by FILE.xz, which is about 30% smaller than a jar would make it. Only a
# release needs that, for Maven Central's quota, so without xz the file stays as it is.
compress() {
  if ! xz --arm64 --lzma2 </dev/null >/dev/null 2>&1; then
    echo "sdk/build.sh: the jar for $os/$arch is larger than in a release, because xz 5.4 or later isn't installed" >&2
    return
  fi
  # The dictionary's size is also the memory that the test's JVM needs to unpack the file.
  xz --threads=1 "--${arch/amd64/x86}" --lzma2=preset=6,dict=16MiB "$1"
}

# build_java creates a Maven repository.
build_java() {
  sources java pom.xml pom-junit.xml src embedded-kafka
  cd "$work/java"
  rm -rf embedded-kafka/target
  local junit=$out/java/io/github/kbroker/kbroker-junit/$version/kbroker-junit-$version
  local binary=$out/java/io/github/kbroker/kbroker-binary/$version/kbroker-binary-$version
  local embedded=$out/java/io/github/kbroker/kbroker-embedded-kafka/$version/kbroker-embedded-kafka-$version
  mkdir -p "${junit%/*}" "${binary%/*}" "${embedded%/*}"
  sed -i.old "s|<version>0.0.0-dev</version>.*|<version>$version</version>|" pom-junit.xml embedded-kafka/pom.xml
  cp LICENSE src/main/resources/META-INF
  cp LICENSE embedded-kafka/src/main/resources/META-INF
  mvn --batch-mode --quiet -Dexec.skip -Dmaven.test.skip package source:jar-no-fork javadoc:jar
  cp "target/kbroker-junit-$version"*.jar "${junit%/*}"
  cp "embedded-kafka/target/kbroker-embedded-kafka-$version"*.jar "${embedded%/*}"
  for library in "$junit" "$embedded"; do jar --update --file "$library-javadoc.jar" LICENSE; done
  {
    sed '/The rest is for building/,$d' embedded-kafka/pom.xml
    printf '  </dependencies>\n</project>\n'
  } >"$embedded.pom"
  {
    sed '/The rest is for building/,$d; s/kbroker-junit/kbroker-binary/; s/ for JUnit and Spring/ binary/' pom-junit.xml
    printf '  <packaging>pom</packaging>\n</project>\n'
  } >"$binary.pom"
  {
    sed '/The rest is for building/,$d' pom-junit.xml
    echo '  <profiles>'
    for system in $systems; do
      names "$system"
      mkdir -p "$work/jar-$os-$arch/kbroker-bin"
      cp -R "$bin" "$work/jar-$os-$arch/kbroker-bin"
      compress "$work/jar-$os-$arch/kbroker-bin/$os-$arch/$file"
      jar --create --file "$binary-$os-$arch.jar" -C "$work/jar-$os-$arch" . -C src/main/resources META-INF/LICENSE
      case $os in linux) is='<name>linux</name>' ;; darwin) is='<family>mac</family>' ;; *) is='<family>windows</family>' ;; esac
      cat <<XML
    <profile>
      <id>$os-$arch</id>
      <activation><os>$is<arch>$jvm</arch></os></activation>
      <dependencies>
        <dependency>
          <groupId>io.github.kbroker</groupId><artifactId>kbroker-binary</artifactId><version>$version</version>
          <classifier>$os-$arch</classifier><scope>runtime</scope>
        </dependency>
      </dependencies>
    </profile>
XML
    done
    printf '  </profiles>\n</project>\n'
  } >"$junit.pom"
}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
[[ $version =~ ^[0-9]+\.[0-9]+\.[0-9]+(-(dev|alpha|beta|rc)\.?[0-9]*)?$ ]] ||
  fail "version $version isn't valid for all of pip, npm and Maven. Use one such as 1.2.3 or 1.2.3-rc.1"
for language in $languages; do
  case $language in
  python) tool=python3 ;; node) tool=npm ;; java) tool=mvn ;;
  *) fail "SDK_LANGUAGES: there is no package for $language; use python, node or java" ;;
  esac
  command -v $tool >/dev/null || fail "building the $language package requires $tool. Install it, or remove $language from SDK_LANGUAGES"
done
for system in $systems; do names "$system"; done
for system in $systems; do names "$system"; program; done
for language in $languages; do
  rm -rf "${out:?}/$language" && mkdir -p "$out/$language"
  ("build_$language")
done
cd "$out" && find . -type f | sort
