# For Redpanda, with SASL, and with users that a later step would create.
services:
  redpanda:
    image: kbroker:kafka
    command: redpanda start --advertise-kafka-addr redpanda:9092 --set redpanda.enable_sasl=true
