package security

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/spf13/pflag"

	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/config/sources"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// serversWithJAASFile returns the SASL servers of the listeners A and B when KAFKA_OPTS refers to a JAAS file with this
// text.
func serversWithJAASFile(t *testing.T, text string, args ...string) (map[string]*sasl.Server, error) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "jaas.conf")
	if text != "" {
		testkit.Check(t, os.WriteFile(file, []byte(text), 0o600))
	}
	t.Setenv("KAFKA_OPTS", "-Xmx1G -Dpassword=xyzzy -Djava.security.auth.login.config="+file+" -Dx")
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	config.AddFlags(flags)
	testkit.Check(t, flags.Parse(append([]string{"--listen=A://127.0.0.1:1,B://127.0.0.1:2",
		"--set=listener.security.protocol.map=A:SASL_PLAINTEXT,B:SASL_PLAINTEXT"}, args...)))
	cfg, err := sources.Load(flags)
	testkit.Check(t, err)
	return saslServersOf(cfg, scramUsers{}, slog.New(slog.DiscardHandler))
}

func TestAuthentication_SASL_15_users_in_the_JAAS_file_of_KAFKA_OPTS(t *testing.T) {
	const text = `Client { org.x.Digest required; };
		KafkaServer { ` + sasl.PlainModule + ` required user_alice="${password}"; ` + sasl.ScramModule + ` required; };
		b.KafkaServer { ` + sasl.PlainModule + ` required user_bob="xyzzy"; };`
	for _, c := range []struct {
		name, a, b string // the mechanisms of the listeners, and the user that is known there
		args       []string
	}{
		{"each listener's own section", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512 alice", "PLAIN bob", nil},
		{"the setting comes first", "PLAIN carol", "PLAIN bob", []string{"--set=sasl.enabled.mechanisms=PLAIN",
			"--set=listener.name.a.plain.sasl.jaas.config=" + sasl.PlainModule + ` required user_carol="xyzzy";`}},
	} {
		logins, err := serversWithJAASFile(t, text, c.args...)
		if err != nil {
			t.Fatalf("loading the JAAS file, %s: %v", c.name, err)
		}
		for name, want := range map[string]string{"A": c.a, "B": c.b} {
			names, user, _ := strings.Cut(want, " ")
			if got := strings.Join(logins[name].Names(), ","); got != names {
				t.Errorf("%s: the listener %s has %s, want %s", c.name, name, got, names)
			}
			for _, u := range []string{"alice", "bob", "carol"} {
				_, l, err := logins[name].Mechanism(sasl.PLAIN).Begin().Next([]byte("\x00"+u+"\x00xyzzy"), time.Time{})
				if (err == nil && l.Principal.Name == u) != (u == user) {
					t.Errorf("%s: %s at the listener %s: %v", c.name, u, name, err)
				}
			}
		}
	}
}

func TestAuthentication_unusable_JAAS_file(t *testing.T) {
	users := `KafkaServer { ` + sasl.PlainModule + ` required user_alice="xyzzy"; }`
	for _, c := range []struct {
		name, text, want string
		args             []string
	}{
		{"isn't there", "", "jaas.conf: " + testkit.NoSuchFile(), nil},
		{"can't be read", users, "jaas.conf: section KafkaServer: the closing brace", nil},
		{"has no section for brokers", strings.Replace(users, "Server", "Client", 1) + ";",
			"jaas.conf: no section KafkaServer or a.KafkaServer defines PLAIN users",
			[]string{"--set=sasl.enabled.mechanisms=PLAIN"}},
		{"isn't needed", "nonsense", "", []string{"--set=sasl.enabled.mechanisms=PLAIN",
			"--set=listener.name.a.plain.sasl.jaas.config=" + sasl.PlainModule + ` required user_a="xyzzy";`,
			"--set=listener.name.b.plain.sasl.jaas.config=" + sasl.PlainModule + ` required user_a="xyzzy";`}},
		{"has no section, but there are users", "Client { };", "", []string{"--user=alice:xyzzy"}},
	} {
		_, err := serversWithJAASFile(t, c.text, c.args...)
		if (err == nil) != (c.want == "") || err != nil &&
			(!strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "xyzzy")) {
			t.Errorf("%s: %v, want %s", c.name, err, c.want)
		}
	}
}
