package testcontainers

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// harmless lists the text settings that name no file, directory or server that the broker would use. Only
// broker.RunWithZooKeeper contacts ZooKeeper, and no container's broker runs under it.
var harmless = strings.Fields(`
	advertised.listeners authorizer.class.name broker.rack compression.type controller.listener.names
	delegation.token.secret.key errors.deadletterqueue.topic.name.prefix group.consumer.assignors
	group.consumer.migration.policy group.coordinator.rebalance.protocols group.streams.rack.aware.assignment.tags
	listener.security.protocol.map listeners log.cleanup.policy log.message.timestamp.type
	max.connections.per.ip.overrides replica.selector.class sasl.enabled.mechanisms
	sasl.oauthbearer.expected.audience sasl.oauthbearer.expected.issuer sasl.oauthbearer.scope.claim.name
	sasl.oauthbearer.sub.claim.name sasl.server.callback.handler.class ssl.cipher.suites ssl.client.auth
	ssl.enabled.protocols ssl.key.password ssl.keystore.certificate.chain ssl.keystore.key ssl.keystore.password
	ssl.keystore.type ssl.principal.mapping.rules ssl.truststore.certificates ssl.truststore.password
	ssl.truststore.type zookeeper.connect`)

// A new setting that takes text may name something of the host, so it needs a decision.
func TestClassifyVariable_keeps_only_reviewed_text_settings(t *testing.T) {
	text := []config.Type{config.TypeString, config.TypeList, config.TypeClass, config.TypePassword}
	// Hidden settings are listed only if they are set, so every name in the tables' source counts as set.
	set := map[string]string{}
	for _, table := range testkit.Must(filepath.Glob("../config/*.go")) {
		for word := range strings.SplitSeq(testkit.ReadFile(t, table), `"`) {
			set[word] = ""
		}
	}
	for _, key := range config.Shown(config.Broker, set) {
		if !key.Effect || !slices.Contains(text, key.Type) {
			continue
		}
		keep, _ := classifyVariable("KAFKA_"+strings.ToUpper(strings.ReplaceAll(key.Name, ".", "_")), "a")
		if keep != slices.Contains(harmless, key.Name) {
			t.Errorf("a container's broker gets %s: %t. Handle it in classifyVariable, or list it as harmless", key.Name, keep)
		}
	}
}

func TestConfine_rejects_a_broker_that_would_leave_the_process(t *testing.T) {
	const inMemory = "KBROKER_DATA_DIR=memory: "
	directory := t.TempDir()
	for want, variables := range map[string]string{
		"store data on the host": "KAFKA_LOG_DIRS=" + directory,
		"use an object store":    inMemory + "KAFKA_REMOTE_LOG_STORAGE_SYSTEM_ENABLE=true KAFKA_RSM_CONFIG_DIR=" + directory,
		"TLS listener":           inMemory + "KBROKER_TLS=true",
		"<nil>":                  inMemory + "KAFKA_REMOTE_LOG_STORAGE_SYSTEM_ENABLE=true",
	} {
		cfg := testkit.Must(new(fixture).Configure(strings.Fields(variables)))
		wantContains(t, "the error for "+variables, fmt.Sprint(confine(cfg, nil)), want)
	}
}

func TestTLS_listener_takes_its_key_from_variables_and_never_from_the_host(t *testing.T) {
	ca := testkit.NewCA("ca")
	leaf := testkit.Certify(ca, "localhost", x509.Certificate{DNSNames: []string{"localhost"}})
	certFile, keyFile := leaf.Save(t, t.TempDir())
	oneLine := func(file string) string {
		return strings.ReplaceAll(string(testkit.Must(os.ReadFile(file))), "\n", `\n`)
	}
	variables := []string{"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=BROKER:PLAINTEXT,PLAINTEXT:SSL,CONTROLLER:PLAINTEXT",
		"KAFKA_SSL_KEYSTORE_TYPE=PEM", "KAFKA_SSL_KEYSTORE_KEY=" + oneLine(keyFile),
		"KAFKA_SSL_KEYSTORE_CERTIFICATE_CHAIN=" + oneLine(certFile)}
	f := newFixture(t, "none")
	id, bootstrap := f.startModule(variables...)
	roots := x509.NewCertPool()
	roots.AddCert(ca.Certificate)
	testkit.Must((&tls.Dialer{Config: &tls.Config{RootCAs: roots}}).DialContext(t.Context(), "tcp", bootstrap)).Close()

	_, output := f.exec(id, strings.Fields("kafka-configs --bootstrap-server localhost:9093 --broker 7 --alter "+
		"--add-config listener.name.plaintext.ssl.truststore.type=PEM,listener.name.plaintext.ssl.truststore.location="+
		certFile)...)
	wantContains(t, "the response to a trust store on the host", output, errNoFile.Error())

	f, _ = newFixtureWithEngine(t)
	expect.Equal(t, "the ID beside an engine", f.create("/containers/create", moduleSpec(variables...)), "real")
}

func TestRunningBroker_cannot_be_pointed_at_the_host(t *testing.T) {
	f := newFixture(t, "none")
	id := f.startRedpanda()
	const alter = "kafka-configs --bootstrap-server localhost:9092 --broker 1 --alter --add-config "
	file := testkit.TempFile(t, "file", "secret=1234567")

	// The broker would reject this file as a key store, and would take the provider's number.
	f.run(id, alter+"listener.name.plaintext.ssl.keystore.location="+file)
	code, output := f.exec(id, strings.Fields(alter+"message.max.bytes=${file:"+file+":secret},config.providers=file,"+
		"config.providers.file.class=org.apache.kafka.common.config.provider.FileConfigProvider")...)
	if code == 0 || strings.Contains(output, "1234567") {
		t.Errorf("a config provider: got exit code %d and %q, want a failure without the file's content", code, output)
	}

	status, _ := testkit.HTTP(t, http.MethodGet, "http://"+f.address(id, adminPort)+"/follow", "")
	expect.Equal(t, "the status of the API for cluster links", status, http.StatusForbidden)
}
