# For Redpanda, with cluster properties in a file, health checks by curl, and a setup container.
services:
  redpanda:
    image: kbroker:kafka
    command: redpanda start --kafka-addr 0.0.0.0:29092 --advertise-kafka-addr redpanda:29092 --set redpanda.kafka_batch_max_bytes=2000000
    volumes: ["files/bootstrap.yaml:/etc/redpanda/.bootstrap.yaml"]
    healthcheck:
      test: >-
        curl -f http://localhost:9644/v1/status/ready | grep '{"status":"ready"}' &&
        curl -sf localhost:9644/v1/cluster/health_overview | grep '"is_healthy":true' &&
        curl -sf http://localhost:9644/public_metrics && curl -f http://localhost:8081/subjects &&
        rpk cluster health --exit-when-healthy
  setup:
    image: kbroker:kafka
    restart: "no"
    entrypoint: [bash, -ec]
    command:
      - |
        rpk cluster health -X admin.hosts=redpanda:9644 --exit-when-healthy | grep -E 'Healthy:.+true'
        curl -f http://redpanda:9644/v1/status/ready
        rpk cluster config set auto_create_topics_enabled false -X admin.hosts=redpanda:9644
        rpk cluster config get kafka_batch_max_bytes --api-urls redpanda:9644 | grep -x 2000000
        rpk topic create orders -X brokers=redpanda:29092
        rpk topic describe orders -X brokers=redpanda:29092 | grep -E 'PARTITIONS +4'
        rpk topic describe orders -X brokers=redpanda:29092 | grep -E '^retention.ms +3600000'
