package testcontainers

import (
	"crypto/x509"
	"path/filepath"
	"testing"

	"software.sslmate.com/src/go-pkcs12"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestModules_with_SASL_and_TLS(t *testing.T) {
	const password = "changeit"
	ca := testkit.NewCA("ca")
	leaf := testkit.Certify(ca, "localhost", x509.Certificate{DNSNames: []string{"localhost"}})
	keys := t.TempDir()
	for name, content := range map[string][]byte{
		"ca.pem":      ca.PEM(),
		"password":    []byte(password + "\n"),
		"keys.p12":    testkit.Must(pkcs12.Modern.Encode(leaf.Key, leaf.Certificate, nil, password)),
		"trusted.p12": testkit.Must(pkcs12.Modern.EncodeTrustStore([]*x509.Certificate{ca.Certificate}, password)),
	} {
		testkit.WriteFile(t, filepath.Join(keys, name), content)
	}

	for _, suite := range []struct{ name, program, served string }{
		{"python", "python3", "1 container"},
		{"node", "npm", "2 containers"},
		{"java", "mvn", "2 containers"},
	} {
		t.Run(suite.name, func(t *testing.T) {
			if testing.Short() && suite.name != "python" {
				t.Skip("only the fastest language runs with -short")
			}
			need(t, suite.program)
			wantPassed(t, append([]string{"KEYS=" + keys}, withoutEngine...), "testdata/security/run.sh "+suite.name,
				"served "+suite.served+", passed 0 to Docker")
		})
	}
}
