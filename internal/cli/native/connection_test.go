package native_test

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/freeport"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func TestCommands_authenticate_with_Java_client_properties(t *testing.T) {
	dir := t.TempDir()
	s := shell{t, kbrokertest.Start(t, kbrokertest.Dir(dir), kbrokertest.Flag("tls", "true"),
		kbrokertest.Flag("user", "alice:secret")).Addr()}
	file := func(mechanism, module, password string) string {
		return testkit.TempFile(t, "client.properties",
			"security.protocol=SASL_SSL\nssl.truststore.type=PEM\nssl.truststore.location="+
				filepath.ToSlash(dir)+"/tls-authority.pem\nsasl.mechanism="+mechanism+
				"\nsasl.jaas.config=org.apache.kafka.common.security."+module+
				` required username="alice" password="`+password+"\";\n")
	}
	s.want("", "topic --client-config "+file("PLAIN", "plain.PlainLoginModule", "secret"), "No topics.")
	s.want("", "topic --client-config "+file("SCRAM-SHA-512", "scram.ScramLoginModule", "secret"), "No topics.")
	s.rejected("topic --client-config "+file("SCRAM-SHA-256", "scram.ScramLoginModule", "wrong"), "invalid credentials")
	if _, err := s.run("", "topic"); err == nil || !strings.Contains(err.Error(), "TLS") {
		t.Errorf("without a login: %v", err)
	}
}

func TestClientConfig_accepts_what_kcat_does(t *testing.T) {
	const password = `se\cr\\et\`
	dir := t.TempDir()
	b := kbrokertest.Start(t, kbrokertest.Dir(dir), kbrokertest.Flag("tls", "true"),
		kbrokertest.Flag("user", "alice:"+password))
	s := shell{t, b.Addr()}
	const login = "sasl.password=" + password +
		"\nsecurity.protocol=sasl_ssl\nsasl.mechanisms=SCRAM-SHA-512\nsasl.username=alice"

	cas, otherCAs := t.TempDir(), t.TempDir()
	testkit.WriteFile(t, filepath.Join(cas, "1a2b3c4d.0"), testkit.ReadFile(t, filepath.Join(dir, "tls-authority.pem")))
	testkit.WriteFile(t, filepath.Join(cas, "README"), "not a certificate")
	testkit.NewCA("other").Save(t, otherCAs)
	s.want("", "topic "+clientConfig(t, login, "ssl.ca.location="+cas), "No topics.")
	s.rejected("topic "+clientConfig(t, login, "ssl.ca.location="+otherCAs), "certificate")

	s.want("", "topic "+clientConfig(t, login, "enable.ssl.certificate.verification=false"), "No topics.")
	s.rejected("topic "+clientConfig(t, login, "enable.ssl.certificate.verification=true"), "certificate")

	notices := s.notices("topic " + clientConfig(t, login, "ssl.ca.location="+cas, "ssl.crl.location=crl.pem"))
	if want := "unsupported security settings in --client-config: ssl.crl.location."; strings.Count(notices, want) != 1 {
		t.Errorf("got the notices %q, want %q once", notices, want)
	}
}

func TestCommands_say_what_to_do_if_nothing_listens(t *testing.T) {
	testkit.Slow(t)
	s := shell{t, testkit.Must(freeport.Addr(t.Context(), "127.0.0.1"))}

	s.rejected("topic list", "cannot connect to "+s.broker+": nothing listens there", "--listen "+s.broker, "--broker")
}

func TestSchema_says_what_to_do_if_nothing_listens(t *testing.T) {
	url := "http://" + testkit.Must(freeport.Addr(t.Context(), "127.0.0.1"))

	shell{t: t}.rejected("schema list --registry-url "+url, "cannot reach the registry at "+url, "Start the broker",
		"--registry-url")
}
