# The broker reaches the controller through a port that is published on the host. Nothing else listens there.
x-settings: &settings
  CLUSTER_ID: 4L6g3nShT-eMCtK--X86sw
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@host.docker.internal:19093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
services:
  host.docker.internal: # stands in for the host: only the controller port is at its usual number
    image: kbroker:kafka
    environment:
      <<: *settings
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: controller
      KAFKA_LISTENERS: CONTROLLER://:19093
      KBROKER_GOSSIP: ":17946"
  kafka:
    image: kbroker:kafka
    environment: {<<: *settings, KAFKA_NODE_ID: 2, KAFKA_PROCESS_ROLES: broker}
