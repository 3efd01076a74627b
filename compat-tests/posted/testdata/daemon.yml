# Kafka's start script returns with -daemon. The container then follows the log file.
services:
  kafka:
    image: kbroker:kafka
    command:
      - bash
      - -ec
      - |
        kafka-server-start.sh -daemon /opt/kafka/config/server.properties
        kafka-topics --bootstrap-server localhost:9092 --create --topic orders
        tail -n +1 -f /opt/kafka/logs/server.log
    healthcheck: {test: "kafka-topics --bootstrap-server localhost:9092 --list | grep -x orders"}
