# For Redpanda, with ACLs, which Kafka's settings enable here.
services:
  redpanda:
    image: kbroker:kafka
    command: redpanda start --advertise-kafka-addr redpanda:9092 --set enable_sasl=true --set kafka_enable_authorization=true
    environment:
      RP_BOOTSTRAP_USER: admin:admin-secret
      KAFKA_AUTHORIZER_CLASS_NAME: org.apache.kafka.metadata.authorizer.StandardAuthorizer
      KAFKA_SUPER_USERS: User:admin
