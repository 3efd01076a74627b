// Package secure logs in at kbroker and at Apache Kafka in every way there is, with the clients that people use. Both
// brokers have the same server.properties, and what works and what doesn't must be the same.
package secure

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// listeners are those that clients use. The first one's port says when a broker is up.
var listeners = []string{"SASL_SSL", "SASL_PLAINTEXT", "SSL"}

// broker is one of the two sides.
type broker struct {
	name   string
	addrs  map[string]string // by listener
	tokens map[string]kadm.DelegationToken
}

// place has the files that both brokers and all clients use.
type place struct {
	dir       string
	authority *testkit.Certificate
	provider  *provider
}

func newPlace(t *testing.T) *place {
	t.Helper()
	p := &place{dir: t.TempDir(), authority: testkit.NewCA("authority"), provider: newProvider(t)}
	others := testkit.NewCA("others")
	p.authority.Save(t, p.dir)
	others.Save(t, p.dir)
	sign(t, p.authority, "broker", p.file("broker.pem"))
	sign(t, p.authority, "client", p.file("client.pem"))
	sign(t, others, "client", p.file("stranger.pem"))
	testkit.WriteFile(t, p.file("keys.json"), p.provider.public(t, "rsa", "ec"))
	return p
}

// sign writes a key and its certificate to one PEM file. It is for 127.0.0.1, and good for servers and clients.
func sign(t *testing.T, by *testkit.Certificate, name, file string) *testkit.Certificate {
	t.Helper()
	c := testkit.Certify(by, name, x509.Certificate{Subject: pkix.Name{Organization: []string{"Example"}},
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}, KeyUsage: x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}})
	_, keyFile := c.Save(t, t.TempDir())
	testkit.WriteFile(t, file, testkit.ReadFile(t, keyFile)+string(c.PEM()))
	return c
}

func (p *place) file(name string) string { return filepath.Join(p.dir, name) }

// properties returns a broker with free ports, and its server.properties.
func (p *place) properties(t *testing.T, name string) (*broker, string) {
	t.Helper()
	b := &broker{name: name, addrs: map[string]string{}, tokens: map[string]kadm.DelegationToken{}}
	words := []string{"{dir}", p.dir, "{data}", t.TempDir() + "/data", "{provider}", p.provider.url}
	for _, l := range append([]string{"controller"}, listeners...) {
		addr := testkit.FreeAddr(t)
		b.addrs[l] = addr
		words = append(words, "{"+l+"}", strings.TrimPrefix(addr, "127.0.0.1:"))
	}
	return b, strings.NewReplacer(words...).Replace(testkit.ReadFile(t, "testdata/server.properties"))
}

// start starts kbroker and, where it can run, Apache Kafka.
func (p *place) start(t *testing.T) []*broker {
	t.Helper()
	kafka, up := p.startKafka(t)
	brokers := []*broker{p.startOurs(t)}
	if kafka != nil {
		up()
		brokers = append(brokers, kafka)
	}
	return brokers
}

// startOurs starts kbroker.
func (p *place) startOurs(t *testing.T) *broker {
	t.Helper()
	b, properties := p.properties(t, "kbroker")
	file := testkit.TempFile(t, "server.properties", properties)
	proc.StartConfigured(t, b.addrs["SASL_SSL"], "--config", file, "--http", "off")
	return b
}

// startKafka starts Apache Kafka, and returns a function that waits until it is up. Both are nil where it can't run.
func (p *place) startKafka(t *testing.T) (*broker, func()) {
	t.Helper()
	if missing := proc.KafkaNeeds(); missing != "" && !testkit.SoftwareIsRequired() {
		t.Logf("no %s on this machine: nothing is compared with Apache Kafka", missing)
		return nil, nil
	}
	proc.NeedKafka(t)
	b, properties := p.properties(t, "Apache Kafka")
	k := proc.BeginKafka(t, b.addrs["SASL_SSL"], properties,
		"-Dorg.apache.kafka.sasl.oauthbearer.allowed.urls="+p.provider.url+",file://"+p.file("keys.json"))
	return b, func() { k.AwaitUp(t) }
}

// client returns a client that asks again when a broker isn't ready.
func (p *place) client(t *testing.T, b *broker, l login) *kgo.Client {
	return testkit.Client(t, append(p.options(t, b, l), kgo.RequestRetries(100), kgo.RetryTimeout(patience))...)
}

// prepare makes users, topics, rights and delegation tokens.
func (p *place) prepare(t *testing.T, b *broker) {
	t.Helper()
	ctx := t.Context()
	cl := p.client(t, b, login{listener: "SASL_SSL", mechanism: "PLAIN", user: "admin", password: "admin-secret"})
	admin := kadm.NewClient(cl)
	if _, err := admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{
		{User: "carol", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "carol-secret"},
		{User: "dave", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "dave-secret"}}); err != nil {
		t.Fatal(err)
	}
	for _, topic := range []string{"orders", "private", "carols"} {
		testkit.CreateTopic(t, cl, topic, 1, 1)
	}
	rights := kadm.NewACLs().Allow("User:alice", "User:carol", "User:CN=client,O=Example").AllowHosts().Topics("orders").
		Operations(kadm.OpRead, kadm.OpWrite)
	groups := kadm.NewACLs().Allow("User:alice").AllowHosts().Groups("readers").ResourcePatternType(
		kadm.ACLPatternPrefixed).Operations(kadm.OpRead)
	carols := kadm.NewACLs().Allow("User:carol").AllowHosts().Topics("carols").Operations(kadm.OpWrite)
	for _, r := range []*kadm.ACLBuilder{rights, groups, carols} {
		if _, err := admin.CreateACLs(ctx, r); err != nil {
			t.Fatal(err)
		}
	}
	// Kafka makes the topic with all groups' offsets when it is asked for the first group.
	for _, group := range []string{"readers", "readers-go"} { // franz-go's consumer doesn't retry while its group loads
		until(t, "the coordinator of "+group, func() error {
			_, err := admin.FetchOffsets(ctx, group)
			return err
		})
	}
	alice := kadm.NewClient(p.client(t, b, login{listener: "SASL_SSL", mechanism: "PLAIN", user: "alice",
		password: "alice-secret"}))
	for _, name := range []string{"good", "ended"} {
		token, err := alice.CreateDelegationToken(ctx, kadm.CreateDelegationToken{})
		testkit.Check(t, err)
		b.tokens[name] = token
	}
	until(t, "the end of a token", func() error { // Kafka knows a token a moment after it has made it
		_, err := alice.ExpireDelegationToken(ctx, b.tokens["ended"].HMAC, -time.Millisecond)
		return err
	})
	// Kafka's controller responds before its broker has applied the change. All earlier changes are applied before it.
	testkit.Await(t, patience, b.name+" lists only the valid token", func() bool {
		listed, err := alice.DescribeDelegationTokens(ctx)
		return err == nil && len(listed) == 1 && listed[0].TokenID == b.tokens["good"].TokenID
	})
}

// until repeats what may fail at first.
func until(t *testing.T, what string, try func() error) {
	t.Helper()
	t.Log("waiting for:", what)
	testkit.Eventually(t, patience, try)
}
