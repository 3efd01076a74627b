package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func withUsers(t *testing.T, own map[string][]string) (*Config, error) {
	t.Helper()
	own["data-dir"] = []string{MemoryDataDir}
	return New(Given{Own: own})
}

func TestUsers_enable_authentication_on_the_default_listener(t *testing.T) {
	file := filepath.Join(t.TempDir(), "users")
	for name, want := range map[string]Protocol{"false": SASLPlaintext, "true": SASLSSL} {
		testkit.Check(t, os.WriteFile(file, []byte("# more\r\n\r\nbob:a:b\r\n"), 0o600))
		c, err := withUsers(t, map[string][]string{"user": {"alice:xyzzy"}, "user-file": {file}, "tls": {name}})
		testkit.Check(t, err)
		if got := c.Listeners[0].Protocol; got != want {
			t.Errorf("--tls=%s: %s, want %s", name, got, want)
		}
		if err := os.Remove(file); err != nil { // a secret may be cleared once startup has begun
			t.Fatal(err)
		}
		if name, password := c.FirstUser(); name != "alice" || string(password) != "xyzzy" {
			t.Errorf("the first user: got %s:%s, want alice:xyzzy", name, string(password))
		}
		users := c.Users()
		if len(users) != 2 || string(users["alice"]) != "xyzzy" || string(users["bob"]) != "a:b" {
			t.Errorf("the users: got %v, want alice and bob with their passwords", users)
		}
		if shown := fmt.Sprintf("%+v %#v", c.Effective(true), users); strings.Contains(shown, "xyzzy") {
			t.Errorf("the printed settings: want no password, got %s", shown)
		}
	}
}

func TestUsers_invalid_settings_are_rejected_without_showing_a_password(t *testing.T) {
	for _, c := range []struct {
		name, want string
		own        map[string][]string
	}{
		{"no password", "user 2 is not NAME:PASSWORD", map[string][]string{"user": {"alice:secret", "secret"}}},
		{"an empty one", "user 1 is not NAME:PASSWORD", map[string][]string{"user": {"secret:"}}},
		{"a user twice", "the user alice is listed twice", map[string][]string{"user": {"alice:secret", "alice:secret"}}},
		{"no such file", "--user-file", map[string][]string{"user-file": {"/nowhere/users"}}},
		{"an empty file", "contains no users", map[string][]string{"user-file": {testkit.TempFile(t, "users", "")}}},
		{"a file of comments", "contains no users",
			map[string][]string{"user-file": {testkit.TempFile(t, "users", "# a:b\n")}}},
		{"an open listener", "no listener requires authentication",
			map[string][]string{"user": {"alice:secret"}, "listen": {"PLAINTEXT://localhost:9092"}}},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := withUsers(t, c.own)
			if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "secret") {
				t.Errorf("got error %v, want one with %q and without the password", err, c.want)
			}
		})
	}
}

func TestUsers_empty_file_is_allowed_if_authentication_is_required_anyway(t *testing.T) {
	empty := testkit.TempFile(t, "users", "")
	_, err := withUsers(t, map[string][]string{"user": {"alice:secret"}, "user-file": {empty}})
	testkit.Check(t, err)
	c := mustLoad(t, given{args: []string{"--user-file", empty, "--listen", "SASL_PLAINTEXT://localhost:9092",
		"--set", "sasl.enabled.mechanisms=SCRAM-SHA-256"}})
	if said := fmt.Sprint(c.Warnings); !strings.Contains(said, "contains no users") {
		t.Errorf("the warnings: got %s, want that the file contains no users", said)
	}
}

func TestUsers_are_allowed_without_SASL_if_a_listener_requires_certificates(t *testing.T) {
	const rejected = "no listener requires authentication"
	for _, c := range []struct {
		name, listeners, setting string
		wantError, wantOpen      string
	}{
		{"required for all", "SSL://:9093", "ssl.client.auth=required", "", ""},
		{"required for the listener", "SSL://:9093", "listener.name.ssl.ssl.client.auth=required", "", ""},
		{"beside an open listener", "SSL://:9093,PLAINTEXT://:9092", "ssl.client.auth=required", "", "PLAINTEXT"},
		{"beside SASL", "SSL://:9093,SASL_SSL://:9092", "listener.name.ssl.ssl.client.auth=required", "", ""},
		{"only requested", "SSL://:9093", "ssl.client.auth=requested", rejected, ""},
		{"without TLS", "PLAINTEXT://:9092", "ssl.client.auth=required", rejected, ""},
		{"turned off for the listener", "SSL://:9093", "ssl.client.auth=required listener.name.ssl.ssl.client.auth=none",
			rejected, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			args := []string{"--user=alice:secret", "--set=listeners=" + c.listeners}
			for setting := range strings.FieldsSeq(c.setting) {
				args = append(args, "--set="+setting)
			}
			cfg, err := load(t, given{args: args})
			if c.wantError != "" {
				expect.ErrorContains(t, "loading", err, c.wantError)
				return
			}
			testkit.Check(t, err)
			expect.Equal(t, "the first listener's protocol", cfg.Listeners[0].Protocol, SSL)
			expect.Equal(t, "whether backups are on, with users", cfg.Backups && !cfg.NoHTTPUsers, true)
			_, open, _ := strings.Cut(strings.TrimSuffix(fmt.Sprint(cfg.Warnings), "]"), "without a password: ")
			expect.Equal(t, "the listeners in the warning", open, c.wantOpen)
		})
	}
}

func TestBackups_without_users_cause_a_warning_if_clients_are_restricted(t *testing.T) {
	const restricted = "--set=listeners=SSL://:9093 --set=ssl.client.auth=required "
	for args, want := range map[string]string{
		restricted + "--backups=on":               "flag --backups",
		restricted + "--control=on":               "flag --control",
		restricted + "--backups=on --user=a:b":    "",
		restricted + "--control=on --backups=off": "",
		restricted + "--backups=on --http=off":    "",
		restricted:                                "",
		"--backups=on":                            "",
	} {
		got := ""
		for _, w := range mustLoad(t, given{args: strings.Fields(args)}).Warnings {
			if strings.Contains(w.Text, "backups") {
				got = w.Place
			}
		}
		expect.Equal(t, "the place of the warning for "+args, got, want)
	}
}

func TestUsers_a_line_that_is_not_UTF8_causes_a_warning_with_its_number(t *testing.T) {
	for password, warnings := range map[string]int{"xyzzy\xe4": 1, "xyzzyä": 0} {
		file := testkit.TempFile(t, "users", "# f\xfcr Kafka\n\nalice:first\nbob:"+password+"\n")
		c, err := withUsers(t, map[string][]string{"user-file": {file}})
		testkit.Check(t, err)

		expect.Equal(t, "bob's password", string(c.Users()["bob"]), password)
		expect.Equal(t, "the number of warnings", len(c.Warnings), warnings)
		for _, w := range c.Warnings {
			if !strings.HasSuffix(w.Place, "line 4") || !strings.Contains(w.Text, "UTF-8") || strings.Contains(w.Text, "xyzzy") {
				t.Errorf("got %q, want a warning about UTF-8 in line 4, without the password", w)
			}
		}
	}
}
