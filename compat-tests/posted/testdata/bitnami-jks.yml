# For bitnami/kafka, with stores where it looks for them.
services:
  kafka:
    image: kbroker:kafka
    ports: ["9092:9092"]
    volumes:
      - ../../../internal/auth/tlskeys/testdata/keytool.p12:/opt/bitnami/kafka/config/certs/kafka.keystore.jks
      - ../../../internal/auth/tlskeys/testdata/trust.jks:/opt/bitnami/kafka/config/certs/kafka.truststore.jks
    environment:
      - KAFKA_CFG_NODE_ID=0
      - KAFKA_CFG_PROCESS_ROLES=controller,broker
      - KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@kafka:9095
      - KAFKA_CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER
      - KAFKA_CFG_LISTENERS=SASL_SSL://:9092,CONTROLLER://:9095
      - KAFKA_CFG_ADVERTISED_LISTENERS=SASL_SSL://localhost:9092
      - KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:SASL_PLAINTEXT,SASL_SSL:SASL_SSL
      - KAFKA_CONTROLLER_PASSWORD=controller-secret
      - KAFKA_CLIENT_PASSWORDS=user-secret
      - KAFKA_TLS_TYPE=JKS
      - KAFKA_CERTIFICATE_PASSWORD=store-secret
