package secure

import (
	"crypto/x509"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// uncovered is part of the warning about an advertised address that the certificate lacks.
const uncovered = "doesn't cover the advertised address"

// TestCertificateWithOnlyDNSNames lets Java, librdkafka and KafkaJS verify a certificate whose only name is localhost.
func TestCertificateWithOnlyDNSNames(t *testing.T) {
	testkit.NeedPrograms(t, "node", "npm")
	p := newPage(t)
	p.addr = testkit.FreeAddr(t)
	certificate, key := testkit.Certify(p.authority, "dns-only", x509.Certificate{DNSNames: []string{"localhost"},
		KeyUsage: x509.KeyUsageDigitalSignature}).Save(t, p.dir)
	testkit.WriteFile(t, p.file("users"), "alice:secret\n")
	alice := login{listener: "SASL_SSL", mechanism: "SCRAM-SHA-256", user: "alice", password: "secret"}

	// flags returns those of the page's command with this text, with the test's files, apart from the omitted ones.
	flags := func(t *testing.T, with string, omitted ...string) (kept []string) {
		files := strings.NewReplacer("cert.pem", certificate, "key.pem", key, "users", p.file("users"))
		for pair := range slices.Chunk(p.commands(t, with)[0][1:], 2) {
			if !slices.Contains(omitted, pair[0]) {
				kept = append(kept, pair[0], files.Replace(pair[1]))
			}
		}
		return kept
	}

	t.Run("the page's single broker", func(t *testing.T) {
		b := proc.StartConfigured(t, p.addr, append(flags(t, "--tls-cert", "--listen"), "--listen",
			strings.TrimPrefix(p.addr, "127.0.0.1"), "--http", "off", "--data-dir", "memory:")...)
		p.verifyWithAllClients(t, byName(p.addr), alice)
		expect.Equal(t, "whether the broker warns", strings.Contains(b.Output(), uncovered), false)
	})
	t.Run("a listener at localhost", func(t *testing.T) {
		addr := testkit.FreeAddr(t)
		store := testkit.TempFile(t, "store.pem", testkit.ReadFile(t, key)+testkit.ReadFile(t, certificate))
		proc.StartConfigured(t, addr, "--set", "listeners=SSL://"+byName(addr), "--set", "ssl.keystore.type=PEM",
			"--set", "ssl.keystore.location="+store, "--http", "off", "--data-dir", "memory:")
		p.verifyWithAllClients(t, byName(addr), login{listener: "SSL"})
	})

	threeBrokers := func(t *testing.T) *proc.Cluster {
		// The cluster sets the omitted flags, because its brokers share one machine.
		return proc.NewCluster(t, proc.ClusterConfig{Nodes: 3, Key: "a key that only this test's brokers know",
			Args: flags(t, "--advertise broker-1:9092 --tls-cert", "--node-id", "--listen", "--advertise", "--join",
				"--bootstrap-expect", "--cluster-key-file")})
	}
	t.Run("the page's three brokers", func(t *testing.T) {
		c := threeBrokers(t)
		for _, b := range c.Nodes {
			b.With("--advertise", byName(b.Addr))
		}
		proc.StartTogether(t, c.Nodes...)
		testkit.Check(t, c.AwaitWell(t.Context(), patience))
		p.verifyWithAllClients(t, byName(c.Nodes[0].Addr), alice)
		for _, b := range c.Nodes {
			expect.Equal(t, "whether a broker warns", strings.Contains(b.Output(), uncovered), false)
		}
	})
	t.Run("three brokers without --advertise", func(t *testing.T) {
		c := threeBrokers(t)
		proc.StartTogether(t, c.Nodes...)
		for _, b := range c.Nodes {
			expect.Equal(t, "the number of a broker's warnings", strings.Count(b.Output(), uncovered), 1)
		}
	})
}

func byName(addr string) string { return strings.Replace(addr, "127.0.0.1", "localhost", 1) }

// verifyWithAllClients produces, and consumes in a group, with each client. All of them verify host names by default.
func (p *page) verifyWithAllClients(t *testing.T, addr string, l login) {
	t.Helper()
	b := &broker{addrs: map[string]string{l.listener: addr}}
	testkit.WriteFile(t, p.file("client.properties"), l.properties(p.place, b))
	p.tool(t, "kafka-topics", "--create", "--topic", "t", "--partitions", "3", "--bootstrap-server", addr,
		"--command-config", "client.properties")

	for _, does := range []string{"write t", "read t readers"} {
		java := p.jvm.do(t, step{Run: "Client", Args: append([]string{"client.properties"}, strings.Fields(does)...)})
		expect.RequireEqual(t, "Java: "+does, strings.TrimSpace(java.Out+java.Err), works)
		python := librdkafka(t, p.place, []*broker{b}, []use{{login: l, does: does}})
		expect.RequireEqual(t, "librdkafka: "+does, python[0][0].name, works)
	}

	node := exec.CommandContext(t.Context(), "node", "client.mjs", addr, p.file(l.trusted()), "t", l.user, l.password)
	node.Env = append(os.Environ(), proc.NodePath(t, proc.KafkaJS))
	if out, err := node.CombinedOutput(); err != nil {
		t.Errorf("KafkaJS: %v\n%s", err, out)
	}
}
