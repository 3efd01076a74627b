package testcontainers

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const (
	protocolMap = "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,"
	jaasOption  = "-Djava.security.auth.login.config="
	plainUsers  = `KafkaServer { org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret"; };`
)

// launch creates a container with files, and gives it a start script that begins with a line. It returns the ID.
func (f *fixture) launch(image string, copied files, line string, variables ...string) string {
	f.t.Helper()
	spec := moduleSpec(variables...)
	spec["Image"] = image
	id := f.create("/containers/create", spec)
	for name, content := range copied {
		f.copy(id, name, content)
	}
	f.act(id, "start")
	f.copy(id, scriptPath, line+"\nexport KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://"+f.address(id, "9092")+
		",BROKER://localhost:9093\n/etc/confluent/docker/run")
	return id
}

// connects reports whether a client gets a response from a container's broker, once that has started.
func (f *fixture) connects(id string, options ...kgo.Opt) bool {
	f.t.Helper()
	f.awaitLog(id, "Kafka Server started")
	client := testkit.Must(kgo.NewClient(append(options, kgo.SeedBrokers(f.address(id, "9092")))...))
	defer client.Close()
	return client.Ping(testkit.Within(f.t, hangTimeout)) == nil
}

// keyStore returns a PKCS #12 store for localhost with the password "changeit", and a configuration that trusts it.
func keyStore() (store string, ca *testkit.Certificate, client *tls.Config) {
	ca = testkit.NewCA("ca")
	leaf := testkit.Certify(ca, "localhost", x509.Certificate{DNSNames: []string{"localhost"}})
	client = &tls.Config{RootCAs: x509.NewCertPool()}
	client.RootCAs.AddCert(ca.Certificate)
	return string(testkit.Must(pkcs12.Modern.Encode(leaf.Key, leaf.Certificate, nil, "changeit"))), ca, client
}

func TestSASL_takes_its_users_from_the_JAAS_file_of_the_container(t *testing.T) {
	for file, variable := range map[string]string{
		"/etc/kafka/jaas.conf":    "KAFKA_OPTS=-Xmx1g " + jaasOption + "/etc/kafka/jaas.conf",
		secretsDirectory + "jaas": "JAVA_TOOL_OPTIONS=" + jaasOption + "=file://" + secretsDirectory + "jaas",
	} {
		f := newFixture(t, "none")
		id := f.launch("apache/kafka", files{file: plainUsers}, "", variable, "KAFKA_SASL_ENABLED_MECHANISMS=PLAIN",
			protocolMap+"BROKER:PLAINTEXT,PLAINTEXT:SASL_PLAINTEXT")
		for password, want := range map[string]bool{"secret": true, "wrong": false} {
			expect.Equal(t, "whether a client connects with the password "+password,
				f.connects(id, kgo.SASL(plain.Auth{User: "alice", Pass: password}.AsMechanism())), want)
		}
	}
}

func TestTLS_takes_its_stores_from_the_container(t *testing.T) {
	store, ca, client := keyStore()
	own := testkit.Certify(ca, "client", x509.Certificate{})
	withCertificate := client.Clone()
	withCertificate.Certificates = []tls.Certificate{{Certificate: [][]byte{own.Raw}, PrivateKey: own.Key}}
	copied := files{"/opt/keys.p12": store, secretsDirectory + "keys.p12": store, secretsDirectory + "unused": "",
		secretsDirectory + "ca.pem": string(ca.PEM()), secretsDirectory + "password": "changeit\n"}

	for _, variables := range []string{
		"KAFKA_LISTENER_NAME_PLAINTEXT_SSL_KEYSTORE_LOCATION=/opt/keys.p12 KAFKA_SSL_KEYSTORE_PASSWORD=changeit",
		"KAFKA_SSL_KEYSTORE_LOCATION=/opt/keys.p12 KAFKA_SSL_KEYSTORE_FILENAME=keys.p12 " +
			"KAFKA_SSL_KEYSTORE_CREDENTIALS=password KAFKA_SSL_KEY_CREDENTIALS=password",
	} {
		f := newFixture(t, "none")
		id := f.launch("apache/kafka", copied, "", strings.Fields(variables+" KAFKA_SSL_CLIENT_AUTH=required "+
			"KAFKA_SSL_TRUSTSTORE_TYPE=PEM KAFKA_SSL_TRUSTSTORE_FILENAME=ca.pem "+
			protocolMap+"BROKER:PLAINTEXT,PLAINTEXT:SSL")...)
		expect.Equal(t, "whether a client with a certificate connects",
			f.connects(id, kgo.DialTLSConfig(withCertificate)), true)
		expect.Equal(t, "whether a client without one connects", f.connects(id, kgo.DialTLSConfig(client)), false)
	}
}

func TestSecrets_never_come_from_the_host(t *testing.T) {
	store, _, _ := keyStore()
	const encrypted = protocolMap + "BROKER:PLAINTEXT,PLAINTEXT:SSL "
	storeFile := testkit.TempFile(t, "keys.p12", store)
	for variables, want := range map[string]string{
		protocolMap + "BROKER:PLAINTEXT,PLAINTEXT:SASL_PLAINTEXT KAFKA_SASL_ENABLED_MECHANISMS=PLAIN KAFKA_OPTS=" +
			jaasOption + testkit.TempFile(t, "jaas", plainUsers): errNoFile.Error(),
		encrypted + "KAFKA_SSL_KEYSTORE_PASSWORD=changeit KAFKA_SSL_KEYSTORE_LOCATION=" + storeFile:         errNoFile.Error(),
		encrypted + "KAFKA_SSL_KEYSTORE_PASSWORD=changeit KAFKA_SSL_KEYSTORE_FILENAME=../../.." + storeFile: errNoFile.Error(),
		encrypted + "KAFKA_SSL_KEYSTORE_FILENAME=keys.p12 KAFKA_SSL_KEYSTORE_CREDENTIALS=../../.." +
			testkit.TempFile(t, "password", "changeit"): "must be set",
	} {
		f := newFixture(t, "none")
		id := f.launch("apache/kafka", files{secretsDirectory + "keys.p12": store}, "", strings.Fields(variables)...)
		f.expect(http.StatusOK, "POST /containers/"+id+"/wait", nil)
		wantContains(t, "the log with "+variables, f.logs(id, ""), want)
	}
}

func TestSecrets_send_a_container_to_the_engine_if_there_is_one(t *testing.T) {
	f, _ := newFixtureWithEngine(t)
	for _, variable := range []string{"KAFKA_OPTS=" + jaasOption + "/a", "KAFKA_SSL_KEYSTORE_FILENAME=a"} {
		expect.Equal(t, "the ID with "+variable, f.create("/containers/create", moduleSpec(variable)), "real")
	}
}

func TestScramUsers_are_created_as_the_modules_do(t *testing.T) {
	const alter = "kafka-configs --alter --zookeeper localhost:2181 --entity-type users --entity-name alice --add-config "
	login := func(password string) sasl.Mechanism {
		return scram.Auth{User: "alice", Pass: password}.AsSha512Mechanism()
	}
	for _, line := range []string{
		`echo 'kafka-storage format --ignore-formatted -t "a" -c /etc/kafka/kafka.properties ` +
			`--add-scram "SCRAM-SHA-512=[name=alice,password=first]"' >> /etc/confluent/docker/configure`,
		"[ -f /done ] || " + alter + "'SCRAM-SHA-256=[password=other],SCRAM-SHA-512=[iterations=8192,password=first]'; >/done",
	} {
		f := newFixture(t, "none")
		id := f.launch("confluentinc/cp-kafka:7.6.0", nil, line, "KAFKA_SASL_ENABLED_MECHANISMS=SCRAM-SHA-512",
			protocolMap+"BROKER:SASL_PLAINTEXT,PLAINTEXT:SASL_PLAINTEXT")
		check := func(when string, first, second bool) {
			t.Helper()
			got := []bool{f.connects(id, kgo.SASL(login("first"))), f.connects(id, kgo.SASL(login("second")))}
			expect.Equal(t, fmt.Sprintf("which passwords work %s, after %s", when, line), got, []bool{first, second})
		}

		check("at first", true, false)
		f.run(id, alter+"SCRAM-SHA-512=[password=second]")
		check("after a change", false, true)
		f.act(id, "restart")
		check("after a restart", false, true)
	}
}
