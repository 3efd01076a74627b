package broker

import (
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/auth/tlskeys"
	"github.com/kbroker/kbroker/internal/broker/security"
	"github.com/kbroker/kbroker/internal/testutil/configtest"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// issuerWithOneCA returns a function that returns the settings for a new certificate. All are signed by the same CA.
func issuerWithOneCA(t *testing.T) func(name string, hosts ...string) map[string]string {
	t.Helper()
	dir, authority := t.TempDir(), testkit.NewCA("authority")
	caFile, _ := authority.Save(t, dir)
	return func(name string, hosts ...string) map[string]string {
		certFile, keyFile := testkit.Certify(authority, name, x509.Certificate{DNSNames: hosts}).Save(t, dir)
		return map[string]string{"internal-cert": certFile, "internal-cert-key": keyFile, "internal-ca": caFile}
	}
}

func TestBrokerCertificates_a_clients_certificate_is_not_accepted_as_a_broker(t *testing.T) {
	c, sign := newTestCluster(t, 3, ""), issuerWithOneCA(t)
	first := sign("one", "kafka-1")
	first["bootstrap-expect"] = "1"
	c.mustStart(first, 0)
	c.mustStart(sign("two", "kafka-2"), 1)

	ctx, cancel := context.WithCancel(testkit.Within(t, time.Minute))
	ended := make(chan error, 1)
	client := sign("alice")
	go func() { ended <- c.start(ctx, client, 2) }()
	for ctx.Err() == nil && len(ended) == 0 && !strings.Contains(c.logs[0].String()+c.logs[1].String(), "CN=alice") {
		time.Sleep(10 * time.Millisecond)
	}
	if cancel(); !errors.Is(<-ended, context.Canceled) {
		t.Error("no broker has refused the certificate")
	}
	if brokers := c.brokers[0].current.Load().node.Image().Brokers(); len(brokers) != 2 {
		t.Errorf("the cluster has %d brokers", len(brokers))
	}
}

func TestBrokerCertificates_where_clients_have_the_same_CA(t *testing.T) {
	dir := t.TempDir()
	made, err := tlskeys.Generate(dir, []string{"localhost"}, time.Now())
	testkit.Check(t, err)
	other, _ := pemStore(t, "shop")
	own, err := tlskeys.Certificates("", made.Certificate)
	service, err2 := tlskeys.Certificates("", other)
	testkit.Check(t, errors.Join(err, err2))
	for name, c := range map[string]struct {
		more            map[string]string
		starts, isKnown bool
	}{
		"clients show no certificates":  {map[string]string{"kafka:ssl.client.auth": "none"}, true, true},
		"clients have another":          {map[string]string{"kafka:ssl.truststore.location": other}, true, true},
		"clients and brokers share":     {nil, true, false},
		"--join names nobody's host":    {map[string]string{"join": "127.0.0.2:1"}, false, false},
		"the names are given":           {map[string]string{"internal-names": "localhost shop"}, true, true},
		"the own name isn't among them": {map[string]string{"internal-names": "shop"}, false, false},
	} {
		settings := map[string]string{"listen": "SSL://127.0.0.1:0", "gossip": "127.0.0.1:0", "join": "127.0.0.1:1",
			"internal-cert": made.Certificate, "internal-cert-key": made.Key, "internal-ca": made.CAFile,
			"kafka:ssl.client.auth": "required", "kafka:ssl.truststore.type": "PEM",
			"kafka:ssl.truststore.location": made.CAFile}
		maps.Copy(settings, c.more)
		check, err := security.BrokerCertificates(configtest.New(t, settings), slog.New(slog.DiscardHandler))
		if (err == nil) != c.starts || err == nil && (check(own[0], service[0]) == nil) != c.isKnown {
			t.Errorf("%s: another result; the start: %v", name, err)
		}
	}
}
