package backup

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"golang.org/x/sync/errgroup"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const admin = "admin:admins-secret"

func securedCluster(t *testing.T, key string) *proc.Cluster {
	return proc.NewCluster(t, proc.ClusterConfig{Nodes: 3, Key: key + " key that is long enough for a cluster",
		Args: []string{"--tls", "--http-tls", "--user", admin, "--set", "super.users=User:admin", "--set",
			"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"}})
}

func caOf(t *testing.T, b *proc.Broker) string {
	return testkit.ReadFile(t, b.Dir+"/tls-authority.pem")
}

// awaitOneCA waits until all brokers have the same CA, and returns it.
func awaitOneCA(t *testing.T, brokers []*proc.Broker) (ca string) {
	t.Helper()
	testkit.Await(t, patience, "one CA", func() bool {
		ca = caOf(t, brokers[0])
		return caOf(t, brokers[1]) == ca && caOf(t, brokers[len(brokers)-1]) == ca
	})
	return ca
}

func credentials(ca, user, password string) []kgo.Opt {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(ca))
	return []kgo.Opt{kgo.DialTLSConfig(&tls.Config{RootCAs: roots}),
		kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha256Mechanism())}
}

// corruptLeader changes a byte of a value in the leader's replica of orders-0, and returns the leader's ID.
func corruptLeader(t *testing.T, c *proc.Cluster, adminClient *kadm.Client, value string) int32 {
	leader := testkit.Must(adminClient.ListTopics(t.Context(), "orders"))["orders"].Partitions[0].Leader
	name := filepath.Join(c.Nodes[leader-1].Dir, "orders-0", "00000000000000000000.log")
	at := bytes.Index(testkit.Must(os.ReadFile(name)), []byte(value))
	file := testkit.Must(os.OpenFile(name, os.O_WRONLY, 0))
	testkit.Must(file.WriteAt([]byte{^value[0]}, int64(at)))
	testkit.Check(t, file.Close())
	return leader
}

// The steps of the manual, with TLS, authentication and ACLs together.
func TestSecuredCluster(t *testing.T) {
	t.Parallel()
	c, store := securedCluster(t, "the first"), t.TempDir()
	proc.StartTogether(t, c.Nodes...)
	ca := awaitOneCA(t, c.Nodes)
	producer := client(t, c.Addrs(), credentials(ca, "admin", "admins-secret")...)
	adminClient := kadm.NewClient(producer)
	testkit.CreateTopic(t, producer, "orders", 1, 3)
	testkit.Must(adminClient.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{{User: "ann",
		Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "anns-secret"}}))
	testkit.Must(adminClient.CreateACLs(t.Context(), kadm.NewACLs().Allow("User:ann").AllowHosts("*").Topics("orders").
		ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpRead)))
	values := produce(t, producer, 3, 1000)
	connection := []string{"--http", c.Nodes[0].HTTP, "--http-tls", "--user", admin}
	backup := append([]string{"backup", store}, connection...)

	leader := corruptLeader(t, c, adminClient, values[1])
	if out := run(t, backup...); !strings.Contains(out, fmt.Sprintf("orders-0 on broker %d is corrupt", leader)) {
		t.Fatalf("the backup doesn't name the corrupt replica: %s", out)
	}
	var concurrent errgroup.Group
	for range 3 {
		concurrent.Go(func() error { return command(t, append(backup, "--keep", "1")...).Run() })
	}
	testkit.Check(t, concurrent.Wait())
	first := nameIn(run(t, append(backup, "--keep", "1")...))
	values = append(values, produce(t, producer, 1, 1000)...)
	run(t, backup...)
	if out := run(t, "backup", "verify", store); strings.Count(out, ": ok") != 2 {
		t.Fatalf("verify: %s", out)
	}
	for _, b := range c.Nodes {
		b.Kill()
	}

	// With a new cluster key, the brokers agree on a new CA. The one with another backup is rejected.
	again := securedCluster(t, "another")
	restoreInto(t, again.Nodes[0], store, "--node-id", "1", "--backup", first)
	restoreInto(t, again.Nodes[1], store, "--node-id", "2")
	restoreInto(t, again.Nodes[2], store, "--node-id", "3")
	odd := again.Nodes[0]
	testkit.Check(t, odd.Begin())
	proc.StartTogether(t, again.Nodes[1:]...)
	testkit.Await(t, patience, "the rejection", func() bool { return !odd.Running() })
	if !strings.Contains(odd.Output(), "this broker was restored from backup "+first) {
		t.Fatalf("the rejected broker printed: %s", odd.Output())
	}
	odd.Dir = t.TempDir()
	odd.Restart(t)
	holds(t, odd, values, credentials(awaitOneCA(t, again.Nodes), "ann", "anns-secret")...)
	for _, b := range again.Nodes {
		b.Kill()
	}

	// With the former key, clients can keep trusting the former CA.
	same := securedCluster(t, "the first")
	for i, b := range same.Nodes {
		restoreInto(t, b, store, "--node-id", fmt.Sprint(i+1), "--only-topic", "orders")
	}
	proc.StartTogether(t, same.Nodes...)
	holds(t, same.Nodes[0], values, credentials(ca, "ann", "anns-secret")...)
}
