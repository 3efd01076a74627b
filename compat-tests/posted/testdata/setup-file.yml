# A setup file replaces the container that creates topics. The controller probe needs no settings, as in apache/kafka.
services:
  kafka:
    image: kbroker:kafka
    volumes: ["files/setup.yaml:/setup/kafka.yaml"]
    environment: {KBROKER_SETUP: /setup/kafka.yaml}
    healthcheck:
      test: "kafka-metadata-quorum.sh --bootstrap-controller localhost:9093 describe --status && kbroker consume rates | grep EUR"
