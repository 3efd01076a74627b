package native_test

import (
	"path/filepath"
	"strings"
	"testing"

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
