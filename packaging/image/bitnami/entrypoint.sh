#!/usr/libexec/kbroker/bash
# The entry point of bitnami/kafka: runs its arguments.
exec "$@"
