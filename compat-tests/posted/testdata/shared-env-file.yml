# The broker gets the variables of an application.
services:
  kafka:
    image: kbroker:kafka
    environment: {KAFKA_COMPRESSION_TYPE: none}
