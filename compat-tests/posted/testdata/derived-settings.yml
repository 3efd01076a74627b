# A start script sets what the container's own variables don't. Commands that are run later must see it.
services:
  kafka:
    image: kbroker:kafka
    command:
      - bash
      - -c
      - |
        export KBROKER_HTTP=0.0.0.0:19644
        printf 'num.partitions=7\r\n' >/tmp/server.properties
        cd /tmp && kafka-server-start.sh server.properties --override log.dirs=/tmp/overridden --override log.retention.hours=5
    healthcheck:
      test: >-
        kbroker healthcheck && rpk cluster health && ! KBROKER_HTTP=127.0.0.1:1 kbroker healthcheck &&
        kbroker config | grep -E '^num.partitions +7 ' && kbroker config | grep -E '^log.retention.hours +5 ' &&
        kbroker config | grep -E '^data-dir +/tmp/overridden ' &&
        echo bootstrap.servers=localhost:9092 >/tmp/saved.properties && export KBROKER_CLIENT_CONFIG=/tmp/saved.properties &&
        kbroker topic && kbroker config describe broker && kbroker config show broker && kbroker healthcheck
