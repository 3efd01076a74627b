package program

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/compat-tests/rawbatch"
	"github.com/kbroker/kbroker/internal/base/clients"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// clientsTimeout only detects a hang.
const clientsTimeout = time.Minute

// securedCluster is three brokers in the production profile, with TLS, users and ACLs.
type securedCluster struct {
	*proc.Cluster
	t      *testing.T
	ca     *testkit.Certificate
	caFile string
}

func startSecuredCluster(t *testing.T) securedCluster {
	proc.SkipWithoutRoom(t)
	ca, dir := testkit.NewCA("authority"), t.TempDir()
	caFile, _ := ca.Save(t, dir)
	loopback := x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	cert, key := testkit.Certify(ca, "broker", loopback).Save(t, dir)
	users := testkit.TempFile(t, "users", strings.ReplaceAll("admin:P\nshop:P\nauditor:P\n", "P", savedPassword))
	c := proc.NewCluster(t, proc.ClusterConfig{Nodes: 3, Key: "a key for the test's cluster", Args: []string{
		"--profile", "production", "--tls-cert", cert, "--tls-key", key, "--user-file", users,
		"--set", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"--set", "super.users=User:admin"}})
	proc.StartTogether(t, c.Nodes...)
	return securedCluster{c, t, ca, caFile}
}

// run runs a command with nothing but a user's saved connection, which names one broker.
func (c securedCluster) run(user, line string) (string, error) {
	file := testkit.TempFile(c.t, "client.properties", strings.Join([]string{"bootstrap.servers=" + c.Nodes[0].Addr,
		"security.protocol=SASL_SSL", "ssl.ca.location=" + c.caFile, "sasl.mechanisms=SCRAM-SHA-512",
		"sasl.username=" + user, "sasl.password=" + savedPassword}, "\n"))
	cmd := exec.CommandContext(c.t.Context(), proc.Binary(c.t), strings.Fields(line)...)
	cmd.Env = append(os.Environ(), "KBROKER_CLIENT_CONFIG="+file)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// await runs a command until it succeeds, with a match for each pattern. It returns the output.
func (c securedCluster) await(user, line string, patterns ...string) (out string) {
	c.t.Helper()
	testkit.Eventually(c.t, clientsTimeout, func() (err error) {
		out, err = c.run(user, line)
		for _, pattern := range patterns {
			if !regexp.MustCompile(pattern).MatchString(out) {
				return fmt.Errorf("%s: want a match of %s in:\n%s", line, pattern, out)
			}
		}
		return err
	})
	return out
}

func (c securedCluster) client(id, password string, opts ...kgo.Opt) *kgo.Client {
	return c.clientWithTLS(id, append(opts, kgo.SASL(scram.Auth{User: "shop", Pass: password}.AsSha512Mechanism()))...)
}

func (c securedCluster) clientWithTLS(id string, opts ...kgo.Opt) *kgo.Client {
	roots := x509.NewCertPool()
	roots.AddCert(c.ca.Certificate)
	return testkit.ClientOf(c.t, c.Addrs(), append(opts, kgo.ClientID(id), kgo.DialTLSConfig(&tls.Config{RootCAs: roots}),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
}

func TestClientList_finds_the_top_producer_an_old_library_and_a_wrong_password(t *testing.T) {
	t.Parallel()
	c := startSecuredCluster(t)
	c.await("admin", "client --json") // until the cluster serves
	for _, line := range []string{"topic create orders -p 3 --replicas 3", "topic create salaries",
		"topic create refunds", "acl allow shop write topic:orders", "acl allow shop write topic:salaries",
		"acl allow auditor describe cluster", "acl allow auditor describe topic:orders"} {
		c.await("admin", line)
	}

	// On each single broker, checkout isn't the top producer.
	checkout := c.client("checkout", savedPassword)
	payroll := c.client("payroll", savedPassword, kgo.SoftwareNameAndVersion("sarama", "1.19.0"))
	send := func(cl *kgo.Client, topic string, partition int32, kibibytes int) {
		record := kgo.Record{Topic: topic, Partition: partition, Value: make([]byte, kibibytes<<10)}
		testkit.Eventually(t, clientsTimeout, func() error { // until the leader has the ACL
			return cl.ProduceSync(t.Context(), new(record)).FirstErr()
		})
	}
	for partition := range int32(3) {
		send(checkout, "orders", partition, 100)
	}
	send(payroll, "salaries", 0, 200)
	send(payroll, "orders", 0, 10)
	for name, err := range map[string]error{
		"a denied topic":   payroll.ProduceSync(t.Context(), &kgo.Record{Topic: "refunds"}).FirstErr(),
		"a wrong password": c.client("invoices", "wrong").Ping(t.Context()),
		"no SASL":          c.clientWithTLS("plain").Ping(t.Context()),
		"a token":          c.clientWithTLS("token", kgo.SASL(oauth.Auth{Token: "t"}.AsMechanism())).Ping(t.Context()),
		"no TLS":           testkit.ClientOf(t, c.Nodes[2].Addr).Ping(t.Context()),
	} {
		if err == nil {
			t.Fatal("a client has succeeded with", name)
		}
	}

	out := c.await("admin", "client list",
		`^PRINCIPAL .*\nUser:shop +checkout +127.0.0.1 +kgo \S+ +\d+ +\S+ ago +300\S* KiB +0 B +orders +.*\n`+
			`User:shop +payroll +127.0.0.1 +sarama 1.19.0 .* salaries, orders +\S+ ago: denied \w+ on topic refunds\n`,
		`\nunauthenticated +invoices +127.0.0.1 +kgo \S+ +0 .* ago: login failed: wrong credentials \(SCRAM-SHA-512\)\n`,
		`\nunauthenticated +plain .* ago: login failed: the client doesn't use SASL as the listener requires\n`,
		`\nunauthenticated +token .* ago: login failed: unsupported SASL mechanism\n`,
		`\nunauthenticated +- +127.0.0.1 .* ago: login failed: no TLS handshake\n`)
	t.Log("\n" + out)
	expect.Equal(t, "rows of clients that haven't logged in", strings.Count(out, "unauthenticated"), 4)
	c.await("admin", "client list --topic salaries --json",
		`^\{"clients":\[\{"principal":"User:shop","clientId":"payroll",[^\n]*"topics":\[\{"topic":"salaries",[^{]*\}\]`)

	out = c.await("auditor", "client", `payroll .* 10\S* KiB +0 B +orders +\S+ ago: denied \w+ on a hidden topic\n`)
	if strings.Contains(out, "salaries") || strings.Contains(out, "refunds") {
		t.Errorf("the auditor sees a hidden topic:\n%s", out)
	}
	for _, rejected := range []struct{ user, line, want string }{
		{"shop", "client", "kbroker acl allow USER describe cluster"},
		{"auditor", "client --topic salaries", "you aren't authorized to describe it"},
		{"admin", "client --topic ordres", "did you mean orders?"},
	} {
		if out, err := c.run(rejected.user, rejected.line); err == nil || !strings.Contains(out, rejected.want) {
			t.Errorf("%s as %s: got %v, want a failure with %q in:\n%s", rejected.line, rejected.user, err,
				rejected.want, out)
		}
	}

	c.Nodes[2].Stop()
	c.await("admin", "client", `checkout`, `The clients of broker 3 are missing: it is fenced\.`)
}

func TestClientList_stays_within_its_limits_with_10000_random_IDs(t *testing.T) {
	t.Parallel()
	const total, open = 10_000, 100
	b := proc.Start(t, "--topic", "orders:1")
	req := rawbatch.Batch{Topic: "orders", ProducerID: -1, ProducerEpoch: -1, Sequence: -1, Value: "a"}.Request()
	req.Version, req.Acks = 9, 1
	conns := make([]net.Conn, open)
	for i := range total {
		// Most IDs reuse a connection, which spares the machine's ports.
		conn := conns[i%open]
		if i%1000 < open {
			if conn != nil {
				conn.Close()
			}
			conn = testkit.Dial(t, b.Addr)
			conns[i%open] = conn
		}
		testkit.Must(conn.Write(testkit.Frame(rand.Text()+strings.Repeat("x", 1000), req, 1)))
		resp := &kmsg.ProduceResponse{Version: req.Version}
		testkit.Must(testkit.ReadResponse(conn, resp))
		expect.RequireEqual(t, "the error of a Produce", resp.Topics[0].Partitions[0].ErrorCode, 0)
	}

	testkit.Eventually(t, clientsTimeout, func() error { // until the broker has noticed the closed connections
		ctx, cancel := context.WithTimeout(t.Context(), clientsTimeout)
		defer cancel()
		out, err := exec.CommandContext(ctx, proc.Binary(t), "client", "--json", "-b", b.Addr).Output()
		var got clients.List
		if err != nil || json.Unmarshal(out, &got) != nil {
			return testkit.Permanent(fmt.Errorf("client --json: %w: %.200s", err, out))
		}
		connected := 0
		for _, c := range got.Clients {
			connected += min(c.Connections, 1)
			if len(c.ClientID) > 256 {
				return testkit.Permanent(fmt.Errorf("a client ID has %d bytes", len(c.ClientID)))
			}
		}
		if departed := len(got.Clients) - connected; connected != open+1 || departed != 900 {
			return fmt.Errorf("%d connected and %d departed clients, want %d and 900", connected, departed, open+1)
		}
		return nil
	})
}
