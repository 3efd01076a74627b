package follow

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// secured is a broker with TLS, SCRAM and an authorizer, whose super user is admin.
type secured struct {
	steered
	admin side
}

func startSecured(t *testing.T) secured {
	b := secured{steered: steered{t, proc.Start(t, "--tls", "--user", "admin:root", "--set", "super.users=User:admin",
		"--set", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer")}}
	b.admin = at(t, b.Addr, b.as("admin", "root")...)
	return b
}

func (b secured) as(user, password string) []kgo.Opt {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(testkit.Must(os.ReadFile(b.Dir + "/tls-authority.pem")))
	return []kgo.Opt{kgo.DialTLSConfig(&tls.Config{RootCAs: roots}),
		kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha256Mechanism())}
}

func (b secured) setPassword(user, password string) {
	testkit.Check(b.t, testkit.Must(b.admin.AlterUserSCRAMs(b.t.Context(), nil, []kadm.UpsertSCRAM{{User: user,
		Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password}})).Error())
}

// properties returns a file of client properties for the user link.
func (b secured) properties(password string) string {
	file := b.t.TempDir() + "/prod.properties"
	testkit.Check(b.t, os.WriteFile(file, fmt.Appendf(nil, "security.protocol=SASL_SSL\nssl.truststore.type=PEM\n"+
		"ssl.truststore.location=%s/tls-authority.pem\nsasl.mechanism=SCRAM-SHA-256\nsasl.jaas.config="+
		`org.apache.kafka.common.security.scram.ScramLoginModule required username="link" password="%s";`, b.Dir, password),
		0o600))
	return file
}

func (b secured) allow(user string, acls *kadm.ACLBuilder, operations ...kadm.ACLOperation) {
	testkit.Must(b.admin.CreateACLs(b.t.Context(), acls.Allow("User:"+user).AllowHosts("*").
		ResourcePatternType(kadm.ACLPatternLiteral).Operations(operations...)))
}

// run runs kbroker follow as admin, and fails unless it succeeds or fails as wanted and prints the texts.
func (b secured) run(succeeds bool, command string, texts ...string) {
	b.t.Helper()
	out, err := b.try(append(strings.Fields(command), "--user", "admin:root")...)
	b.t.Logf("$ kbroker follow %s\n%s", command, out)
	for _, text := range append(texts, "") {
		if (err == nil) != succeeds || !strings.Contains(strings.Join(strings.Fields(out), " "), text) {
			b.t.Fatalf("got %v, want success=%t and %q", err, succeeds, text)
		}
	}
}

// The steps of the manual, with TLS, authentication and ACLs on both sides, and the permissions that it lists.
func TestMigration_between_secured_clusters(t *testing.T) {
	t.Parallel()
	source, here := startSecured(t), startSecured(t)
	source.admin.create("orders", 2)
	source.admin.write("orders", 0, 5)
	var consumed kadm.Offsets
	consumed.AddOffset("orders", 0, 3, -1)
	testkit.Eventually(t, patience, func() error {
		return source.admin.CommitAllOffsets(t.Context(), "billing", consumed)
	})
	source.setPassword("link", "first")
	source.setPassword("alice", "secret")
	source.allow("alice", kadm.NewACLs().Topics("orders"), kadm.OpWrite)
	source.allow("link", kadm.NewACLs().Topics("*"), kadm.OpRead, kadm.OpDescribeConfigs, kadm.OpWrite)

	if out, err := here.try("status"); err == nil || !strings.Contains(out, "requires authentication") {
		t.Fatalf("without a user: %v\n%s", err, out)
	}
	here.run(false, "start self --from "+here.Addr+" --from-config "+here.properties("none"), "SASL_AUTHENTICATION_FAILED")
	here.run(true, "start prod --forward --interval 1h --from "+source.Addr+" --from-config "+source.properties("first"))
	here.run(false, "status", "cannot list all groups", "not healthy")
	here.run(false, "promote prod", "cannot list all groups", "ACLs are not copied", "--accept-loss")
	source.allow("link", kadm.NewACLs().Clusters(), kadm.OpDescribe, kadm.OpDescribeConfigs)
	here.run(false, "promote prod", "group billing: the link's user is not authorized")
	source.allow("link", kadm.NewACLs().Groups("*"), kadm.OpDescribe)

	source.setPassword("link", "second")
	here.run(false, "update prod --from-config "+source.properties("typo"), "SASL_AUTHENTICATION_FAILED")
	here.run(true, "update prod --rate 10MiB --from-config "+source.properties("second"), "at most 10.0 MiB/s",
		"groups ok", "acls ok", "billing synced")
	here.setPassword("alice", "secret")
	at(t, here.Addr, here.as("alice", "secret")...).write("orders", 1, 2)
	testkit.Check(t, same(source.admin.ends("orders")[1], 2))

	here.run(true, "promote prod --quiet 100ms", "orders promoted")
	source.admin.write("orders", 0, 4)
	here.run(false, "status prod", "4 offsets are only at the source")
	here.run(true, "recover prod", "recovered 4 late records")
	here.run(true, "status prod")
	here.run(true, "stop prod", "Removed link prod")
	testkit.Check(t, same(len(here.admin.read("orders")), 11))
	o, _ := testkit.Must(here.admin.FetchOffsets(t.Context(), "billing")).Lookup("orders", 0)
	testkit.Check(t, same(o.At, 3))
}

func TestSource_that_is_far_away(t *testing.T) {
	t.Parallel()
	source, here := startSecured(t), steered{t, proc.Start(t)}
	source.admin.create("orders", 1)
	source.admin.write("orders", 0, 5)
	source.setPassword("link", "secret")
	source.allow("link", kadm.NewACLs().Topics("*"), kadm.OpAll)
	here.follow("start", "prod", "--no-groups", "--no-acls", "--from-config", source.properties("secret"), "--from",
		behindProxy(t, source.Addr, 350*time.Millisecond))
	here.awaitStatus("prod", "settings ok", "orders following 1 0")
	here.follow("promote", "prod", "--quiet", "0s")
}

func TestSource_with_OAuth(t *testing.T) {
	t.Parallel()
	const module = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required " +
		`unsecuredLoginStringClaim_sub="link";`
	plain, addr, file := testkit.FreeAddr(t), testkit.FreeAddr(t), t.TempDir()+"/oauth.properties"
	proc.StartConfigured(t, plain, "--data-dir", t.TempDir(), "--http", "off", "--topic", "orders:1",
		"--set", "listeners=PLAINTEXT://"+plain+",SASL_PLAINTEXT://"+addr, "--set", "sasl.enabled.mechanisms=OAUTHBEARER",
		"--set", "listener.name.sasl_plaintext.oauthbearer.sasl.jaas.config="+module)
	at(t, plain).write("orders", 0, 3)
	testkit.Check(t, os.WriteFile(file, []byte("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=OAUTHBEARER\n"+
		"sasl.jaas.config="+module), 0o600))
	b, here := linked(t, addr, "orders", "--from-config", file)
	awaitSame(at(t, plain), here, "orders")
	if out, err := b.Command(t, "kafka-topics", "--bootstrap-server", addr, "--command-config", file,
		"--list"); err != nil ||
		!strings.Contains(out, "orders") {
		t.Errorf("kafka-topics: %v\n%s", err, out)
	}
}

// register registers a schema of a primitive Avro type, and returns the response.
func register(t *testing.T, b *proc.Broker, subject, avroType string) string {
	resp, err := http.Post("http://"+b.HTTP+"/registry/subjects/"+subject+"/versions", "application/json",
		strings.NewReader(`{"schema": "\"`+avroType+`\""}`))
	testkit.Check(t, err)
	defer resp.Body.Close()
	return string(testkit.Must(io.ReadAll(resp.Body)))
}

func TestRegistry_takes_local_schemas_beside_those_of_the_source(t *testing.T) {
	t.Parallel()
	source := proc.Start(t, "--topic", "orders:1")
	register(t, source, "orders-value", "int")
	for i, flags := range [][]string{nil, {"--from-registry", "http://" + source.HTTP + "/registry"}} {
		b, _ := linked(t, source.Addr, "orders", flags...)
		awaitSchema := func(id int, avroType string) {
			testkit.Eventually(t, patience, func() error {
				_, body := testkit.HTTP(t, "GET", fmt.Sprintf("http://%s/registry/schemas/ids/%d", b.HTTP, id), "")
				return same(strings.Contains(body, avroType), true)
			})
		}
		awaitSchema(1, "int")
		for subject, want := range map[string]string{"local-value": `"id":1000000000`, "orders-key": "source's registry"} {
			if got := register(t, b.Broker, subject, "bytes"); !strings.Contains(got, want) {
				t.Fatalf("%s: got %s, want %s", subject, got, want)
			}
		}
		avroType := []string{"long", "float"}[i]
		b.follow("update", "prod", "--interval", "1h")
		register(t, source, avroType+"-value", avroType)
		_, body := testkit.HTTP(t, "GET", fmt.Sprintf("http://%s/registry/schemas/ids/%d", b.HTTP, 2+i), "")
		if !strings.Contains(body, avroType) {
			t.Fatalf("the first lookup of a new schema returned %s", body)
		}
		b.follow("promote", "prod", "--quiet", "0s")
		awaitSchema(1_000_000_000, "bytes")
	}
}
