package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/kbroker/kbroker/internal/config"
	"github.com/kbroker/kbroker/internal/httpapi"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// Hide any kbroker service that is installed on this machine from the tests.
func init() { serviceDir = filepath.Join(os.TempDir(), "kbroker-has-no-service") }

// installService writes the files of a service.
func installService(t *testing.T, properties, environment string) {
	t.Helper()
	before := serviceDir
	serviceDir = t.TempDir()
	t.Cleanup(func() { serviceDir = before })
	for name, content := range map[string]string{"server.properties": properties, "environment": environment} {
		testkit.Check(t, os.WriteFile(filepath.Join(serviceDir, name), []byte(content), 0o600))
	}
}

func TestEnvironmentFile_is_read_as_systemd_reads_it(t *testing.T) {
	got := environmentFile("# A=no\n; B=no\nwords\n\n C = a b \r\n" +
		"D=\"a \\\"b\\\" \\n\"\nE='a\nb\\'\nF=a\\\nb\nG=a=\"b\"\nH=")
	if want := []string{"C=a b", `D=a "b" \n`, "E=a\nb\\", "F=ab", `G=a="b"`, "H="}; !slices.Equal(got, want) {
		t.Errorf("the variables: got %q, want %q", got, want)
	}
}

func TestService_has_the_settings_of_the_packaged_unit(t *testing.T) {
	unit, err := os.ReadFile("../../packaging/kbroker.service")
	testkit.Check(t, err)
	want := "\nEnvironment=" + strings.Join(serviceEnvironment, "\nEnvironment=") +
		"\nEnvironmentFile=-/etc/kbroker/environment\nExecStart=/usr/bin/kbroker --config /etc/kbroker/server.properties\n"
	if !strings.Contains(string(unit), want) {
		t.Errorf("the unit lacks %s", want)
	}
}

func TestConfig_shows_the_files_of_an_unresponsive_service(t *testing.T) {
	installService(t, "num.partitions=7\nnum.partitons=8\n", "KBROKER_HTTP=off\n")
	r := execute(t, nil, "config")
	wantLines(t, r.out, "profile production environment KBROKER_PROFILE", "http off environment KBROKER_HTTP")
	if !strings.Contains(r.out, "num.partitions") || !strings.Contains(r.errOut, "the service's configuration files") ||
		!strings.Contains(r.errOut, "did you mean num.partitions?") || r.code != 0 {
		t.Errorf("kbroker config: got %+v, want exit code 0, the settings of the service's files, and a hint at the typo",
			r)
	}
	if r := execute(t, nil, "config", "--node-id=3"); strings.Contains(r.out, "production") || r.errOut != "" {
		t.Errorf("config --node-id=3: got %+v, want neither the service's settings nor a note", r)
	}
	if r := execute(t, nil, "config", "--running"); r.code != 1 {
		t.Errorf("config --running: got %+v, want exit code 1", r)
	}
}

func TestConfig_queries_the_service_as_its_first_user(t *testing.T) {
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != "alice" || password != "p@ss/word" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		_ = json.NewEncoder(w).Encode(httpapi.Settings{Settings: []config.EffectiveSetting{{Name: "node-id", Value: "9",
			Origin: "flag --node-id"}}})
	}))
	defer service.Close()
	installService(t, "", "KBROKER_USER=alice:p@ss/word\nKBROKER_HTTP="+service.Listener.Addr().String())
	r := execute(t, nil, "config")
	if wantLines(t, r.out, "node-id 9 flag --node-id"); !strings.Contains(r.errOut, "the broker running at") {
		t.Errorf("kbroker config: got %+v, want a note that it shows the running broker", r)
	}
}

func TestOperationsCommands_log_in_at_the_service_as_its_first_user_or_the_given_one(t *testing.T) {
	var user atomic.Value
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, _, _ := r.BasicAuth()
		user.Store(name)
		w.WriteHeader(http.StatusUnauthorized)
	}))
	defer service.Close()
	installService(t, "", "KBROKER_USER=alice:secret\nKBROKER_HTTP="+service.Listener.Addr().String())
	testkit.Must(serviceConfig()) // otherwise the commands would use the default port

	for _, command := range []string{"config --running", "tier check", "follow promote link --topic orders"} {
		for flag, want := range map[string]string{"": "alice", "--user=bob:b": "bob",
			"--user-file=" + testkit.TempFile(t, "users", "carol:c"): "carol"} {
			user.Store("no request")
			execute(t, nil, strings.Fields(command+" "+flag)...)
			expect.Equal(t, "the user of "+command+" "+flag, user.Load().(string), want)
		}
	}
}
