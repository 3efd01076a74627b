package testcontainers

import (
	"fmt"
	"strings"
	"testing"
)

func TestRecognize_finds_the_release_behind_any_prefix(t *testing.T) {
	for reference, want := range map[string]string{
		"apache/kafka:3.7.0": "3.7",
		"apache/kafka":       "4.4",
		"docker.io/apache/kafka-native:4.1.1-rc1@sha256:ab": "4.1",
		"localhost:5000/mirror/confluentinc/cp-kafka:7.6.0": "3.6",
		"confluentinc/confluent-local:8.0.0.arm64":          "4.0",
		"confluentinc/cp-kafka:6.2.1":                       "2.8",
		"confluentinc/cp-kafka:5.4.3":                       "near 2.8",
		"confluentinc/cp-kafka:latest":                      "4.4",
		"apache/kafka:9.0.0":                                "near 4.4",
		"docker.redpanda.com/redpandadata/redpanda:v23.1.2": "4.4",
		"confluentinc/cp-kafka-connect:7.6.0":               "not Kafka",
		"provectuslabs/kafka-ui":                            "not Kafka",
		"notapache/kafka":                                   "not Kafka",
		"kafka":                                             "not Kafka",
	} {
		i, isKafka := recognize(reference)
		release, exact := i.kafkaVersion()
		got := release.String()
		if !isKafka {
			got = "not Kafka"
		} else if !exact {
			got = "near " + got
		}
		wantEqual(t, reference, got, want)
	}
}

func TestCheckServable_names_what_needs_an_engine(t *testing.T) {
	variable := func(entry string) string { return fmt.Sprintf(`{"Env": [%q]}`, entry) }
	for body, want := range map[string]string{
		`{"HostConfig": {"Binds": ["/a:/b"]}}`:                           "mounts /a:/b",
		`{"HostConfig": {"Mounts": [{"Type": "bind", "Target": "/b"}]}}`: "mounts /b",
		`{"HostConfig": {"Mounts": [{"Type": "tmpfs"}]}}`:                "<nil>",
		`{"HostConfig": {"NetworkMode": "host"}}`:                        "network mode host",
		`{"Healthcheck": {"Test": ["CMD", "true"]}}`:                     "health check",

		variable("KAFKA_SSL_KEYSTORE_LOCATION=/a"):                        "names a file",
		variable("KAFKA_listener.name.a.ssl.truststore.location =/a"):     "names a file",
		variable("KAFKA_SSL_KEYSTORE_FILENAME=a"):                         "names a file",
		variable("KAFKA_CFG_NUM_PARTITIONS_FILE=/a"):                      "names a file",
		variable("CLUSTER_ID_FILE=/a"):                                    "names a file",
		variable("KAFKA_SASL_OAUTHBEARER_JWKS_ENDPOINT_URL=file:///a"):    "names a file or a server",
		variable("KAFKA_OPTS=-Djava.security.auth.login.config=/a"):       "names a file",
		variable("KAFKA_BROKER_RACK=${file:/a:b}"):                        "config provider",
		variable("KAFKA_RSM_CONFIG_STORAGE_ROOT=/a"):                      "object store",
		variable("KAFKA_CONFIG_PROVIDERS=file"):                           "config provider",
		variable("KAFKA_CONTROLLER_QUORUM_VOTERS=1@a:1,2@b:1"):            "other nodes",
		variable("KAFKA_PROCESS_ROLES=broker"):                            "other nodes",
		variable("RP_BOOTSTRAP_USER=a:b"):                                 "RP_BOOTSTRAP_USER",
		variable("KAFKA_SSL_KEYSTORE_LOCATION="):                          "<nil>",
		variable("KAFKA_SCHEMA_REGISTRY_URL=http://schema-registry:8081"): "<nil>",
	} {
		s := decode[spec]([]byte(body))
		wantContains(t, "the reason for "+body, fmt.Sprint(s.checkServable()), want)
	}
}

const nodeConfig = `# Injected by testcontainers
redpanda:
  kafka_api:
    - address: 0.0.0.0
      name: external
      port: 9092
      authentication_method: none
  advertised_kafka_api:
    - address: localhost
      name: external
      port: 40000
`

func TestPlanLaunch(t *testing.T) {
	const kafka, redpanda = "confluentinc/cp-kafka", "redpandadata/redpanda"
	type files = map[string]string
	script := func(lines ...string) files { return files{scriptPath: strings.Join(lines, "\n")} }
	waitForScript := words{"sh", "-c", loop}
	entrypoint := strings.Join(entrypointLines, "\n  ")
	waitForConfig := words{entrypointFile, "redpanda", "start", "--mode=dev-container"}

	for _, c := range []struct {
		name, image string
		command     words
		files       files
		want        string // a part of the variables or of the reason, or "waiting"
	}{
		{"waits for the script", kafka, waitForScript, nil, "waiting"},
		{"takes the advertised addresses", kafka, waitForScript, script("#!/bin/bash",
			"  echo 'clientPort=2181' > zookeeper.properties", "export KAFKA_ADVERTISED_LISTENERS=A://$(hostname -i):1",
			"/etc/confluent/docker/configure", "/etc/confluent/docker/launch"), "KAFKA_ADVERTISED_LISTENERS=A://host:1"},
		{"rejects SCRAM users", kafka, waitForScript, script(`echo 'kafka-storage format --ignore-formatted -t "a" `+
			`-c /etc/kafka/kafka.properties --add-scram "b"' >> /etc/confluent/docker/configure`,
			"/etc/confluent/docker/run"), "known to write"},
		{"rejects another variable", kafka, waitForScript, script("export KAFKA_ADVERTISED_LISTENERS=A://a:1 B=c",
			"/etc/confluent/docker/run"), "known to write"},
		{"rejects a command after the start", kafka, waitForScript, script("/etc/confluent/docker/run &", "create-topics"),
			"known to write"},
		{"rejects an empty script", kafka, waitForScript, script(), "doesn't start a broker"},
		{"rejects a client", kafka, words{"kafka-topics", "--list"}, nil, "runs the command kafka-topics --list"},
		{"reads Quarkus's options", "quay.io/ogunalp/kafka-native", waitForScript,
			script("/work/kafka -Dkafka.advertised.listeners=PLAINTEXT://a:1"), "LISTENERS=PLAINTEXT://a:1"},

		{"reads rpk's options", redpanda, waitForScript, script(`/usr/bin/rpk redpanda start --smp 1 --check=false \`,
			"--kafka-addr A://0.0.0.0:1 --advertise-kafka-addr A://b:2 --set redpanda.default_topic_partitions=3"),
			"KAFKA_NUM_PARTITIONS=3 KAFKA_LISTENERS=A://0.0.0.0:1 KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=A:PLAINTEXT " +
				"KAFKA_ADVERTISED_LISTENERS=A://b:2"},
		{"rejects seeds", redpanda, words{"redpanda start", "--seeds a:1"}, nil, "--seeds"},
		{"waits for redpanda.yaml", redpanda, waitForConfig, files{entrypointFile: entrypoint}, "waiting"},
		{"waits for redpanda.yaml after the script", redpanda, waitForScript,
			files{scriptPath: "rpk redpanda start", bootstrapConfigFile: "kafka_enable_authorization: false"}, "waiting"},
		{"reads redpanda.yaml", redpanda, waitForConfig, files{entrypointFile: entrypoint, nodeConfigFile: nodeConfig},
			"KAFKA_ADVERTISED_LISTENERS=external://localhost:40000"},
		{"rejects SASL", redpanda, waitForConfig,
			files{entrypointFile: entrypoint, nodeConfigFile: strings.Replace(nodeConfig, "none", "sasl", 1)}, "sasl"},
		{"rejects TLS", redpanda, waitForConfig,
			files{entrypointFile: entrypoint, nodeConfigFile: nodeConfig + "  kafka_api_tls: []"}, "kafka_api_tls"},
		{"rejects authorization before the script", redpanda, waitForScript,
			files{bootstrapConfigFile: "kafka_enable_authorization: true"}, "Redpanda's kafka_enable_authorization"},
		{"rejects another entry point", redpanda, waitForConfig, files{entrypointFile: "true"}, "isn't that of"},
	} {
		t.Run(c.name, func(t *testing.T) {
			i, _ := recognize(c.image)
			copied := map[string][]byte{}
			for name, content := range c.files {
				copied[name] = []byte(content)
			}
			l, err := planLaunch(&spec{Hostname: "host", Cmd: c.command}, i, copied)
			got := strings.Join(l.variables, " ")
			if err != nil {
				got = err.Error()
			} else if l.waiting {
				got = "waiting"
			}
			wantContains(t, "the launch", got, c.want)
		})
	}
}

func FuzzPlanLaunch(f *testing.F) {
	f.Add("rpk redpanda start --set a=b", nodeConfig)
	f.Add("export KAFKA_ADVERTISED_LISTENERS=A://a:1\n/etc/kafka/docker/run", "")
	f.Fuzz(func(t *testing.T, script, yaml string) {
		i, _ := recognize("redpandadata/redpanda")
		l, _ := planLaunch(&spec{Cmd: words{"sh", "-c", script}}, i,
			map[string][]byte{nodeConfigFile: []byte(yaml), bootstrapConfigFile: nil})
		for _, variable := range l.variables {
			if !strings.HasPrefix(variable, "KAFKA_") {
				t.Errorf("the script sets %s, want only Kafka's variables", variable)
			}
		}
	})
}
