# For Redpanda, with the settings of Testcontainers' options for SASL, authorization and superusers.
services:
  redpanda:
    image: kbroker:kafka
    command: >
      redpanda start --advertise-kafka-addr redpanda:9092 --set redpanda.kafka_api[0].authentication_method=sasl
      --set kafka_enable_authorization=true --set superusers=[admin,ops]
    environment:
      RP_BOOTSTRAP_USER: admin:admin-secret:SCRAM-SHA-512
