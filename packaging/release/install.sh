#!/usr/bin/env bash
# Installs each artifact in dist/ and sdk/dist/ that is for this Linux machine into a temporary directory, and stores
# and reads a record with it. The .deb and the .rpm are only unpacked: packaging/deb_test.sh tests the service.
set -euo pipefail
# shellcheck source=packaging/release/common.sh
. "$(dirname "$0")/common.sh"
need bsdtar python3 npm mvn java
root=$PWD machine=$(uname -m)
case $machine in
x86_64) arch=amd64 npm_arch=x64 ;;
aarch64) arch=arm64 npm_arch=arm64 ;;
*) fail "a release has nothing for $machine" ;;
esac
# Otherwise the packages would use another broker than their own.
unset KBROKER_BIN KBROKER_URL

check_binary() {
  check_version "$1"
  "$root/packaging/smoke.sh" "$1"
}

# check_record COMMAND...: the command must print the record that it has stored
check_record() {
  local got
  got=$("$@")
  [ "$got" = hello ] || fail "$1 has read '$got', not hello"
}

install_archive() {
  tar -xzf "$root/dist/kbroker_Linux_$machine.tar.gz"
  check_binary ./kbroker
}

install_deb() {
  bsdtar -xOf "$root/dist/kbroker_$arch.deb" 'data.tar*' | bsdtar -xf -
  check_binary usr/bin/kbroker
}

install_rpm() {
  bsdtar -xf "$root/dist/kbroker_$machine.rpm"
  check_binary usr/bin/kbroker
}

install_wheel() {
  python3 -m venv venv
  venv/bin/pip install --quiet --disable-pip-version-check --no-index --find-links "$root/sdk/dist/python" "kbroker==$version"
  check_version venv/bin/kbroker
  check_record venv/bin/python -c 'import kbroker
with kbroker.start("greetings") as kafka:
    kafka.produce("greetings", "hello")
    print(kafka.records("greetings", 1)[0].text)'
}

install_npm() {
  echo '{}' >package.json
  # Offline, because the registry doesn't have the packages for the other platforms yet.
  npm install --offline --no-audit --no-fund --loglevel=error "$root/sdk/dist/node/kbroker-"{,"linux-$npm_arch-"}"$version.tgz"
  check_version node_modules/.bin/kbroker
  check_record node --input-type=module -e 'import { startKbroker } from "kbroker";
    const kafka = await startKbroker({ topics: ["greetings"] });
    await kafka.produce("greetings", "hello");
    console.log((await kafka.records("greetings", 1))[0].text);'
}

# Maven itself has to choose the binary's jar. A local repository of its own keeps this version out of the user's.
install_maven() {
  cp -R "$root/sdk/dist/java" repository
  cat >pom.xml <<XML
<project>
  <modelVersion>4.0.0</modelVersion><groupId>test</groupId><artifactId>greetings</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>io.github.kbroker</groupId><artifactId>kbroker-junit</artifactId><version>$version</version></dependency>
  </dependencies>
</project>
XML
  cat >Greetings.java <<'JAVA'
class Greetings {
  public static void main(String[] arguments) {
    try (var kafka = io.github.kbroker.Kbroker.start("greetings")) {
      kafka.produce("greetings", "hello");
      System.out.println(kafka.records("greetings", 1).get(0).text());
    }
  }
}
JAVA
  mvn --batch-mode --quiet "-Dmaven.repo.local=$PWD/repository" dependency:copy-dependencies -DoutputDirectory=libraries
  XDG_CACHE_HOME=$PWD/cache check_record java -cp 'libraries/*' Greetings.java
  check_version cache/kbroker/*/kbroker # the one from the jar, and not one from the PATH
}

# Running the chart takes a Kubernetes cluster. compat-tests/helm starts brokers as its pods would.
install_chart() {
  tar -xzf "$root/dist/kbroker_chart.tar.gz"
  "$root/packaging/helm/helm.sh" template kbroker ./kbroker >manifests.yaml
  grep -qF "image: \"$image:$tag\"" manifests.yaml || fail "the chart doesn't refer to $image:$tag"
}

(cd dist && sha256sum --check --quiet SHA256SUMS)
for artifact in archive deb rpm wheel npm maven chart; do
  echo "== $artifact"
  mkdir "$work/$artifact"
  cd "$work/$artifact"
  "install_$artifact"
done
echo "all artifacts of $tag for this machine work"
