# For wurstmeister/kafka, with its volume's path as the data directory.
services:
  kafka:
    image: kbroker:kafka
    environment: {KAFKA_LOG_DIRS: /kafka}
