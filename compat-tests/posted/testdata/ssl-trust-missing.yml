# For confluentinc/cp-kafka. Clients have to show certificates, but the trust store was never made.
services:
  kafka:
    image: kbroker:kafka
    volumes:
      - ../../../internal/auth/tlskeys/testdata/keytool.p12:/etc/kafka/secrets/kafka.jks
      - ./files/store-password:/etc/kafka/secrets/credentials
    environment:
      KAFKA_ADVERTISED_LISTENERS: SSL://kafka:9093
      KAFKA_SSL_KEYSTORE_FILENAME: kafka.jks
      KAFKA_SSL_KEYSTORE_CREDENTIALS: credentials
      KAFKA_SSL_TRUSTSTORE_FILENAME: trust.jks
      KAFKA_LISTENER_NAME_SSL_SSL_CLIENT_AUTH: required
