# A cluster of three brokers. Run `docker compose up`, then connect to 127.0.0.1:9092, 127.0.0.1:9192 and 127.0.0.1:9292.
# `docker compose run --rm kcat -L` connects from inside the Docker network.
# `docker compose exec broker-1 /kbroker cluster status` shows the state of the cluster.
# Each broker serves the same schema registry: http://127.0.0.1:8081, :8181 and :8281, or http://broker-1:8081 for containers.
#
# Each broker has two listeners: CLIENTS advertises 127.0.0.1 and the published port to clients on the host, and
# NETWORK is for other containers. The ports are published only for IPv4, and some clients resolve localhost to ::1.
# The inter-broker ports, 9093 (replication, metadata) and 7946 (gossip), aren't published.
x-broker: &broker
  build: .
  restart: unless-stopped
  stop_grace_period: 30s # time for a controlled shutdown
  healthcheck:
    test: ["CMD", "/kbroker", "healthcheck"]
    interval: 2s
    timeout: 3s
    retries: 5
    start_period: 60s # at its first startup, a broker waits for the other two
x-settings: &settings
  KBROKER_JOIN: broker-1:7946,broker-2:7946,broker-3:7946
  KBROKER_BOOTSTRAP_EXPECT: "3"
  # Anyone who knows this key can join the cluster. Set your own in the environment or in .env.
  KBROKER_CLUSTER_KEY: ${KBROKER_CLUSTER_KEY:-only for trying it out}
  KBROKER_DATA_DIR: /data
  KBROKER_HTTP: 0.0.0.0:9644
  KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: CLIENTS:PLAINTEXT,NETWORK:PLAINTEXT

services:
  broker-1:
    <<: *broker
    environment:
      <<: *settings
      KBROKER_NODE_ID: "1"
      KAFKA_LISTENERS: CLIENTS://0.0.0.0:9092,NETWORK://0.0.0.0:29092
      KAFKA_ADVERTISED_LISTENERS: CLIENTS://127.0.0.1:9092,NETWORK://broker-1:29092
    ports: ["127.0.0.1:9092:9092", "127.0.0.1:9644:9644", "127.0.0.1:8081:8081"]
    volumes: ["data-1:/data"]
  broker-2:
    <<: *broker
    environment:
      <<: *settings
      KBROKER_NODE_ID: "2"
      KAFKA_LISTENERS: CLIENTS://0.0.0.0:9192,NETWORK://0.0.0.0:29092
      KAFKA_ADVERTISED_LISTENERS: CLIENTS://127.0.0.1:9192,NETWORK://broker-2:29092
    ports: ["127.0.0.1:9192:9192", "127.0.0.1:9744:9644", "127.0.0.1:8181:8081"]
    volumes: ["data-2:/data"]
  broker-3:
    <<: *broker
    environment:
      <<: *settings
      KBROKER_NODE_ID: "3"
      KAFKA_LISTENERS: CLIENTS://0.0.0.0:9292,NETWORK://0.0.0.0:29092
      KAFKA_ADVERTISED_LISTENERS: CLIENTS://127.0.0.1:9292,NETWORK://broker-3:29092
    ports: ["127.0.0.1:9292:9292", "127.0.0.1:9844:9644", "127.0.0.1:8281:8081"]
    volumes: ["data-3:/data"]

  # A client. Run `docker compose run --rm kcat -L` to list metadata, or use -P to produce and -C to consume.
  kcat:
    image: edenhill/kcat:1.7.1
    profiles: [client]
    entrypoint: ["kcat", "-b", "broker-1:29092,broker-2:29092,broker-3:29092"]
    command: ["-L"]
    depends_on:
      broker-1: {condition: service_healthy}
      broker-2: {condition: service_healthy}
      broker-3: {condition: service_healthy}

volumes:
  data-1: {}
  data-2: {}
  data-3: {}
