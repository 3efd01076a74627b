# The only voter is also a broker, so it runs standalone, and the second broker can't join it.
x-settings: &settings
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka-1:9093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
services:
  kafka-1:
    image: kbroker:kafka
    environment: {<<: *settings, KAFKA_NODE_ID: 1, KAFKA_LISTENERS: "PLAINTEXT://:9092,CONTROLLER://:9093"}
  kafka-2:
    image: kbroker:kafka
    environment: {<<: *settings, KAFKA_NODE_ID: 2, KAFKA_PROCESS_ROLES: broker}
