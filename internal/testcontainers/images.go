package testcontainers

import (
	"fmt"
	"net/http"
	"runtime"
	"slices"
	"strings"

	"github.com/kbroker/kbroker/internal/config"
)

// imageKind is what distinguishes the images that kbroker stands in for.
type imageKind struct {
	// release converts the major and minor number of a tag to those of Kafka. It is nil if tags say nothing about Kafka.
	release func(major, minor int) (int, int)
	// variables are the image's defaults.
	variables []string
	// scripts are the image's start scripts by path, besides Apache's and Confluent's, which all images have.
	scripts map[string]string
	// tools is the directory of the image's tools, if that isn't /usr/bin.
	tools    string
	redpanda bool
}

// kinds lists the images by name, without a registry.
func kinds() map[string]imageKind {
	apache := imageKind{release: func(major, minor int) (int, int) { return major, minor }, tools: "/opt/kafka/bin"}
	bitnami := imageKind{release: apache.release, scripts: map[string]string{}, tools: "/opt/bitnami/kafka/bin"}
	for _, directory := range []string{"/opt/bitnami/scripts/kafka/", "/"} {
		bitnami.scripts[directory+"entrypoint.sh"] = `exec "$@"`
		bitnami.scripts[directory+"run.sh"] = "exec kafka-server-start"
	}
	// Redpanda's entry point splits its arguments again.
	redpanda := imageKind{redpanda: true, scripts: map[string]string{"/entrypoint.sh": "exec rpk $@"},
		tools: "/opt/redpanda/bin"}
	return map[string]imageKind{
		"apache/kafka":          apache,
		"apache/kafka-native":   apache,
		"bitnami/kafka":         bitnami,
		"bitnamilegacy/kafka":   bitnami,
		"confluentinc/cp-kafka": {release: kafkaInConfluent},
		"confluentinc/confluent-local": {release: kafkaInConfluent, variables: []string{
			"KAFKA_LISTENERS=PLAINTEXT://localhost:29092,PLAINTEXT_HOST://0.0.0.0:9092",
			"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,PLAINTEXT_HOST:PLAINTEXT",
			"KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER"}},
		"ogunalp/kafka-native":  {}, // of Quarkus's dev service
		"redpandadata/redpanda": redpanda,
		"vectorized/redpanda":   redpanda,
	}
}

// kafkaInConfluent returns the Kafka release in a release of Confluent Platform.
func kafkaInConfluent(major, minor int) (int, int) {
	switch major {
	case 5:
		return 2, minor
	case 6:
		return 2, minor + 6
	}
	return major - 4, minor
}

// ports returns the ports that the image exposes.
func (k imageKind) ports() []string {
	if k.redpanda {
		return []string{registryPort, httpProxyPort, defaultPort, adminPort}
	}
	return []string{defaultPort}
}

// image is an image that kbroker stands in for.
type image struct {
	imageKind
	tag string
}

// splitImage splits a reference such as localhost:5000/apache/kafka:4.1.1@sha256:... and drops the digest.
func splitImage(reference string) (name, tag string) {
	name, _, _ = strings.Cut(reference, "@")
	if i := strings.LastIndexByte(name, ':'); i > strings.LastIndexByte(name, '/') {
		return name[:i], name[i+1:]
	}
	return name, ""
}

// recognize finds an image behind any registry prefix.
func recognize(reference string) (_ image, isKafka bool) {
	name, tag := splitImage(reference)
	parts := strings.Split(name, "/")
	kind, isKafka := kinds()[strings.Join(parts[max(len(parts)-2, 0):], "/")]
	return image{kind, tag}, isKafka
}

// kafkaVersion returns the release that the image's tag selects. If kbroker doesn't have that release, it returns the
// nearest one, and exact is false.
func (i image) kafkaVersion() (_ config.KafkaVersion, exact bool) {
	var major, minor int
	if _, err := fmt.Sscanf(i.tag, "%2d.%2d", &major, &minor); err != nil || i.release == nil {
		return config.LatestKafka, true
	}
	major, minor = i.release(major, minor)
	releases := config.KafkaVersions()
	next, exact := slices.BinarySearch(releases, config.KafkaVersion(100*major+minor))
	return releases[min(next, len(releases)-1)], exact
}

// needsNoPull reports whether an image counts as present. Without an engine all do, so that the client proceeds to
// create the container: it reports an error there at once, but retries or ignores one of a pull.
func (s *Server) needsNoPull(reference string) bool {
	_, isKafka := recognize(reference)
	return isKafka || s.engine == nil
}

func (s *Server) inspectImage(w http.ResponseWriter, r *http.Request) error {
	reference, isInspection := strings.CutSuffix(r.PathValue("name"), "/json")
	if !isInspection || !s.needsNoPull(reference) {
		return s.forward(w, r)
	}
	return respond(w, object{"Id": "sha256:" + strings.Repeat("0", 64), "RepoTags": []string{reference},
		"Created": "2000-01-01T00:00:00Z", "Os": "linux", "Architecture": runtime.GOARCH,
		"Config": object{"ExposedPorts": object{defaultPort + "/tcp": object{}}}})
}

func (s *Server) pullImage(w http.ResponseWriter, r *http.Request) error {
	reference := r.URL.Query().Get("fromImage")
	if reference == "" || !s.needsNoPull(reference) {
		return s.forward(w, r)
	}
	return respond(w, object{"status": "Status: Image is up to date for " + reference})
}
