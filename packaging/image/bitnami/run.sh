#!/usr/libexec/kbroker/bash
# The start script of bitnami/kafka: runs the init scripts, then the broker.
set -e
for script in /docker-entrypoint-initdb.d/*.sh; do [ ! -f "$script" ] || bash "$script"; done
exec kafka-server-start
