# For Redpanda, with each option and its value in one element.
services:
  redpanda-0:
    image: kbroker:kafka
    ports: ["19092:19092"]
    command:
      - redpanda
      - start
      - --mode dev-container
      - --kafka-addr inside://0.0.0.0:9092,outside://0.0.0.0:19092
      - --advertise-kafka-addr inside://redpanda-0:9092,outside://localhost:19092
      - --rpc-addr redpanda-0:33145
      - --seeds redpanda-0:33145
      - --default-log-level=info
    healthcheck:
      test: rpk cluster health | grep -E 'Healthy:.+true'
