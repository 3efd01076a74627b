package security

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/kbroker/kbroker/internal/auth/sasl"
	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// clientsServer returns the SASL server of the listener CLIENTS with these settings, each NAME=VALUE.
func clientsServer(t *testing.T, settings ...string) (*sasl.Server, error) {
	t.Helper()
	var list []config.Setting
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		list = append(list, config.Setting{Name: name, Value: value})
	}
	static, err := config.NewStatic(list...)
	testkit.Check(t, err)
	logins, err := saslServersOf(&config.Config{Static: static, Listeners: []config.Listener{
		{Name: "PLAINTEXT"}, {Name: "CLIENTS", Protocol: config.SASLPlaintext},
	}}, scramUsers{}, slog.New(slog.DiscardHandler))
	if logins["PLAINTEXT"] != nil {
		t.Error("the listener PLAINTEXT wants logins")
	}
	return logins["CLIENTS"], err
}

// plainUsers is the setting with the users alice and bob.
const plainUsers = "listener.name.clients.plain.sasl.jaas.config=" + sasl.PlainModule +
	` required user_alice="secret" user_bob="secret";`

func TestSASL(t *testing.T) {
	s, err := clientsServer(t, plainUsers, "sasl.enabled.mechanisms=PLAIN", "connections.max.reauth.ms=5000",
		"connection.failed.authentication.delay.ms=7", "sasl.server.max.receive.size=5000",
		"listener.name.clients.sasl.server.max.receive.size=999")
	testkit.Check(t, err)
	if s.FailureDelay != 7*time.Millisecond || s.MaxFrameBytes != 999 || s.MaxSession[sasl.PLAIN] != 5*time.Second {
		t.Errorf("the SASL server: got %+v, want a failure delay of 7 ms, frames of 999 bytes and sessions of 5 s", s)
	}
	_, l, err := s.Mechanism(sasl.PLAIN).Begin().Next([]byte("\x00alice\x00secret"), time.Time{})
	if err != nil || l.Principal.Name != "alice" {
		t.Errorf("authentication with PLAIN: got %+v, %v, want alice", l, err)
	}
}

func TestSASL_SASL_11_a_mechanism_has_its_own_session_lifetime(t *testing.T) {
	s, err := clientsServer(t, plainUsers, "connections.max.reauth.ms=5000",
		"listener.name.clients.plain.connections.max.reauth.ms=9000")
	if err != nil || s.MaxSession[sasl.PLAIN] != 9*time.Second {
		t.Errorf("the SASL server: got %+v, %v, want PLAIN sessions of 9 s", s, err)
	}
}

func TestSASL_SASL_15_without_mechanisms_those_that_have_users(t *testing.T) {
	s, err := clientsServer(t, plainUsers)
	if err != nil || strings.Join(s.Names(), ",") != sasl.PLAIN {
		t.Errorf("the SASL server: got %+v, %v, want only PLAIN", s, err)
	}
}

func TestSASL_SCRAM_needs_no_JAAS_entry(t *testing.T) {
	s, err := clientsServer(t, "sasl.enabled.mechanisms=SCRAM-SHA-512,SCRAM-SHA-256",
		"listener.name.clients.scram-sha-256.sasl.jaas.config="+sasl.ScramModule+" required;")
	if err != nil || strings.Join(s.Names(), ",") != "SCRAM-SHA-512,SCRAM-SHA-256" {
		t.Errorf("the SASL server: got %+v, %v, want SCRAM-SHA-512 and SCRAM-SHA-256", s, err)
	}
}

func TestSASL_rejects_invalid_settings(t *testing.T) {
	for _, c := range []struct {
		name, want string
		settings   []string
	}{
		{"no mechanism and no user",
			"sasl.enabled.mechanisms: listener CLIENTS uses SASL_PLAINTEXT, but no SASL mechanism", nil},
		{"SASL_15 Kerberos", "Kerberos (GSSAPI) isn't available; choose from PLAIN",
			[]string{"sasl.enabled.mechanisms=GSSAPI"}},
		{"an unknown mechanism", "mechanism plain is not supported", []string{"sasl.enabled.mechanisms=plain"}},
		{"PLAIN without users", "listener.name.clients.plain.sasl.jaas.config is not set",
			[]string{"sasl.enabled.mechanisms=PLAIN", "sasl.jaas.config=" + sasl.PlainModule + ` required user_a="secret";`}},
		{"a JAAS entry that can't be read", "doesn't end with a semicolon",
			[]string{strings.TrimSuffix(plainUsers, ";")}},
		{"two entries", "one login module, found 2", []string{plainUsers + sasl.PlainModule + " required;"}},
		{"another login module", "Java classes can't be loaded",
			[]string{`listener.name.clients.plain.sasl.jaas.config=org.x.Module required user_a="secret";`}},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := clientsServer(t, c.settings...)
			if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "secret") {
				t.Errorf("%v, want %s", err, c.want)
			}
		})
	}
}

func TestSASL_SASL_15_mechanisms_that_no_client_could_use_are_omitted(t *testing.T) {
	s, err := clientsServer(t, "sasl.enabled.mechanisms=GSSAPI,PLAIN,SCRAM-SHA-256")
	if err != nil || strings.Join(s.Names(), ",") != sasl.ScramSHA256 {
		t.Errorf("the SASL server: got %+v, %v, want only SCRAM-SHA-256", s, err)
	}
}
