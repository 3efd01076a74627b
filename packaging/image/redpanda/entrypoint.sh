#!/usr/libexec/kbroker/bash
# The image's entry point, at the path of redpandadata/redpanda's. It passes rpk's subcommands to rpk, and runs all
# other commands.
case ${1%%[[:space:]]*} in
  redpanda | start | topic | group | cluster) exec rpk "$@" ;;
esac
exec "$@"
