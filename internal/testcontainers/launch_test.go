package testcontainers

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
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
		expect.Equal(t, reference, got, want)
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
    - address: chosen
      name: external
      port: 40000
`

type files = map[string]string

// advertised returns what a container's broker advertises on one of its ports.
func (f *fixture) advertised(id, port string) string {
	return f.run(id, "rpk cluster info -X brokers=localhost:"+port)
}

// Each case has the shape of a module's command and script. Its broker must advertise the host "chosen".
func TestStart_runs_the_scripts_of_the_modules(t *testing.T) {
	const (
		export    = "export KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://chosen:1"
		confluent = "/etc/confluent/docker/"
	)
	script := func(lines ...string) files { return files{scriptPath: strings.Join(lines, "\n")} }
	for name, c := range map[string]struct {
		image, command string
		files          files
		exec           string
	}{
		"Quarkus": {"apache/kafka-native", strings.Replace(loop, "-f", "-x", 1), script("#!/bin/bash", export,
			"if [ -f /opt/kafka/kafka.Kafka ]; then exec /opt/kafka/kafka.Kafka start ${KAFKA_OPTS-}",
			"else exec /etc/kafka/docker/run; fi"), ""},
		"Quarkus's kafka-native": {"quay.io/ogunalp/kafka-native", loop, nil,
			`echo -e "/work/kafka -Dkafka.advertised.listeners=PLAINTEXT://chosen:1" >> ` + scriptPath},
		".NET": {"apache/kafka", loop, script("#!/bin/bash\r", export+",\r", "exec /etc/kafka/docker/run\r"), ""},
		"Rust": {"apache/kafka", strings.Replace(loop, "done;", "done; chmod 755 "+scriptPath+" &&", 1), nil,
			"echo '#!/usr/bin/env bash\n" + export + "\n/etc/kafka/docker/run' > " + scriptPath},
		"Java 1.15": {"confluentinc/cp-kafka:5.4.3", loop, script("echo clientPort=2181 > zk", "zookeeper-server-start zk &",
			"export KAFKA_ADVERTISED_LISTENERS='PLAINTEXT://chosen:1'", ". "+confluent+"bash-config",
			confluent+"configure", confluent+"launch"), ""},
		"edits of the image's scripts": {"confluentinc/cp-kafka", loop, script("echo > "+confluent+"ensure",
			"sed -i '/ZOOKEEPER/d' "+confluent+"configure", export+",BROKER://$(hostname -i | cut -d' ' -f1):2",
			`echo 'kafka-storage format -t "$(kafka-storage random-uuid)" -c a' >> `+confluent+"configure",
			confluent+"run"), ""},
		"Java 1.16": {"confluentinc/cp-kafka:5.4.3", "echo clientPort=2181 > zk; zookeeper-server-start zk &\n" + export +
			"\n" + confluent + "run", nil, ""},
		"Bitnami's scripts": {"bitnami/kafka", export + "; /entrypoint.sh /opt/bitnami/scripts/kafka/run.sh", nil, ""},
		"a log in a file": {"apache/kafka", export + "; /etc/kafka/docker/run > /tmp/log &\n" +
			"until grep 'Kafka Server started' /tmp/log; do sleep 0.1; done; wait", nil, ""},
		"a tool after the start": {"apache/kafka", export + "; /etc/kafka/docker/run & " + createTopic + " && wait", nil, ""},
		"rpk's options": {"redpandadata/redpanda", loop,
			script("/usr/bin/rpk redpanda start --smp 1 --kafka-addr A://0.0.0.0:9092 --advertise-kafka-addr A://chosen:1"), ""},
		"redpanda.yaml": {"redpandadata/redpanda", "until grep -q Injected " + nodeConfigFile +
			"; do sleep 0.1; done; exec /entrypoint.sh 'redpanda start'", files{nodeConfigFile: nodeConfig}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			f, e := newFixtureWithEngine(t)
			spec := moduleSpec()
			spec["Image"], spec["Cmd"] = c.image, words{"sh", "-c", c.command}
			id := f.create("/containers/create", spec)
			f.act(id, "start")
			for name, content := range c.files {
				f.copy(id, name, content)
			}
			f.exec(id, "sh", "-c", c.exec)

			f.awaitLog(id, "Kafka Server started")
			if strings.Contains(c.command, "/tmp/log") {
				wantContains(t, "the redirected output", f.run(id, "cat /tmp/log"), "Kafka startTimeMs")
			}
			wantContains(t, "the brokers", f.advertised(id, "9092"), "chosen")
			expect.Equal(t, "the engine's requests", e.take(), "")
		})
	}
}

func TestStart_ends_the_container_rather_than_drop_a_part_of_its_script(t *testing.T) {
	for line, want := range map[string]string{
		"keytool -genkey || true":                              "127 the program keytool isn't supported",
		"x=$(grep -P a /etc/hosts)":                            "127 grep -P a",
		"sed -i s/a/b/ /etc/kafka/docker/configure":            "127 sed -i s/a/b/",
		". /opt/bitnami/scripts/libkafka.sh":                   "127 libkafka.sh doesn't exist",
		"rpk redpanda start --seeds a:1":                       "127 --seeds",
		"exit":                                                 "0 without starting a broker. Check its command",
		"echo num.partitions=2 >> /etc/kafka/kafka.properties": "1 it has the file /etc/kafka/kafka.properties",
		"export KAFKA_SSL_KEYSTORE_PASSWORD_FILE=/a":           "1 names a file",
		"export KAFKA_ADVERTISED_LISTENERS=OTHER://a:1":        "1 there is no listener OTHER",
	} {
		f := newFixture(t, "none")
		id := f.create("/containers/create", moduleSpec())
		f.act(id, "start")
		f.copy(id, scriptPath, line+"\n/etc/kafka/docker/run")

		code, reason, _ := strings.Cut(want, " ")
		wantContains(t, "the result of "+line, string(f.expect(http.StatusOK, "POST /containers/"+id+"/wait", nil)),
			`"StatusCode":`+code+"}")
		wantContains(t, "the log", f.logs(id, ""), reason)
		wantContains(t, "the note", f.said(), reason)
		expect.Equal(t, "the number of brokers that have run", len(f.stopped), 0)
	}
}

func TestStart_passes_on_what_is_known_to_be_beyond_kbroker(t *testing.T) {
	const start = "/etc/kafka/docker/run"
	for reason, c := range map[string]struct {
		variable, command string
		files             files
	}{
		"authorizer.class.name":        {"KAFKA_AUTHORIZER_CLASS_NAME=com.example.Own", loop, nil},
		"the program /usr/bin/python3": {"", start + " & until nc -z a 1; do sleep 9; done; /usr/bin/python3", nil},
		"the program apk":              {"", "while [ ! -f /ready ]; do sleep 9; done; apk add jq; " + start, nil},
		"the program keytool":          {"", "/own.sh", files{"/own.sh": "keytool; " + start}},
		"--colour":                     {"", start + " & kafka-topics --colour; wait", nil},
		"without starting a broker":    {"", listTopics, nil},
		"the file /tmp/tool.py":        {"", loop, files{"/tmp/tool.py": ""}},
		"Redpanda's enable_sasl":       {"", loop, files{bootstrapConfigFile: "enable_sasl: true"}},
		"kafka_api_tls":                {"", "rpk redpanda start", files{nodeConfigFile: nodeConfig + "  kafka_api_tls: []"}},
		"authentication_method: sasl": {"", "rpk redpanda start",
			files{nodeConfigFile: strings.Replace(nodeConfig, "none", "sasl", 1)}},
	} {
		f, e := newFixtureWithEngine(t)
		spec := moduleSpec(c.variable)
		spec["Image"], spec["Cmd"] = "redpandadata/redpanda", words{"sh", "-c", c.command}
		id := f.create("/containers/create", spec)
		for name, content := range c.files {
			f.copy(id, name, content)
		}
		f.send("POST /containers/"+id+"/start", nil).Body.Close()
		wantContains(t, "the note", f.said(), reason)
		wantContains(t, "the engine's requests for "+reason, e.take(), "/containers/real/start")
	}
}

func TestStart_lets_no_script_block_its_container(t *testing.T) {
	for _, command := range []string{
		"for ((;;)); do exec /etc/confluent/docker/run; done",
		// The broker starts once the pipe is full.
		"{ timeout 0.5 seq 99999999; /etc/confluent/docker/run; } | tail -f /dev/null",
		"[ -z $U -o $U = b ] | cat; [ -z $U -o $U = b ] & /etc/confluent/docker/run",
	} {
		f := newFixture(t, "none")
		spec := moduleSpec()
		spec["Cmd"] = words{"sh", "-c", command}
		id := f.create("/containers/create", spec)
		f.act(id, "start")
		f.run(id, createTopic)
		f.act(id, "kill")
		expect.Equal(t, "the exit code of "+command, f.inspect(id).State.ExitCode, exitKilled)
	}
}

func FuzzNodeConfig(f *testing.F) {
	f.Add(nodeConfig)
	f.Fuzz(func(t *testing.T, yaml string) {
		var options startOptions
		if options.addNodeConfig(yaml) == nil {
			wantContains(t, "the first variable", options.listenerVariables()[0], "KAFKA_LISTENERS=")
		}
	})
}
