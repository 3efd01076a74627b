package tlskeys

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func named(name string, usage x509.ExtKeyUsage, hosts ...string) *x509.Certificate {
	return &x509.Certificate{Raw: []byte(name + strings.Join(hosts, "")), Subject: pkix.Name{CommonName: name},
		DNSNames: hosts, ExtKeyUsage: []x509.ExtKeyUsage{usage}}
}

func TestBrokers_distinguishes_brokers_from_clients(t *testing.T) {
	const server, client = x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth
	own := named("one", server, "kafka-1.example.com")
	names, hosts := Brokers{Names: []string{"Kafka-*.example.com", "old"}}, Brokers{Hosts: []string{"kafka-2.example.com"}}
	for name, c := range map[string]struct {
		brokers Brokers
		peer    *x509.Certificate
		problem string
	}{
		"another server":             {Brokers{}, named("two", server, "two"), ""},
		"a client":                   {Brokers{}, named("alice", client, "laptop"), "for client authentication only"},
		"a client with every usage":  {Brokers{}, named("alice", x509.ExtKeyUsageAny), "has no host name"},
		"a host of --join":           {hosts, named("two", server, "*.example.com"), ""},
		"the certificate of all":     {hosts, own, ""},
		"a service that is a client": {hosts, named("shop", server, "shop.example.com"), "no host in --join"},
		"a name":                     {names, named("two", client, "kafka-2.example.com"), ""},
		"a common name":              {names, named("old", server), ""},
		"a name below a broker's":    {names, named("x", server, "kafka-2.shop.example.com"), "matches none"},
		"a name with a slash":        {names, named("kafka-2/example/com", server), "matches none"},
	} {
		if err := c.brokers.Check(own, c.peer); (err == nil) != (c.problem == "") ||
			err != nil && !strings.Contains(err.Error(), c.problem) {
			t.Errorf("%s: got error %v, want the problem %q", name, err, c.problem)
		}
	}
	if names.CheckOwn(own) != nil || hosts.CheckOwn(own) == nil || names.CheckOwn(named("x", server)) == nil {
		t.Error("a broker doesn't know whether the others will accept it")
	}
}

func TestCAs_TLS_02_expired_CA_is_trusted_as_in_Java(t *testing.T) {
	ended := testkit.Certify(nil, "authority", x509.Certificate{NotAfter: time.Now().Add(-time.Hour)})
	s := given(KeystoreLocation, "testdata/keytool.p12", KeystorePassword, "store-secret", ClientAuth, "required",
		TruststoreType, "PEM", TruststoreCerts, string(ended.PEM()))
	cfg, err := Server(s)
	testkit.Check(t, err)
	for _, left := range []time.Duration{time.Hour, -time.Hour} {
		client := testkit.Certify(ended, "client", x509.Certificate{NotAfter: time.Now().Add(left)})
		_, err := client.Verify(x509.VerifyOptions{Roots: cfg.ClientCAs})
		if (err == nil) != (left > 0) {
			t.Errorf("a client's certificate with %s left: %v", left, err)
		}
	}
	if got := ExpiredCAs(s, time.Now()); len(got) != 1 || got[0] != "CN=authority" {
		t.Errorf("ended are %v", got)
	}
}
