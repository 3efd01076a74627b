# For wurstmeister/kafka, with settings that commands compute.
services:
  kafka:
    image: kbroker:kafka
    command: start-kafka.sh
    ports: ["9094:9095"]
    volumes: ["data:/kafka"]
    environment:
      HOSTNAME: kafka
      HOSTNAME_COMMAND: echo localhost
      PORT_COMMAND: echo $$((9090 + 4))
      BROKER_ID_COMMAND: echo kafka-5 | awk -F- '{print $$2}'
      RACK_COMMAND: docker info
      CUSTOM_INIT_SCRIPT: echo num.partitions=4 >>$$KAFKA_HOME/config/extra; export KAFKA_NUM_PARTITIONS=4
      KAFKA_LISTENERS: INSIDE://:9092,OUTSIDE://:9095
      KAFKA_ADVERTISED_LISTENERS: INSIDE://:9092,OUTSIDE://_{HOSTNAME_COMMAND}:_{PORT_COMMAND}
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT
      KAFKA_CREATE_TOPICS: orders
    healthcheck:
      test: >-
        /opt/kafka_2.13-2.8.1/bin/kafka-topics.sh --bootstrap-server localhost:9092 --describe --topic orders |
        grep 'Partition: 3.Leader: 5'
