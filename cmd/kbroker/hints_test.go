package main

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// Each case is a command line that users of Kafka, Redpanda, Docker or kcat may type, and the hint that it gets.
func TestHints_suggest_a_correction_for_an_invalid_command_line(t *testing.T) {
	for line, want := range map[string]string{
		"start":                               "run kbroker without a command",
		"redpanda start":                      "run kbroker without a command",
		"server.properties":                   "--config server.properties",
		"config/server.properties":            "--config config/server.properties",
		"localhost:9092":                      "--listen localhost:9092",
		"log.retention.ms=5":                  "--set log.retention.ms=5",
		"nodes":                               "kbroker cluster status",
		"topics create a":                     "did you mean kbroker topic?",
		"consumer-groups all":                 "did you mean kbroker group?",
		"topic lst":                           "did you mean kbroker topic list?",
		"topic delete":                        "kbroker topic delete TOPIC...",
		"acl allow alice read":                "(2) for \"kbroker acl allow USER OPERATION",
		"format -t x":                         "--topic NAME[:PARTITIONS]",
		"confg":                               "kbroker config?",
		"healthchek":                          "kbroker healthcheck?",
		"log dmp x":                           "kbroker log dump?",
		"--datadir x":                         "--data-dir PATH",
		"--data_dir x":                        "--data-dir PATH",
		"--log-dirs x":                        "--data-dir PATH",
		"--port 9092":                         "--listen HOST:PORT",
		"-p 9092":                             "--listen HOST:PORT",
		"--bootstrap-server a:1":              "--listen HOST:PORT",
		"--broker-id 1":                       "--node-id N",
		"--partitions 3":                      "--topic NAME[:PARTITIONS]",
		"--log.retention.ms 5":                "--set log.retention.ms=VALUE",
		"--log-retention-ms 5":                "--set log.retention.ms=VALUE",
		"--smp 1 --memory 1G":                 "unknown flag: --smp (see",
		"--memory 1G":                         "--memory-budget SIZE",
		"--kafka-addr a:1":                    "--listen HOST:PORT",
		"--advertise-kafka-addr a:1":          "--advertise auto|HOST:PORT",
		"--seeds a:1":                         "--join HOST:PORT",
		"-L":                                  "-L is a kcat flag",
		"-f x":                                "--config FILE",
		"log dump --offset 5 x":               "unknown flag: --offset (see 'kbroker log dump --help')",
		"exec --brokers 10 true":              "--brokers must be from 1 to 9",
		"log dump --record x":                 "did you mean --records?",
		"cluster status --jsn":                "did you mean --json?",
		"healthcheck localhost:1 localhost:2": `unknown command "localhost:2"`,
	} {
		r := execute(t, nil, strings.Fields(line)...)
		if r.code != 2 || !strings.Contains(r.errOut, want) || !strings.Contains(r.errOut, "--help") ||
			strings.Count(r.errOut, "\n") != 1 {
			t.Errorf("kbroker %s: got exit code %d and %q, want 2 and one line with %q and --help", line, r.code, r.errOut, want)
		}
	}
}

func TestHealthcheck_takes_an_address(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte("ready, but full\n"))
	}))
	defer server.Close()
	for _, address := range []string{server.Listener.Addr().String(), server.URL + "/"} {
		if r := execute(t, nil, "healthcheck", address); r.code != 0 || r.out != "ready, but full\n" {
			t.Errorf("healthcheck %s: got %+v, want exit code 0 and the broker's response", address, r)
		}
	}
}

func TestHelp_of_a_command_lists_its_own_flags(t *testing.T) {
	r := execute(t, nil, "log", "verify", "--help")
	if !strings.Contains(r.out, "--quick") || strings.Contains(r.out, "--advertise") {
		t.Errorf("the help of log verify: want --quick and no --advertise, got:\n%s", r.out)
	}
	if r := execute(t, nil, "--help"); !strings.Contains(r.out, "--advertise") {
		t.Errorf("the help of the server: want --advertise, got:\n%s", r.out)
	}
}

func TestErrors_escape_terminal_control_characters(t *testing.T) {
	for _, args := range [][]string{{"--log-level", "a\x1b[2J"}, {"a\x1b[2J"}, {"log", "dump", "a\x1b[2J"}} {
		if r := execute(t, nil, args...); r.code == 0 || strings.Contains(r.errOut, "\x1b") ||
			!strings.Contains(r.errOut, `\x1b[2J`) {
			t.Errorf("kbroker %q: got the error %q, want a failure with the control character escaped", args, r.errOut)
		}
	}
}
