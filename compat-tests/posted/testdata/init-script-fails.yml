# For bitnami/kafka, with the default command and an init script that fails.
services:
  kafka:
    image: kbroker:kafka
    volumes: ["files/fails.sh:/docker-entrypoint-initdb.d/fails.sh"]
