# For apache/kafka, formatted by hand with a first user, and without log.dirs.
services:
  kafka:
    image: kbroker:kafka
    environment: {KAFKA_LISTENERS: "SASL_PLAINTEXT://:9092", KAFKA_SASL_ENABLED_MECHANISMS: SCRAM-SHA-256}
    command:
      - bash
      - -ec
      - |
        kafka-storage.sh format -t 4L6g3nShT-eMCtK--X86sw -c /opt/kafka/config/server.properties \
          --add-scram 'SCRAM-SHA-256=[name=app,password=app-secret]'
        kafka-server-start.sh /opt/kafka/config/server.properties
