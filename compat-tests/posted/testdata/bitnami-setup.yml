# For bitnami/kafka, whose scripts are called by hand, with a store at a place of its own.
services:
  kafka:
    image: kbroker:kafka
    command: [bash, -c, "/opt/bitnami/scripts/kafka/setup.sh && /run.sh"]
    volumes: ["../../../internal/auth/tlskeys/testdata/keytool.p12:/certs/kafka.jks"]
    environment:
      - KAFKA_CFG_LISTENERS=SSL://:9092
      - KAFKA_CFG_SSL_KEYSTORE_LOCATION=/certs/kafka.jks
      - KAFKA_CERTIFICATE_PASSWORD=store-secret
