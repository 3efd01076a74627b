package secure

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/kbroker/kbroker/compat-tests/proc"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// stay is how long clients write that stay. A session of theirs lasts 5 seconds.
const stay = 7 * time.Second

// patience is how long a client may take to learn what it can do.
const patience = 60 * time.Second

// toolWorks begins the outcome of a tool that ended well.
const toolWorks = "kafka-topics ends with 0"

// login is how a client comes to a broker, in no client's own words.
type login struct {
	listener  string
	mechanism string // of SASL; empty for none
	user      string
	password  string
	// delegated names a delegation token that is used instead of user and password.
	delegated string
	// token is the file with that of OAUTHBEARER.
	token string
	// trusts is the authority that the client trusts; the brokers' own where empty.
	trusts string
	// certificate is the file with the client's key and certificate.
	certificate string
}

// secret returns the user and the password that SASL needs.
func (l login) secret(b *broker) (user, password string) {
	if l.delegated == "" {
		return l.user, l.password
	}
	token := b.tokens[l.delegated]
	return token.TokenID, base64.StdEncoding.EncodeToString(token.HMAC)
}

func (l login) trusted() string { return cmp.Or(l.trusts, "authority.pem") }

// properties returns the settings of Java clients.
func (l login) properties(p *place, b *broker) string {
	lines := []string{"bootstrap.servers=" + b.addrs[l.listener], "security.protocol=" + l.listener,
		"ssl.truststore.type=PEM", "ssl.truststore.location=" + p.file(l.trusted())}
	if l.certificate != "" {
		lines = append(lines, "ssl.keystore.type=PEM", "ssl.keystore.location="+p.file(l.certificate))
	}
	user, password := l.secret(b)
	escape := strings.NewReplacer(`"`, `\\"`).Replace
	module := `org.apache.kafka.common.security.scram.ScramLoginModule required username="%s" password="%s"`
	switch l.mechanism {
	case "":
		return strings.Join(lines, "\n")
	case "PLAIN":
		module = `org.apache.kafka.common.security.plain.PlainLoginModule required username="%s" password="%s"`
	case "OAUTHBEARER":
		return strings.Join(append(lines, "sasl.mechanism=OAUTHBEARER",
			"sasl.oauthbearer.token.endpoint.url=file://"+p.file(l.token),
			"sasl.login.callback.handler.class=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler",
			"sasl.jaas.config=org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required;"), "\n")
	}
	if l.delegated != "" {
		module += " tokenauth=true"
	}
	return strings.Join(append(lines, "sasl.mechanism="+l.mechanism,
		"sasl.jaas.config="+fmt.Sprintf(module, user, escape(password))+";"), "\n")
}

// librdkafka returns the settings of clients on librdkafka, and the token for client.py.
func (l login) librdkafka(t *testing.T, p *place, b *broker) map[string]string {
	t.Helper()
	user, password := l.secret(b)
	config := map[string]string{"bootstrap.servers": b.addrs[l.listener], "security.protocol": l.listener,
		"ssl.ca.location": p.file(l.trusted())}
	if l.certificate != "" {
		config["ssl.certificate.location"], config["ssl.key.location"] = p.file(l.certificate), p.file(l.certificate)
	}
	switch l.mechanism {
	case "":
	case "OAUTHBEARER":
		config["sasl.mechanism"], config["token"] = l.mechanism, testkit.ReadFile(t, p.file(l.token))
	default:
		config["sasl.mechanism"], config["sasl.username"], config["sasl.password"] = l.mechanism, user, password
	}
	return config
}

// tls returns how a Go program encrypts.
func (p *place) tls(t *testing.T, l login) *tls.Config {
	t.Helper()
	config := &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12, ServerName: "127.0.0.1"}
	config.RootCAs.AppendCertsFromPEM([]byte(testkit.ReadFile(t, p.file(l.trusted()))))
	if l.certificate != "" {
		pair, err := tls.LoadX509KeyPair(p.file(l.certificate), p.file(l.certificate))
		testkit.Check(t, err)
		// Sent whichever authorities the broker names: whether it is good is for the broker to say.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	}
	return config
}

// options returns the settings of franz-go.
func (p *place) options(t *testing.T, b *broker, l login) []kgo.Opt {
	t.Helper()
	options := []kgo.Opt{kgo.SeedBrokers(b.addrs[l.listener]), kgo.RequestRetries(0), kgo.RetryTimeout(time.Second)}
	if strings.HasSuffix(l.listener, "SSL") {
		options = append(options, kgo.DialTLSConfig(p.tls(t, l)))
	}
	user, password := l.secret(b)
	var m sasl.Mechanism
	switch auth := (scram.Auth{User: user, Pass: password, IsToken: l.delegated != ""}); l.mechanism {
	case "":
		return options
	case "PLAIN":
		m = plain.Auth{User: user, Pass: password}.AsMechanism()
	case "SCRAM-SHA-256":
		m = auth.AsSha256Mechanism()
	case "SCRAM-SHA-512":
		m = auth.AsSha512Mechanism()
	case "OAUTHBEARER":
		m = oauth.Auth{Token: testkit.ReadFile(t, p.file(l.token))}.AsMechanism()
	}
	return append(options, kgo.SASL(m))
}

// use is a way to use a broker.
type use struct {
	name string
	login
	// does is what the client does then: "topics" lists them; or "write TOPIC", "read TOPIC GROUP". "stay TOPIC" writes
	// for longer than a session lasts, and fails if a connection ends.
	does string
	want string
	// but has what is different for one client.
	but map[string]string
}

// outcome is what came of a use.
type outcome struct {
	// name is "works", or the client's name for the error.
	name string
	// tool is what kafka-topics printed, where Java lists topics.
	tool string
}

// client tries all uses at all brokers.
type client func(t *testing.T, p *place, brokers []*broker, uses []use) [][]outcome

// Errors that franz-go has no name for.
const (
	// oauthRefused is that a broker gives the reason for which it refuses a token.
	oauthRefused = "unexpected data in oauth response"
	// tlsRefused stands for every alert of TLS, sent or received: which one a broker sends is up to its library.
	tlsRefused = "TLS alert"
)

// franzGo is in this process.
func franzGo(t *testing.T, p *place, brokers []*broker, uses []use) [][]outcome {
	t.Helper()
	outcomes := make([][]outcome, len(brokers))
	var all sync.WaitGroup
	for i, b := range brokers {
		outcomes[i] = make([]outcome, len(uses))
		for j, u := range uses {
			if strings.HasPrefix(u.does, "read ") {
				u.does += "-go" // a group of its own
			}
			all.Go(func() { outcomes[i][j].name = errorName(p.franzGo(t, b, u)) })
		}
	}
	all.Wait()
	return outcomes
}

func errorName(err error) string {
	var refused *kerr.Error
	var untrusted *tls.CertificateVerificationError
	var alert *net.OpError
	switch {
	case err == nil:
		return works
	case errors.As(err, &refused):
		return refused.Message
	case errors.As(err, &untrusted), errors.As(err, &alert) && alert.Op == "remote error":
		return tlsRefused
	}
	return err.Error()
}

func (p *place) franzGo(t *testing.T, b *broker, u use) error {
	ctx := testkit.Within(t, patience)
	words := strings.Fields(u.does)
	options := p.options(t, b, u.login)
	if words[0] == "read" {
		options = append(options, kgo.ConsumeTopics(words[1]), kgo.ConsumerGroup(words[2]),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	}
	if words[0] == "stay" {
		options = append(options, kgo.DisableIdempotentWrite(), kgo.RecordRetries(0))
	}
	cl, err := kgo.NewClient(options...)
	if err != nil {
		return err
	}
	defer cl.Close()
	switch words[0] {
	case "stay":
		for end := time.Now().Add(stay); err == nil && time.Now().Before(end); time.Sleep(stay / 40) {
			err = cl.ProduceSync(ctx, &kgo.Record{Topic: words[1], Value: []byte("from Go")}).FirstErr()
		}
		return err
	case "write":
		return cl.ProduceSync(ctx, &kgo.Record{Topic: words[1], Value: []byte("from Go")}).FirstErr()
	case "read":
		return cl.PollFetches(ctx).Err()
	}
	_, err = kmsg.NewPtrMetadataRequest().RequestWith(ctx, cl)
	return err
}

// librdkafka is in Python: client.py runs once.
func librdkafka(t *testing.T, p *place, brokers []*broker, uses []use) [][]outcome {
	t.Helper()
	var input [][]any
	for _, b := range brokers {
		for _, u := range uses {
			words := append(strings.Fields(u.does), "", "")
			input = append(input, []any{u.librdkafka(t, p, b), words[0], words[1], words[2] + "-python"})
		}
	}
	text, err := json.Marshal(input)
	testkit.Check(t, err)
	var names []string
	out := output(t, bytes.NewReader(text), proc.Python(t), "client.py")
	if err := json.Unmarshal(out, &names); err != nil {
		t.Fatalf("client.py printed %q: %v", out, err)
	}
	outcomes := make([][]outcome, len(brokers))
	for i, name := range names {
		outcomes[i/len(uses)] = append(outcomes[i/len(uses)], outcome{name: name})
	}
	return outcomes
}

// output runs a program, and returns what it printed.
func output(t *testing.T, stdin io.Reader, name string, args ...string) []byte {
	t.Helper()
	var errs bytes.Buffer
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Stdin, cmd.Stderr = stdin, &errs
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("running %s %s: %v\n%s%s", name, strings.Join(args, " "), err, out, errs.String())
	}
	return out
}
