# Two images: `docker build .` builds the small one, with only the broker. `docker build --target kafka .` builds the
# drop-in replacement for apache/kafka, confluentinc/cp-kafka and bitnami/kafka.
FROM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG VERSION=dev
RUN CGO_ENABLED=0 go build -trimpath -ldflags "-s -w -X github.com/kbroker/kbroker/cmd/kbroker/version.Linked=$VERSION" -o /kbroker ./cmd/kbroker && mkdir /data
RUN mkdir /doc && cp LICENSE /doc && CGO_ENABLED=0 packaging/licenses.sh >/doc/THIRD-PARTY-LICENSES

# Has a shell, curl, Kafka's tools, and the start scripts, users and directories of those images
# (packaging/image/install).
FROM alpine:3.22 AS kafka
COPY packaging/image /usr/libexec/kbroker
RUN apk add --no-cache bash curl setpriv && /usr/libexec/kbroker/install
COPY --from=build /kbroker /usr/bin/kbroker
COPY --from=build /doc /usr/share/doc/kbroker
COPY packaging/alpine-notice.txt /usr/share/doc/kbroker/
WORKDIR /home/appuser
ENV KAFKA_HOME=/opt/kafka KBROKER_LISTEN=0.0.0.0:9092 KBROKER_HTTP=0.0.0.0:9644 KBROKER_REGISTRY_LISTEN=0.0.0.0:8081
VOLUME /var/lib/kafka/data
EXPOSE 9092 8081 9644
ENTRYPOINT ["/entrypoint.sh"]
CMD ["/etc/kafka/docker/run"]

# A static binary on an empty base, run by a non-root user. It listens on all interfaces, because the container's
# network controls access. --advertise auto advertises the address that a client connected to.
FROM scratch
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /kbroker /kbroker
COPY --from=build /doc /usr/share/doc/kbroker
COPY packaging/ca-notice.txt /usr/share/doc/kbroker/
COPY --from=build --chown=65532:65532 /data /data
USER 65532:65532
ENV KBROKER_LISTEN=0.0.0.0:9092 KBROKER_DATA_DIR=/data KBROKER_HTTP=0.0.0.0:9644 KBROKER_REGISTRY_LISTEN=0.0.0.0:8081
VOLUME /data
EXPOSE 9092 8081 9644 9093 7946
STOPSIGNAL SIGTERM
HEALTHCHECK --interval=5s --timeout=3s --start-period=2s --retries=5 CMD ["/kbroker", "healthcheck"]
ENTRYPOINT ["/kbroker"]
