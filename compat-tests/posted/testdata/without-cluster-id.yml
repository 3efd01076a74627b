# For apache/kafka, which has a CLUSTER_ID of its own: a controller and two brokers.
x-settings: &settings
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@controller:29093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,HOST:PLAINTEXT
  KAFKA_PROCESS_ROLES: broker
  KAFKA_LISTENERS: PLAINTEXT://:19092,HOST://:9092
services:
  controller:
    image: kbroker:kafka
    environment:
      <<: *settings
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: controller
      KAFKA_LISTENERS: CONTROLLER://:29093
    healthcheck: {test: "kbroker healthcheck && : >/dev/tcp/controller/29093"}
  broker-1:
    image: kbroker:kafka
    ports: ["29092:9092"]
    environment:
      <<: *settings
      KAFKA_NODE_ID: 2
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://broker-1:19092,HOST://localhost:29092
    healthcheck: {test: "kbroker healthcheck && kbroker cluster status | grep -i controller && kbroker status | grep -i cluster"}
  broker-2:
    image: kbroker:kafka
    ports: ["39092:9092"]
    environment:
      <<: *settings
      KAFKA_NODE_ID: 3
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://broker-2:19092,HOST://localhost:39092
