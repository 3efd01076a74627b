package kafka_test

import (
	"crypto/x509"
	"net"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func TestJavaOptions_a_JAAS_file_provides_the_login(t *testing.T) {
	const (
		plain = `org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" `
		scram = `org.apache.kafka.common.security.scram.ScramLoginModule required username="admin" `
		right = `password="se\"c\\ret";`
		wrong = `password="wrong";`
	)
	broker := kbrokertest.Start(t, kbrokertest.Flag("user", `admin:se"c\ret`)).Addr()
	for name, c := range map[string]struct{ file, properties, failure string }{
		"the client's section is used": {file: "KafkaServer {" + plain + wrong + "}; KafkaClient {" + plain + right + "};",
			properties: "sasl.mechanism=PLAIN"},
		"the mechanism selects the entry": {file: "KafkaClient {" + plain + wrong + scram + right + "};",
			properties: "sasl.mechanism=SCRAM-SHA-512"},
		"an only entry serves both mechanisms": {file: "KafkaClient {" + plain + right + "};",
			properties: "sasl.mechanism=SCRAM-SHA-256"},
		"system properties are expanded": {file: "KafkaClient {" + plain + `password="se\"c\\${rest}"; };`},
		"sasl.jaas.config takes precedence": {file: "not a JAAS file",
			properties: "sasl.jaas.config=" + plain + strings.ReplaceAll(right, `\`, `\\`)},
		"a missing section is named": {file: "KafkaServer {" + plain + right + "};",
			failure: "Could not find a 'KafkaClient' entry"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("KAFKA_OPTS", "-Drest=ret -Djava.security.auth.login.config="+testkit.TempFile(t, "jaas.conf", c.file))
			properties := testkit.TempFile(t, "client.properties", "security.protocol=SASL_PLAINTEXT\n"+c.properties)
			_, errs, code := run(t, broker, "kafka-topics --list --command-config "+properties)
			if (code == 0) != (c.failure == "") || !strings.Contains(errs, c.failure) {
				t.Errorf("kafka-topics: got exit code %d and %q, want the failure %q", code, errs, c.failure)
			}
		})
	}
}

func TestJavaOptions_a_missing_JAAS_file_does_not_matter_without_SASL(t *testing.T) {
	t.Setenv("KAFKA_OPTS", "-Djava.security.auth.login.config=/no/such/file")
	if _, errs, code := run(t, kbrokertest.Start(t).Addr(), "kafka-topics --list"); code != 0 {
		t.Errorf("kafka-topics: got exit code %d and %q, want 0", code, errs)
	}
}

func TestJavaOptions_the_trust_store_is_the_default(t *testing.T) {
	dir, ca := t.TempDir(), testkit.NewCA("ca")
	caFile, _ := ca.Save(t, dir)
	otherCAFile, _ := testkit.NewCA("other").Save(t, dir)
	cert, key := testkit.Certify(ca, "broker", x509.Certificate{DNSNames: []string{"localhost"},
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}).Save(t, dir)
	broker := kbrokertest.Start(t, kbrokertest.Flag("tls-cert", cert), kbrokertest.Flag("tls-key", key)).Addr()

	for name, c := range map[string]struct {
		store, properties string
		code              int
	}{
		"its CA is trusted": {store: caFile},
		"another CA isn't":  {store: otherCAFile, code: 1},
		"the client's own wins": {store: otherCAFile, properties: "ssl.truststore.type=PEM\nssl.truststore.location=" +
			strings.ReplaceAll(caFile, `\`, "/")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("JAVA_TOOL_OPTIONS", "-Djavax.net.ssl.trustStoreType=pem -Djavax.net.ssl.trustStore="+c.store)
			properties := testkit.TempFile(t, "client.properties", "security.protocol=SSL\n"+c.properties)
			if _, errs, code := run(t, broker, "kafka-topics --list --command-config "+properties); code != c.code {
				t.Errorf("kafka-topics: got exit code %d and %q, want %d", code, errs, c.code)
			}
		})
	}
}
