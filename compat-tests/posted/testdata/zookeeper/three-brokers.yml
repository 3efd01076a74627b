# Three brokers that know only their ZooKeeper. The tests run a real ZooKeeper in that service's network.
x-settings: &settings
  KAFKA_ZOOKEEPER_CONNECT: retired:2181,zookeeper:2181/shop/kafka
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT
  KAFKA_INTER_BROKER_LISTENER_NAME: INSIDE
  KAFKA_CREATE_TOPICS: orders:3:3,audit:3:2
services:
  zookeeper:
    ports: ["2181:2181"]
  kafka-1:
    ports: ["9092:9092"]
    environment:
      <<: *settings
      KAFKA_BROKER_ID: 1
      KAFKA_ADVERTISED_LISTENERS: INSIDE://kafka-1:19092,OUTSIDE://localhost:9092
  kafka-2:
    ports: ["9093:9093"]
    environment:
      <<: *settings
      KAFKA_BROKER_ID: 2
      KAFKA_ADVERTISED_LISTENERS: INSIDE://kafka-2:19093,OUTSIDE://localhost:9093
  kafka-3:
    ports: ["9094:9094"]
    environment:
      <<: *settings
      KAFKA_BROKER_ID: 3
      KAFKA_ADVERTISED_LISTENERS: INSIDE://kafka-3:19094,OUTSIDE://localhost:9094
