#!/usr/libexec/kbroker/bash
# The start script of bitnami/kafka.
exec kafka-server-start
