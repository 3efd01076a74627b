package readme

import (
	"crypto/tls"
	"crypto/x509"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestProcedure_temporary_broker_on_a_machine_whose_DNS_name_is_not_its_host_name(t *testing.T) {
	testkit.NeedPrograms(t, "openssl")
	const name = "kafka-1.example.test"
	o, b := standalone(t)
	o.backUp()
	start, _ := cutBefore(t, procedure(t, "backup.md", "Recovering a topic"), "login=")
	for _, s := range start {
		s.line = strings.ReplaceAll(s.line, "broker-1", name)
		o.follow(b, s)
	}

	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(testkit.ReadFile(t, o.dir+"/recovered/tls-authority.pem")))
	dialer := tls.Dialer{Config: &tls.Config{RootCAs: roots, ServerName: name}}
	conn, err := dialer.DialContext(t.Context(), "tcp", o.spareAddr)
	testkit.Check(t, err)
	testkit.Check(t, conn.Close())
}
