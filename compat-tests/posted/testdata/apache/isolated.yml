# Like the example of Apache Kafka with three dedicated controllers and three brokers.
x-controller: &controller
  CLUSTER_ID: 4L6g3nShT-eMCtK--X86sw
  KAFKA_PROCESS_ROLES: controller
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@controller-1:9093,2@controller-2:9093,3@controller-3:9093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_LISTENERS: CONTROLLER://:9093
x-broker: &broker
  <<: *controller
  KAFKA_PROCESS_ROLES: broker
  KAFKA_LISTENERS: PLAINTEXT://:19092,PLAINTEXT_HOST://:9092
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT
services:
  controller-1:
    image: kbroker:kafka
    environment: {<<: *controller, KAFKA_NODE_ID: 1}
  controller-2:
    image: kbroker:kafka
    environment: {<<: *controller, KAFKA_NODE_ID: 2}
  controller-3:
    image: kbroker:kafka
    environment: {<<: *controller, KAFKA_NODE_ID: 3}
  kafka-1:
    image: kbroker:kafka
    environment: {<<: *broker, KAFKA_NODE_ID: 4}
  kafka-2:
    image: kbroker:kafka
    environment: {<<: *broker, KAFKA_NODE_ID: 5}
  kafka-3:
    image: kbroker:kafka
    environment: {<<: *broker, KAFKA_NODE_ID: 6}
