# For bitnami/kafka, with the default command. One script is mounted. The other is written with Windows' line ends.
services:
  kafka:
    image: kbroker:kafka
    volumes: ["files/init.sh:/docker-entrypoint-initdb.d/1.sh"]
    entrypoint: [bash, -c, 'printf "if true; then\r\n: >/tmp/second\r\nfi\r\n" >/docker-entrypoint-initdb.d/2.sh; exec /etc/kafka/docker/run']
    healthcheck: {test: "[ -f /tmp/second ]"}
