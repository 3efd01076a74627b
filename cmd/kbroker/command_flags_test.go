package main

import (
	"strings"
	"testing"
)

func TestCommands_reject_flags_that_they_would_ignore(t *testing.T) {
	for line, want := range map[string]string{
		"topic --data-dir x":                   "no effect on kbroker topic",
		"--disk-budget 1g consume orders":      "no effect on kbroker consume",
		"topic list --listen localhost:1":      "did you mean --broker?",
		"config show topic orders --node-id 2": "no effect on kbroker config describe",
		"topic --list":                         "did you mean kbroker topic list?",
		"consume orders --property a=b":        "use kbroker kafka-console-consumer",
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
			t.Errorf("kbroker %s: exit code %d, %q", line, r.code, r.errOut)
		}
	}
}

func TestCommands_of_the_first_release_accept_the_flags_of_the_broker(t *testing.T) {
	for _, line := range []string{"version --tls", "--data-dir x version", "--tls version", "log --data-dir x -h",
		"--profile production cluster", "completion bash --node-id 2", "--config y completion", "help --listen :1 log",
		"--log-level warn log dump --help", "log --tls verify --config y --help"} {
		if r := execute(t, nil, strings.Fields(line)...); r.code != 0 || r.out == "" || r.ran != nil {
			t.Errorf("kbroker %s: exit code %d, %q", line, r.code, r.errOut)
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
			t.Errorf("after %q, the shell offers\n%s", command, r.out)
		}
	}
}
