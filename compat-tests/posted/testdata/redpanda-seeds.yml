# The second node of a Redpanda cluster, which must not start as a separate broker.
services:
  redpanda-1:
    image: kbroker:kafka
    command: redpanda start --advertise-kafka-addr redpanda-1:9092 --advertise-rpc-addr redpanda-1:33145 --seeds redpanda-0:33145
