# For wurstmeister/kafka, with clients on other hosts.
services:
  kafka:
    image: kbroker:kafka
    environment: {KAFKA_ADVERTISED_PORT: 9092}
    command: [bash, -c, "export KAFKA_ADVERTISED_HOST_NAME=$$(awk '/kafka/ {print $$1}' /etc/hosts); exec /run.sh"]
    healthcheck: {test: "kafka-broker-api-versions --bootstrap-server localhost:9092 | grep '^10.77.[0-9.]*:9092 '"}
