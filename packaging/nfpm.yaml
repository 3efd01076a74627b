# The nfpm configuration for the .deb and .rpm packages. dist.sh sets the variables.
name: kbroker
arch: ${ARCH}
version: ${PACKAGE_VERSION}
version_schema: none
section: net
maintainer: The kbroker project <https://github.com/kbroker/kbroker>
homepage: https://github.com/kbroker/kbroker
license: Apache-2.0
description: |-
  A small, fast Kafka-compatible broker
  Kafka's clients and tools work with it unchanged. It needs no JVM and no other
  service, and runs as a single broker or as a cluster of three or more.
contents:
  - {src: "${FILES}/kbroker", dst: /usr/bin/kbroker, expand: true, file_info: {mode: 0755}}
  - {src: packaging/kbroker.service, dst: /usr/lib/systemd/system/kbroker.service, file_info: {mode: 0644}}
  - {dst: /etc/kbroker, type: dir, file_info: {mode: 0750, group: kbroker}}
  - {src: packaging/server.properties, dst: /etc/kbroker/server.properties, type: config|noreplace, file_info: {mode: 0640, group: kbroker}}
  - {dst: /var/lib/kbroker, type: dir, file_info: {mode: 0750, owner: kbroker, group: kbroker}}
  - {dst: /usr/lib/kbroker, type: dir}
  - {src: "${FILES}/links", dst: /usr/lib/kbroker/bin, type: tree, expand: true}
  - {src: "${FILES}/man/*.gz", dst: /usr/share/man/man1/, expand: true, file_info: {mode: 0644}}
  - {src: "${FILES}/completions/kbroker.bash", dst: /usr/share/bash-completion/completions/kbroker, expand: true, file_info: {mode: 0644}}
  - {src: "${FILES}/completions/kbroker.fish", dst: /usr/share/fish/vendor_completions.d/kbroker.fish, expand: true, file_info: {mode: 0644}}
  - {src: "${FILES}/completions/_kbroker", dst: /usr/share/zsh/vendor-completions/_kbroker, expand: true, packager: deb, file_info: {mode: 0644}}
  - {src: "${FILES}/completions/_kbroker", dst: /usr/share/zsh/site-functions/_kbroker, expand: true, packager: rpm, file_info: {mode: 0644}}
  - {src: packaging/monitoring/alerts.yml, dst: /usr/share/kbroker/monitoring/alerts.yml, file_info: {mode: 0644}}
  - {src: packaging/monitoring/prometheus.yml, dst: /usr/share/kbroker/monitoring/prometheus.yml, file_info: {mode: 0644}}
  - {src: packaging/monitoring/alertmanager.yml, dst: /usr/share/kbroker/monitoring/alertmanager.yml, file_info: {mode: 0644}}
  - {src: packaging/monitoring/dashboard.json, dst: /usr/share/kbroker/monitoring/dashboard.json, file_info: {mode: 0644}}
  - {src: LICENSE, dst: /usr/share/doc/kbroker/copyright, packager: deb, file_info: {mode: 0644}}
  - {src: LICENSE, dst: /usr/share/licenses/kbroker/LICENSE, type: license, packager: rpm, file_info: {mode: 0644}}
  - {src: "${FILES}/THIRD-PARTY-LICENSES", dst: /usr/share/doc/kbroker/THIRD-PARTY-LICENSES, expand: true, packager: deb, file_info: {mode: 0644}}
  - {src: "${FILES}/THIRD-PARTY-LICENSES", dst: /usr/share/licenses/kbroker/THIRD-PARTY-LICENSES, type: license, expand: true, packager: rpm, file_info: {mode: 0644}}
scripts:
  preinstall: packaging/scripts/preinstall.sh
  postinstall: packaging/scripts/postinstall.sh
  preremove: packaging/scripts/preremove.sh
  postremove: packaging/scripts/postremove.sh
deb:
  predepends: [passwd]
rpm:
  summary: A small, fast Kafka-compatible broker
  buildhost: localhost
overrides:
  rpm:
    depends: [/usr/sbin/useradd]
