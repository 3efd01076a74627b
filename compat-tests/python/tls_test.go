package python

import (
	"testing"
	"time"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// TestTLS runs tls.py: librdkafka on a listener with TLS, and on one that wants a certificate.
func TestTLS_ACC_02_TLS_01_02(t *testing.T) {
	python := proc.Python(t)
	made, err := tlskeys.Generate(t.TempDir(), []string{"127.0.0.1"}, time.Now())
	testkit.Check(t, err)
	mutual := testkit.FreeAddr(t)
	b := proc.Start(t, "--tls-cert", made.Certificate, "--tls-key", made.Key, "--listen", "MUTUAL://"+mutual,
		"--set", "listener.security.protocol.map=SSL:SSL,MUTUAL:SSL", "--set",
		"listener.name.mutual.ssl.client.auth=required",
		"--set", "ssl.truststore.type=PEM", "--set", "ssl.truststore.location="+made.CAFile)
	proc.Run(t, python, "tls.py", b.Addr, mutual, made.CAFile, made.Certificate, made.Key)
}
