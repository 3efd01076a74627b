# For debezium/kafka, with a dedicated controller.
x-settings: &settings
  CLUSTER_ID: 5Yr1SIgYQz-b-dgRabWx4g
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@controller:9093
services:
  controller:
    image: kbroker:kafka
    environment: {<<: *settings, NODE_ID: 1, NODE_ROLE: controller}
  broker:
    image: kbroker:kafka
    environment: {<<: *settings, BROKER_ID: 2, NODE_ROLE: broker}
    healthcheck: {test: "bin/kafka-broker-api-versions.sh --bootstrap-server localhost:9092 | grep -c 'id: [12]' | grep -x 1"}
