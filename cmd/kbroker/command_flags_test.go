package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func TestBackup_warns_of_a_location_that_looks_like_a_subcommand(t *testing.T) {
	t.Chdir(t.TempDir())
	for location, warns := range map[string]bool{"list": true, "status": true, "./list": false, "backups": false} {
		if r := execute(t, nil, "backup", location, "--http", "off"); strings.Contains(r.errOut, "subcommand") != warns {
			t.Errorf("kbroker backup %s: got %q, want a warning about a subcommand: %t", location, r.errOut, warns)
		}
	}
}

func TestHealthcheck_waits_only_on_request(t *testing.T) {
	var failures atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if failures.Add(-1) >= 0 {
			http.Error(w, "starting", http.StatusServiceUnavailable)
		}
	}))
	defer server.Close()
	for wait, code := range map[string]int{"0": 1, "1ms": 1, "5m": 0} {
		failures.Store(3)
		if r := execute(t, nil, "healthcheck", server.URL, "--wait", wait); r.code != code {
			t.Errorf("--wait %s: got exit code %d and %q, want %d", wait, r.code, r.errOut, code)
		}
	}
}

func TestCommands_reject_flags_that_they_would_ignore(t *testing.T) {
	for line, want := range map[string]string{
		"backup x -b localhost:1":              "use --http",
		"cluster status --bootstrap-server x":  "use --http",
		"topic --list":                         "did you mean kbroker topic list?",
		"consume orders --property a=b":        "use kbroker kafka-console-consumer",
		"topic list --log-level error":         "no effect on kbroker topic list",
		"--disk-budget 1g consume orders":      "no effect on kbroker consume",
		"config show topic orders --node-id 2": "no effect on kbroker config describe",
		"topic list --listen localhost:1":      "did you mean --broker?",
		"group list --config x":                "did you mean --client-config?",
		"version --tls":                        "no effect on kbroker version",
		"log verify --config y":                "no effect on kbroker log verify",
	} {
		if r := execute(t, nil, strings.Fields(line)...); r.code != 2 || !strings.Contains(r.errOut, want) {
			t.Errorf("kbroker %s: exit code %d, %q doesn't say %q", line, r.code, r.errOut, want)
		}
	}
}

func TestCommands_that_query_a_broker_accept_its_command_line(t *testing.T) {
	for _, line := range []string{"--http off cluster status", "cluster --tls --http off status",
		"cluster status --topic a:3 --http off", "cluster spread --memory-budget 1g --http off"} {
		if r := execute(t, nil, strings.Fields(line)...); r.code != 1 || !strings.Contains(r.errOut, "HTTP is disabled") {
			t.Errorf("kbroker %s: got exit code %d and %q, want 1 and that HTTP is disabled", line, r.code, r.errOut)
		}
	}
}

func TestCompletion_offers_only_flags_that_have_an_effect(t *testing.T) {
	for command, test := range map[string]struct{ offered, not string }{
		"":             {"--disk-budget", "--broker"},
		"config":       {"--disk-budget", "--broker"},
		"config show":  {"--broker", "--disk-budget"},
		"topic create": {"--tls", "--disk-budget"},
		"consume":      {"--from", "--from-beginning"},
		"healthcheck":  {"--http", "--disk-budget"},
		"log dump":     {"--records", "--data-dir"},
	} {
		r := execute(t, nil, strings.Fields("__complete "+command+" --")...)
		if !strings.Contains(r.out, test.offered+"\t") || strings.Contains(r.out, test.not+"\t") {
			t.Errorf("completions after %q: want %s and not %s, got:\n%s", command, test.offered, test.not, r.out)
		}
	}
}
