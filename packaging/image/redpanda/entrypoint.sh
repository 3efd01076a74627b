#!/usr/libexec/kbroker/bash
# The image's entry point, at the path of redpandadata/redpanda's. It handles the subcommands of rpk and of Debezium's
# entry point, and runs all other commands. Both have the subcommand start.
case ${1%%[[:space:]]*} in
  redpanda | start | topic | group | cluster) exec rpk "$@" ;;
  list-topics | create-topic | watch-topic) exec /usr/libexec/kbroker/debezium/topics "$@" ;;
esac
exec "$@"
