package secure

import (
	"crypto/tls"
	"encoding/base64"
	"errors"
	"regexp"
	"strings"
	"testing"

	"github.com/go-jose/go-jose/v4"
	"github.com/twmb/franz-go/pkg/kadm"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// page is docs/running/security.md. Its lines are run as they are, but for addresses, folders and passwords. Every
// password is "secret".
type page struct {
	*place
	text  string
	addr  string            // of the broker, where the page has port 9092
	http  string            // of the broker's HTTP
	mains map[string]string // the main classes of Kafka's tools
	jvm   *jvm
}

func newPage(t *testing.T) *page {
	t.Helper()
	text := testkit.ReadFile(t, "../../docs/running/security.md")
	p := &page{place: newPlace(t), text: text, mains: map[string]string{}}
	p.jvm = startJVM(t, p.dir)
	names := []string{"kafka-topics", "kafka-configs", "kafka-acls", "kafka-delegation-tokens"}
	for i, main := range strings.Fields(string(output(t, nil, "../kafka.sh", append([]string{"main"}, names...)...))) {
		p.mains[names[i]] = main
	}
	return p
}

// block returns the indented lines that contain a text.
func (p *page) block(t *testing.T, with string) string {
	t.Helper()
	for part := range strings.SplitSeq(p.text, "\n\n") {
		if strings.HasPrefix(part, "    ") && strings.Contains(part, with) {
			return strings.NewReplacer("\n    ", "\n", "localhost:9092", p.addr, "kafka.example.com:9092", p.addr,
				"://:9092", "://"+p.addr, " :9092", " "+p.addr, "/etc/kafka", p.dir, "kbroker-data", p.file("kbroker-data"),
				"https://id.example.com/keys", p.provider.url, "...", "secret").Replace(part[len("    "):])
		}
	}
	t.Fatalf("the page has no lines with %q", with)
	return ""
}

// commands returns the words of each command in a block. A shell reads them, in which the programs only print them.
func (p *page) commands(t *testing.T, with string) (commands [][]string) {
	t.Helper()
	shell := "PATH=\n"
	for _, name := range []string{"kbroker", "kafka-configs", "kafka-acls"} {
		shell += name + `() { printf '%s\0' ` + name + ` "$@" ''; }` + "\n"
	}
	for command := range strings.SplitSeq(string(output(t, nil, "bash", "-ec", shell+p.block(t, with))), "\x00\x00") {
		if command != "" {
			commands = append(commands, strings.Split(command, "\x00"))
		}
	}
	return commands
}

// start starts the broker on new addresses. flags are asked for once the address for clients is known.
func (p *page) start(t *testing.T, flags func() []string) *proc.Broker {
	t.Helper()
	p.addr, p.http = testkit.FreeAddr(t), testkit.FreeAddr(t)
	return proc.StartConfigured(t, p.addr, append(flags(), "--http", p.http)...)
}

// run runs Kafka's tools as a block has them.
func (p *page) run(t *testing.T, with string) {
	t.Helper()
	for _, words := range p.commands(t, with) {
		p.tool(t, words...)
	}
}

// asAdmin runs one of Kafka's tools as the page's administrator.
func (p *page) asAdmin(t *testing.T, words ...string) string {
	t.Helper()
	return p.tool(t, append(words, "--bootstrap-server", p.addr, "--command-config", "admin.properties")...)
}

// tool runs one of Kafka's tools, and returns what it printed.
func (p *page) tool(t *testing.T, words ...string) string {
	t.Helper()
	r := p.jvm.do(t, step{Run: p.mains[words[0]], Args: words[1:]})
	if r.Exit != 0 || r.Err != "" {
		t.Fatalf("%s ends with %d:\n%s%s", strings.Join(words, " "), r.Exit, r.Out, r.Err)
	}
	return r.Out
}

// expect uses the broker, and compares what comes of it.
func (p *page) expect(t *testing.T, b *broker, uses ...use) {
	t.Helper()
	for _, u := range uses {
		if got := errorName(p.franzGo(t, b, u)); meanings[got] != u.want {
			t.Errorf("%s, %s: %s, want: %s", u.name, u.does, got, u.want)
		}
	}
}

// TestPage runs what docs/running/security.md tells people to do.
func TestPage(t *testing.T) {
	p := newPage(t)
	t.Run("a password and encryption", func(t *testing.T) {
		testkit.WriteFile(t, p.file("users"), "bob:secret\n")
		b := p.start(t, func() []string {
			return append(p.commands(t, "--tls --user")[0][1:], "--data-dir", p.file("kbroker-data"), "--http-tls",
				"--user-file", p.file("users"))
		})
		testkit.WriteFile(t, p.file("alice.properties"), p.block(t, "tls-authority.pem"))
		p.tool(t, "kafka-topics", "--create", "--topic", "t", "--bootstrap-server", p.addr,
			"--command-config", "alice.properties")
		bob := login{listener: "SASL_SSL", mechanism: "SCRAM-SHA-512", user: "bob", password: "secret",
			trusts: "kbroker-data/tls-authority.pem"}
		p.expect(t, &broker{addrs: map[string]string{"SASL_SSL": p.addr}}, use{"bob", bob, "write t", works, nil})
		for _, command := range [][]string{{"healthcheck"}, {"cluster", "status"}} {
			for _, how := range [][]string{{"https://" + p.http}, {p.http, "--http-tls"}} {
				if out, err := b.Command(t, append(command, how...)...); err != nil {
					t.Errorf("kbroker %v %v: %v\n%s", command, how, err, out)
				}
			}
		}
	})
	t.Run("enabling ACLs", p.enablingACLs)
	t.Run("Kafka's settings", p.settings)
	t.Run("users in a JAAS file", func(t *testing.T) {
		testkit.WriteFile(t, p.file("jaas.conf"), []byte(`KafkaServer {
			org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="secret";
		};`))
		t.Setenv("KAFKA_OPTS", "-Djava.security.auth.login.config="+p.file("jaas.conf"))
		p.start(t, func() []string {
			return []string{"--set", "listeners=SASL_PLAINTEXT://" + p.addr, "--data-dir", "memory:"}
		})
		b := &broker{addrs: map[string]string{"SASL_PLAINTEXT": p.addr}}
		alice := login{listener: "SASL_PLAINTEXT", mechanism: "PLAIN", user: "alice", password: "secret"}
		bob := alice
		bob.user = "bob"
		p.expect(t, b, use{"alice", alice, "topics", works, nil}, use{"bob", bob, "topics", noLogin, nil})
	})
	t.Run("OAUTHBEARER", func(t *testing.T) {
		p.start(t, func() []string {
			testkit.WriteFile(t, p.file("server.properties"), "listeners=SASL_PLAINTEXT://"+p.addr+"\n"+
				p.block(t, "oauthbearer"))
			return []string{"--config", p.file("server.properties"), "--data-dir", "memory:"}
		})
		b := &broker{addrs: map[string]string{"SASL_PLAINTEXT": p.addr}}
		if said := p.present(t, b, "SASL_PLAINTEXT", p.provider.token(t, "rsa", jose.RS256, nil)); said != "for a while" {
			t.Errorf("a good token: %s", said)
		}
		if said := p.present(t, b, "SASL_PLAINTEXT", p.provider.token(t, "rsa", jose.RS256,
			map[string]any{"iss": "others"})); said != refused {
			t.Errorf("a token of others: %s", said)
		}
	})
}

// enablingACLs starts the broker with the page's authorizer, and runs kbroker's commands that create ACLs.
func (p *page) enablingACLs(t *testing.T) {
	b := p.start(t, func() []string {
		return append(p.commands(t, "--set super.users")[0][1:], "--data-dir", p.file("acls"))
	})
	as := func(user string, args ...string) (string, error) {
		return b.Command(t, append(args, "--broker", p.addr, "--tls", "--user", user+":secret")...)
	}
	if out, err := as("admin", "produce", "orders", "first"); err != nil {
		t.Fatalf("the super user can't produce: %v\n%s", err, out)
	}
	if out, _ := as("alice", "produce", "orders", "denied"); !strings.Contains(out, "AUTHORIZATION_FAILED") {
		t.Errorf("producing without an ACL printed %q, want an authorization error", out)
	}

	for _, words := range p.commands(t, "kbroker acl allow") {
		if out, err := b.Command(t, append(words[1:], "--broker", p.addr)...); err != nil {
			t.Fatalf("%s: %v\n%s", strings.Join(words, " "), err, out)
		}
	}
	if out, err := as("alice", "produce", "orders", "second"); err != nil {
		t.Errorf("alice can't produce with the ACLs: %v\n%s", err, out)
	}
	if out, err := as("alice", "consume", "orders", "--group", "billing"); err != nil || out != "first\nsecond\n" {
		t.Errorf("alice's consumer has the result %v and printed %q, want the two records", err, out)
	}
}

// settings starts the broker with the page's server.properties, and then does all that the page has Kafka's tools do.
func (p *page) settings(t *testing.T) {
	p.newStore(t, "broker.p12")
	p.start(t, func() []string {
		testkit.WriteFile(t, p.file("server.properties"), p.block(t, "ssl.keystore.type")+
			"\ndelegation.token.secret.key=secret\n")
		return []string{"--config", p.file("server.properties"), "--data-dir", p.file("data")}
	})
	testkit.WriteFile(t, p.file("admin.properties"), p.block(t, `username="admin"`))
	b := &broker{addrs: map[string]string{"SASL_SSL": p.addr}, tokens: map[string]kadm.DelegationToken{}}
	alice := login{listener: "SASL_SSL", mechanism: "PLAIN", user: "alice", password: "secret"}
	carol := login{listener: "SASL_SSL", mechanism: "SCRAM-SHA-256", user: "carol", password: "secret"}
	t.Run("users and rights", func(t *testing.T) {
		p.asAdmin(t, "kafka-topics", "--create", "--topic", "orders")
		p.run(t, "--entity-name carol")
		p.run(t, "--consumer --topic orders")
		p.expect(t, b, use{"carol", carol, "topics", works, nil}, use{"carol", carol, "read orders billing", noTopic, nil},
			use{"alice", alice, "read orders others", noGroup, nil})
		if out := p.asAdmin(t, "kafka-acls", "--list", "--principal", "User:bob"); !strings.Contains(out,
			"name=orders-, patternType=PREFIXED") || !strings.Contains(out, "operation=WRITE") {
			t.Errorf("bob's rights: %s", out)
		}
	})
	t.Run("delegation tokens", func(t *testing.T) {
		out := p.asAdmin(t, "kafka-delegation-tokens", "--create", "--max-life-time-period", "-1")
		token := regexp.MustCompile(`(?m)^(\S+)\s+(\S+=)\s+User:admin\s`).FindStringSubmatch(out)
		if token == nil {
			t.Fatalf("no token in: %s", out)
		}
		hmac, err := base64.StdEncoding.DecodeString(token[2])
		testkit.Check(t, err)
		b.tokens["admin's"] = kadm.DelegationToken{TokenID: token[1], HMAC: hmac}
		byToken := login{listener: "SASL_SSL", mechanism: "SCRAM-SHA-256", delegated: "admin's"}
		p.expect(t, b, use{"a job", byToken, "write orders", works, nil},
			use{"alice", alice, "read orders billing", works, nil})
	})
	t.Run("quotas", func(t *testing.T) {
		p.run(t, "producer_byte_rate=")
		if out := p.asAdmin(t, "kafka-configs", "--describe", "--entity-type", "users", "--entity-name",
			"alice"); !strings.Contains(out, "producer_byte_rate=1.048576E7") {
			t.Errorf("alice's quotas: %s", out)
		}
	})
	t.Run("renewing certificates", func(t *testing.T) {
		for _, renew := range []func(){
			func() { p.newStore(t, "broker.p12") },
			func() { p.newStore(t, "new.p12"); p.run(t, "new.p12") },
		} {
			old := p.certificate(t)
			renew()
			until(t, "the new certificate", func() error {
				if p.certificate(t) == old {
					return errors.New("it is the old one")
				}
				return nil
			})
		}
	})
}

// newStore makes a certificate for the broker, and writes it to a PKCS #12 store.
func (p *page) newStore(t *testing.T, file string) {
	t.Helper()
	c := sign(t, p.authority, "broker", p.file("broker.pem"))
	store, err := pkcs12.Modern.Encode(c.Key, c.Certificate, nil, "secret")
	testkit.Check(t, err)
	testkit.WriteFile(t, p.file(file), store)
}

// certificate returns the serial number of the broker's certificate.
func (p *page) certificate(t *testing.T) string {
	t.Helper()
	conn, err := (&tls.Dialer{Config: p.tls(t, login{})}).DialContext(t.Context(), "tcp", p.addr)
	testkit.Check(t, err)
	defer conn.Close()
	return conn.(*tls.Conn).ConnectionState().PeerCertificates[0].SerialNumber.String()
}
