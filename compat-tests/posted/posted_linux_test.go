package posted

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// patience is how long anything may take on a busy machine.
const patience = 2 * time.Minute

// client connects, writes a record and reads it.
type client struct {
	address string
	// login is MECHANISM USER PASSWORD; empty for none.
	login string
	tls   bool
	// fails is the error that it must get instead.
	fails error
}

// posted says what is right for each file in testdata.
var posted = map[string]struct {
	clients []client
	// warns has a part of each warning about settings; there must be no others.
	warns []string
	// ends is a part of the last line of a broker that must not start.
	ends string
	// running is the number of containers, in the order of their names, that start although the others end.
	running int
	// data is where the broker must keep its data, if that matters.
	data string
}{
	"tuned.properties": {clients: []client{{address: "kafka:9092"}},
		warns: []string{"line 8", "did you mean message.max.bytes?", "did you mean log.retention.ms?"}},
	"reporters.properties": {clients: []client{{address: "kafka:9092"}},
		warns: []string{"cruise.control.metrics.topic", "cruise.control.metrics.reporter", "kafka.metrics.graphite"}},
	"distribution.properties": {clients: []client{{address: "kafka:6667"}},
		warns: []string{"did you mean listeners?", "did you mean advertised.listeners?", "controlled.shutdown.max.retries"}},
	"windows.properties": {clients: []client{{address: "kafka:9092"}}},
	"secrets.properties": {warns: []string{"Kerberos"}, clients: []client{
		{address: "kafka:9092", login: "PLAIN app app-secret"},
		{address: "kafka:9092", login: "PLAIN app ${file:/etc/secrets.properties:app}",
			fails: kerr.SaslAuthenticationFailed}}},
	"missing-secret.properties": {ends: "line 5: listener.name.sasl_plaintext.plain.sasl.jaas.config: ${file:"},

	"mistyped.yml": {clients: []client{{address: "localhost:29092"}, {address: "kafka:9092"}},
		warns: []string{"KAFKA_AUTO_CREATE_TOPICS_ENABLE?", "KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR?",
			"KAFKA_SASL_ENABLED_MECHANISMS?"}},
	"jaas-lines.yml": {clients: []client{{address: "localhost:29092", login: "PLAIN shop shop-secret"},
		{address: "broker:9092", login: "PLAIN broker broker-secret"},
		{address: "localhost:29092", login: "PLAIN broker broker-secret", fails: kerr.SaslAuthenticationFailed}}},
	"jaas-file.yml": {warns: []string{"AclAuthorizer is treated as"}, clients: []client{
		{address: "localhost:9092", login: "PLAIN admin admin-secret"},
		{address: "localhost:9092", login: "PLAIN guest guest-secret", fails: kerr.TopicAuthorizationFailed}}},
	"provider.yml": {clients: []client{{address: "localhost:9092", login: "PLAIN app app-secret"}}},
	"sasl-ssl.yml": {warns: []string{"applies only to SSL listeners"},
		clients: []client{{address: "localhost:9093", login: "PLAIN admin admin-secret", tls: true}}},
	"override.yml": {warns: []string{"did you mean message.max.bytes?"},
		clients: []client{{address: "kafka:19092"}}},
	"without-cluster-id.yml":  {clients: []client{{address: "localhost:29092"}, {address: "broker-2:19092"}}},
	"secured-controllers.yml": {ends: "KBROKER_CLUSTER_KEY"},
	"local-short.yml":         {clients: []client{{address: "localhost:19092"}, {address: "kafka:29092"}}},
	"local-controller.yml":    {clients: []client{{address: "localhost:9092"}, {address: "kafka:29092"}}},
	"apache-entrypoint.yml":   {clients: []client{{address: "kafka:9092"}}, data: "/tmp/kafka-logs"},
	"two-volumes.yml":         {clients: []client{{address: "kafka:9092"}}, data: "/bitnami/kafka/data"},
	"kafka3-script.yml":       {clients: []client{{address: "kafka:9092"}}},
	"ssl-trust-missing.yml":   {ends: "trust.jks"},
	"ssl-without-trust.yml":   {clients: []client{{address: "kafka:9093", tls: true}}},

	"init-scripts.yml":      {clients: []client{{address: "kafka:9092"}}, data: "/tmp/from-script"},
	"init-script-fails.yml": {ends: "the init script /docker-entrypoint-initdb.d/fails.sh failed with exit code 3"},
	"controller-probe.yml":  {clients: []client{{address: "broker:9092"}}},
	"setup-file.yml":        {clients: []client{{address: "kafka:9092"}}},
	"daemon.yml":            {clients: []client{{address: "kafka:9092"}}},
	"derived-settings.yml":  {clients: []client{{address: "kafka:9092"}}, data: "/tmp/overridden"},
	"format-users.yml":      {clients: []client{{address: "kafka:9092", login: "SCRAM-SHA-256 app app-secret"}}},
	"original-paths.yml":    {clients: []client{{address: "kafka:9092"}}},
	"published-voter.yml":   {running: 1, ends: "the controller host.docker.internal:19093 accepts connections, but"},
	"only-voter.yml":        {running: 1, ends: "KBROKER_BOOTSTRAP_EXPECT=1"},
	"only-voter-joined.yml": {clients: []client{{address: "kafka-2:9092"}}},

	"advertised-host.yml": {clients: []client{{address: "kafka:9092"}}},
	"shared-env-file.yml": {clients: []client{{address: "kafka:9092"}}, warns: []string{"valid only for clients"}},

	"wurstmeister-commands.yml": {clients: []client{{address: "kafka:9092"}, {address: "localhost:9094"}},
		data: "/kafka/kafka-logs-kafka"},
	"wurstmeister-log-dirs.yml": {clients: []client{{address: "kafka:9092"}}, data: "/kafka"},
	"debezium.yml":              {clients: []client{{address: "kafka:9092"}}, data: "/kafka/data/7"},
	"debezium-roles.yml":        {clients: []client{{address: "broker:9092"}}},
	"strimzi.yml":               {clients: []client{{address: "kafka:29092"}, {address: "localhost:9092"}}},

	"bitnami-no-host.yml": {clients: []client{{address: "kafka:9092"}, {address: "localhost:9094"}}},
	"bitnami-users.yml": {clients: []client{{address: "kafka:9092"},
		{address: "localhost:9093", login: "PLAIN alice alice-secret"},
		{address: "localhost:9093", login: "SCRAM-SHA-256 alice alice-secret"},
		{address: "localhost:9093", login: "SCRAM-SHA-512 bob bob-secret"},
		{address: "localhost:9093", login: "SCRAM-SHA-512 broker broker-secret"},
		{address: "localhost:9093", login: "PLAIN bob alice-secret", fails: kerr.SaslAuthenticationFailed},
		{address: "localhost:9093", login: "PLAIN user bitnami", fails: kerr.SaslAuthenticationFailed}}},
	"bitnami-jks.yml": {warns: []string{"applies only to SSL listeners"},
		clients: []client{{address: "localhost:9092", login: "SCRAM-SHA-256 user user-secret", tls: true}}},
	"bitnami-setup.yml":     {clients: []client{{address: "kafka:9092", tls: true}}},
	"bitnami-pem.yml":       {clients: []client{{address: "localhost:9092", tls: true}}},
	"bitnami-jaas-file.yml": {clients: []client{{address: "localhost:9092", login: "PLAIN guest guest-secret"}}},

	"redpanda-options.yml":  {clients: []client{{address: "redpanda-0:9092"}, {address: "localhost:19092"}}},
	"redpanda-setup.yml":    {clients: []client{{address: "redpanda:29092", fails: kerr.UnknownTopicOrPartition}}},
	"redpanda-seeds.yml":    {ends: "KBROKER_JOIN"},
	"redpanda-start.yml":    {clients: []client{{address: "localhost:9092"}}},
	"redpanda-short.yml":    {clients: []client{{address: "redpanda:9092"}}},
	"redpanda-volume.yml":   {clients: []client{{address: "redpanda:29092"}}, data: "/var/lib/redpanda/data/kbroker"},
	"redpanda-upgraded.yml": {clients: []client{{address: "redpanda:9092"}}, data: "/var/lib/kafka/data"},
	"redpanda-no-user.yml":  {ends: "RP_BOOTSTRAP_USER"},
	"redpanda-acls.yml":     {clients: []client{{address: "redpanda:9092", login: "SCRAM-SHA-256 admin admin-secret"}}},
	"redpanda-superusers.yml": {
		clients: []client{{address: "redpanda:9092", login: "SCRAM-SHA-512 admin admin-secret"}}},
	"redpanda-logins.yml": {clients: []client{{address: "localhost:19092", login: "SCRAM-SHA-256 admin admin-secret"},
		{address: "localhost:19092", login: "SCRAM-SHA-256 admin other", fails: kerr.SaslAuthenticationFailed}}},
}

func TestPosted(t *testing.T) {
	e := sharedEngine(t)
	files, err := os.ReadDir("testdata")
	testkit.Check(t, err)
	for _, file := range slices.DeleteFunc(files, os.DirEntry.IsDir) {
		t.Run(file.Name(), func(t *testing.T) {
			t.Parallel()
			want, listed := posted[file.Name()]
			if !listed {
				t.Fatal("the table doesn't say what is right")
			}
			p := e.up(t, file.Name())
			for i, c := range p.containers {
				ends := want.ends
				if i < want.running {
					ends = ""
				}
				if last := c.await(t); ends == "" && last != "" || !strings.Contains(last, ends) {
					t.Fatalf("the broker's last line is %q, want %q", last, ends)
				}
			}
			checkWarnings(t, p.containers[0].output.String(), want.warns)
			if want.data != "" && !strings.Contains(p.containers[0].output.String(), " data="+want.data+" ") {
				t.Errorf("the data aren't in %s", want.data)
			}
			for c, test := range p.healthchecks {
				if output := new(testkit.Output); c.exec(t, output, []string{"sh", "-c", test}).Wait() != nil {
					t.Errorf("the health check fails: %s", output)
				}
			}
			for c, command := range p.setups {
				if output := new(testkit.Output); c.exec(t, output, command).Wait() != nil {
					t.Errorf("the setup container fails: %s", output)
				}
			}
			for _, c := range want.clients {
				expect.ErrorIs(t, fmt.Sprintf("client %+v", c), c.work(t, p), c.fails)
			}
		})
	}
}

// await waits until the broker is ready. If it ends instead, await returns its last line.
func (c *container) await(t *testing.T) (last string) {
	t.Helper()
	for deadline := time.Now().Add(patience); !strings.Contains(c.output.String(), "msg=ready"); {
		select {
		case <-c.ended:
			output := strings.TrimSpace(c.output.String())
			return "ended: " + output[strings.LastIndex(output, "\n")+1:]
		case <-time.After(5 * time.Millisecond):
		}
		if time.Now().After(deadline) {
			t.Fatal("the broker isn't ready")
		}
	}
	return ""
}

func checkWarnings(t *testing.T, output string, want []string) {
	t.Helper()
	got := slices.DeleteFunc(strings.Split(output, "\n"), func(line string) bool {
		return !strings.Contains(line, "level=WARN") || !strings.Contains(line, " setting=") &&
			!strings.Contains(line, " listener=")
	})
	for _, part := range want {
		if !slices.ContainsFunc(got, func(line string) bool { return strings.Contains(line, part) }) {
			t.Errorf("no warning says %q", part)
		}
	}
	if len(got) != len(want) {
		t.Errorf("%d warnings, want %d", len(got), len(want))
	}
	if strings.Contains(output, "-secret") {
		t.Error("a password is in the log")
	}
}

func (c client) connect(p *project, opts ...kgo.Opt) (*kgo.Client, error) {
	opts = append(opts, kgo.SeedBrokers(c.address), kgo.MetadataMinAge(10*time.Millisecond),
		kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := p.dial(ctx, network, address)
			if err == nil && c.tls {
				conn = tls.Client(conn, &tls.Config{InsecureSkipVerify: true}) // the test's certificate is for no host
			}
			return conn, err
		}))
	if c.login != "" {
		opts = append(opts, kgo.SASL(c.mechanism()))
	}
	return kgo.NewClient(opts...)
}

func (c client) work(t *testing.T, p *project) error {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	topic := "posted-" + strings.ReplaceAll(c.address, ":", "-")
	cl, err := c.connect(p, kgo.AllowAutoTopicCreation(), kgo.DefaultProduceTopic(topic))
	if err != nil {
		return err
	}
	defer cl.Close()
	if err := cl.Ping(ctx); err != nil {
		return err
	}
	if err := cl.ProduceSync(ctx, kgo.StringRecord("hello")).FirstErr(); err != nil {
		return err
	}
	cl.AddConsumeTopics(topic)
	fetched := cl.PollRecords(ctx, 1)
	if records := fetched.Records(); len(records) != 1 || string(records[0].Value) != "hello" {
		return errors.Join(io.ErrUnexpectedEOF, fetched.Err())
	}
	return nil
}

func (c client) mechanism() sasl.Mechanism {
	login := strings.Fields(c.login)
	switch login[0] {
	case "SCRAM-SHA-256":
		return scram.Auth{User: login[1], Pass: login[2]}.AsSha256Mechanism()
	case "SCRAM-SHA-512":
		return scram.Auth{User: login[1], Pass: login[2]}.AsSha512Mechanism()
	}
	return plain.Auth{User: login[1], Pass: login[2]}.AsMechanism()
}
