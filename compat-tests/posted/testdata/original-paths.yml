# Health checks with the paths of the original images, and one of the controller port.
services:
  kafka:
    image: kbroker:kafka
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
    healthcheck:
      test: >-
        for tool in /bin/kafka-topics /usr/bin/kafka-topics ./opt/kafka/bin/kafka-topics.sh opt/bitnami/kafka/bin/kafka-topics.sh;
        do $$tool --bootstrap-server localhost:9092 --list || exit; done;
        /bin/cub kafka-ready -b localhost:9092 1 30 && /usr/bin/bash -c ': >/dev/tcp/localhost/9093'
