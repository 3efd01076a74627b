# For debezium/kafka with KRaft, and a setup container.
services:
  kafka:
    image: kbroker:kafka
    entrypoint: /docker-entrypoint.sh
    command: start
    volumes: ["data:/kafka/data", "data:/kafka/config"]
    environment:
      CLUSTER_ID: 5Yr1SIgYQz-b-dgRabWx4g
      NODE_ID: 7
      NODE_ROLE: combined
      KAFKA_CONTROLLER_QUORUM_VOTERS: 7@kafka:9093
      KAFKA_LISTENERS: PLAINTEXT://kafka:9092,CONTROLLER://kafka:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
      CREATE_TOPICS: orders:3:1, users:1:1:compact
    healthcheck:
      test: "/kafka/bin/kafka-topics.sh --bootstrap-server kafka:9092 --describe --topic orders | grep 'Partition: 2.Leader: 7'"
  setup:
    image: kbroker:kafka
    restart: "no"
    environment: {KAFKA_BROKER: "kafka:9092"}
    command:
      - bash
      - -ec
      - |
        /docker-entrypoint.sh create-topic -p 2 -c compact audit
        /docker-entrypoint.sh list-topics | grep audit
        kbroker produce audit hello --key greeting -b kafka:9092
        /docker-entrypoint.sh watch-topic -a -k audit --max-messages 1 | grep greeting.hello
