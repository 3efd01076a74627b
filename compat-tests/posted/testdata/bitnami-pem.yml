# For bitnami/kafka, with PEM files in its volume, and a listener that asks for no certificate.
services:
  kafka:
    image: kbroker:kafka
    ports: ["9092:9092"]
    volumes:
      - ../../../internal/auth/tlskeys/testdata/key.pem:/bitnami/kafka/config/certs/kafka.keystore.key
      - ../../../internal/auth/tlskeys/testdata/certificate.pem:/bitnami/kafka/config/certs/kafka.keystore.pem
      - ../../../internal/auth/tlskeys/testdata/ca.pem:/bitnami/kafka/config/certs/kafka.truststore.pem
    environment:
      - KAFKA_CFG_NODE_ID=0
      - KAFKA_CFG_PROCESS_ROLES=controller,broker
      - KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@kafka:9095
      - KAFKA_CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER
      - KAFKA_CFG_LISTENERS=FOR_CLIENTS://:9092,CONTROLLER://:9095
      - KAFKA_CFG_ADVERTISED_LISTENERS=FOR_CLIENTS://localhost:9092
      - KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,FOR_CLIENTS:SSL
      - KAFKA_TLS_TYPE=PEM
      - KAFKA_TLS_FOR_CLIENTS_CLIENT_AUTH=none
