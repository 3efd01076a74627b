#!/usr/libexec/kbroker/bash
# The image's entry point, where redpandadata/redpanda has its own: commands of rpk go to rpk, all others are run.
case ${1%%[[:space:]]*} in
  redpanda | start | topic | group | cluster) exec rpk "$@" ;;
esac
exec "$@"
