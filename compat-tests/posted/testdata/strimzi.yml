# For strimzi/kafka, whose working directory is Kafka's.
services:
  kafka:
    image: kbroker:kafka
    ports: ["9092:9092"]
    volumes: ["files/strimzi.properties:/opt/kafka/custom/server.properties"]
    environment: {LOG_DIR: /tmp/logs}
    command:
      - sh
      - -ec
      - |
        ./bin/kafka-storage.sh format -t $$(./bin/kafka-storage.sh random-uuid) -c ./config/kraft/server.properties
        bin/kafka-server-start.sh custom/server.properties \
          --override listeners=PLAINTEXT://0.0.0.0:29092,PLAINTEXT_HOST://0.0.0.0:9092,CONTROLLER://:9093
  plain:
    image: kbroker:kafka
    command: [sh, -c, "bin/kafka-server-start.sh config/server.properties"]
    healthcheck: {test: "bin/kafka-topics.sh --bootstrap-server localhost:9092 --list"}
