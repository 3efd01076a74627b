# For confluentinc/cp-kafka. One store has two keys and the authority; clients log in and show no certificate.
services:
  kafka:
    image: kbroker:kafka
    ports: ["9093:9093"]
    volumes:
      - ../../../internal/auth/tlskeys/testdata/mixed.p12:/etc/kafka/secrets/kafka.jks
      - ./files/store-password:/etc/kafka/secrets/credentials
      - ./files/jaas.conf:/etc/kafka/secrets/jaas.conf
    environment:
      KAFKA_ADVERTISED_LISTENERS: SASL_SSL://localhost:9093
      KAFKA_SASL_ENABLED_MECHANISMS: PLAIN
      KAFKA_SSL_KEYSTORE_FILENAME: kafka.jks
      KAFKA_SSL_KEYSTORE_CREDENTIALS: credentials
      KAFKA_SSL_KEY_CREDENTIALS: credentials
      KAFKA_SSL_TRUSTSTORE_FILENAME: kafka.jks
      KAFKA_SSL_TRUSTSTORE_CREDENTIALS: credentials
      KAFKA_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM: " "
      KAFKA_SSL_CLIENT_AUTH: required
      KAFKA_OPTS: -Djava.security.auth.login.config=/etc/kafka/secrets/jaas.conf
