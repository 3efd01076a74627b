#!/usr/libexec/kbroker/bash
# The command of wurstmeister/kafka.
exec kafka-server-start
