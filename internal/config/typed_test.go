package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// effective returns a setting's value as kbroker config prints it.
func effective(c *Config, name string) string {
	for _, s := range c.Effective(true) {
		if s.Name == name {
			return s.Value
		}
	}
	return "not shown"
}

func TestLoad_accepts_lenient_values(t *testing.T) {
	yaml := func(text string) given { return given{file: map[string]string{"k.yaml": text}} }
	properties := func(text string) given { return given{file: map[string]string{"server.properties": text}} }
	tests := []struct {
		name  string
		given given
		// setting must have value in the resulting configuration.
		setting, value string
	}{
		{"a file with a byte-order mark", properties("\ufeffbroker.rack=a"), "broker.rack", "a"},
		{"a file in UTF-16", properties("\xff\xfeb\x00r\x00o\x00k\x00e\x00r\x00.\x00r\x00a\x00c\x00k\x00=\x00a\x00"),
			"broker.rack", "a"},
		{"YAML with a byte-order mark", yaml("\ufefflisten: :5\n"), "listen", ":5"},
		{"a comma behind the last listener",
			given{env: map[string]string{"KAFKA_ADVERTISED_LISTENERS": "PLAINTEXT://a:1,",
				"KAFKA_LISTENERS": "PLAINTEXT://:1,"}}, "advertised.listeners", "PLAINTEXT://a:1"},
		{"quotes of an env file", given{env: map[string]string{"KAFKA_LISTENERS": `"PLAINTEXT://:1"`}}, "listeners",
			"PLAINTEXT://:1"},
		{"quotes in a properties file", properties(`listeners="PLAINTEXT://:1"`), "listeners", "PLAINTEXT://:1"},
		{"quotes round each", properties(`listeners="PLAINTEXT://:1", "PLAINTEXT://[::1]:1"`), "listeners",
			"PLAINTEXT://:1,PLAINTEXT://[::1]:1"},
		{"quotes round a text", properties(`broker.rack="a"`), "broker.rack", "a"},
		{"quotes that belong to the value", properties(`broker.rack="a" or "b"`), "broker.rack", `"a" or "b"`},
		{"quotes round a flag's value", given{args: []string{`--listen=":5"`}}, "listen", ":5"},
		{"yes", yaml("kafka:\n  auto.create.topics.enable: yes\n"), "auto.create.topics.enable", "true"},
		{"off", properties("auto.create.topics.enable=OFF"), "auto.create.topics.enable", "false"},
		{"a boolean of ours", given{env: map[string]string{"KBROKER_INSECURE_CLUSTER": "yes", "KBROKER_GOSSIP": ":1"}},
			"insecure-cluster", "true"},
		{"a flag without a value", given{args: []string{"--adopt"}}, "adopt", "true"},
		{"capitals", given{env: map[string]string{"KBROKER_LOG_LEVEL": "INFO", "KBROKER_PROFILE": "PRODUCTION"}},
			"log-level", "info"},
		{"capitals in Kafka's values", properties("compression.type=GZIP"), "compression.type", "gzip"},
		{"capitals in Kafka's lists", properties("log.cleanup.policy=Delete, Compact"), "log.cleanup.policy",
			"delete,compact"},
		{"a size", properties("log.segment.bytes=1.5GiB"), "log.segment.bytes", "1610612736"},
		{"a number in groups", yaml("kafka:\n  message.max.bytes: 2_000_000\n"), "message.max.bytes", "2000000"},
		{"a power of ten", yaml("kafka: {message.max.bytes: 2e6}\n"), "message.max.bytes", "2000000"},
		{"a rack that looks like a number", yaml("kafka: {broker.rack: 010}\n"), "broker.rack", "010"},
		{"a rack that looks like a fraction", yaml("kafka: {broker.rack: 1.10}\n"), "broker.rack", "1.10"},
		{"a rack that looks like a day", yaml("kafka: {broker.rack: 2024-01-02}\n"), "broker.rack", "2024-01-02"},
		{"a topic that looks like a number", yaml("topic: [1_000]\n"), "topic", "1_000"},
		{"a topic with a space", yaml("topic:\n  - orders: 12\n  - payments:\n"), "topic", "orders:12,payments"},
		{"topics as a map", yaml("topic:\n  orders: 12\n  payments: 3\n"), "topic", "orders:12,payments:3"},
		{"a topic with a capital letter", yaml("topic:\n  Orders: 12\n"), "topic", "Orders:12"},
		{"an anchor", yaml("kafka:\n  log.retention.ms: &day 86400000\n  log.roll.ms: *day\n"), "log.roll.ms", "86400000"},
		{"HTTP switched off", yaml("http: no\n"), "http", "off"},
		{"HTTP as an address of the web", given{args: []string{"--http=http://127.0.0.1:5/"}}, "http", "127.0.0.1:5"},
		{"a comma behind the last directory", given{args: []string{"--data-dir=/a,/b,"}}, "data-dir", "/a,/b"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got := effective(mustLoad(t, tt.given), tt.setting); got != tt.value {
				t.Errorf("%s is %q, want %q", tt.setting, got, tt.value)
			}
		})
	}
}

func TestLoad_errors_include_the_file_and_line(t *testing.T) {
	for name, tt := range map[string]struct{ file, text, want string }{
		"a value":              {"server.properties", "# a\nlog.retention.hours=1,5\n", "line 2"},
		"a value that is long": {"server.properties", "num.partitions\\\n=b", "line 1"},
		"what fits together":   {"server.properties", "\nlog.retention.ms=0\n", "line 2"},
		"a setting of ours":    {"k.yaml", "node-id: 1\nlog-level: loud\n", "line 2"},
		"one of Kafka's":       {"k.yaml", "kafka:\n  log:\n    retention.ms: x\n", "line 3"},
		"an unknown one":       {"k.yaml", "\nfoo: 1\n", "line 2"},
		"a tab":                {"k.yaml", "kafka:\n\tlog.retention.ms: 1\n", "line 2 is indented with a tab"},
		"a no-break space": {"k.yaml", "kafka:\n  log.retention.ms:\u00a01\n  log.roll.ms: 1",
			"line 2 contains a no-break space"},
		"copied marks":      {"k.yaml", "```yaml\nnode-id: 1\n```\n", "line 1 is a Markdown code fence"},
		"YAML not in UTF-8": {"k.yaml", "node-id: 1\n# Z\xfcrich\n", "line 2"},
		"a second document": {"k.yaml", "node-id: 1\n---\nnode-id: 2\n", "second document"},
		"a map":             {"k.yaml", "data-dir: {a: b}\n", "line 1: data-dir must be a value"},
		"no map":            {"k.yaml", "kafka: 3\n", "line 1: kafka must be a map"},
		"a text":            {"k.yaml", "hello\n", "must be a map of names and values"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := load(t, given{file: map[string]string{tt.file: tt.text}})
			if err == nil || !strings.Contains(err.Error(), tt.want) || strings.Contains(err.Error(), "\n") {
				t.Errorf("%v doesn't say %q in one line", err, tt.want)
			}
		})
	}
}

func TestPath_expands_like_a_shell(t *testing.T) {
	home := t.TempDir()
	testkit.SetHome(t, home)
	t.Setenv("STAGE", "test")
	t.Chdir(t.TempDir())
	for typed, want := range map[string]string{
		"a b": "a b", `"/a b"`: "/a b", "'/a'": "/a", "~": home, "~/a": home + "/a", `"~/a"`: home + "/a", "~a": "~a",
		"a~/b":    "a~/b",
		"$HOME/a": home + "/a", "/x/${STAGE}/y": "/x/test/y", "a$": "a$", "memory:": "memory:",
	} {
		if got, err := Path(typed); err != nil || got != want {
			t.Errorf("%s is %q, %v, want %q", typed, got, err, want)
		}
	}
	if got, err := Path("$NOWHERE/a"); err == nil || !strings.Contains(err.Error(), "NOWHERE") {
		t.Errorf("a path with an unset variable: got %q, %v, want an error that names it", got, err)
	}
	testkit.Check(t, os.MkdirAll(filepath.Join("~", "a"), 0o755))
	if got, err := Path("~/a"); err != nil || got != "~/a" {
		t.Errorf("an existing directory named ~/a: got %q, %v, want it unexpanded", got, err)
	}
}

func TestLoad_expands_paths(t *testing.T) {
	testkit.SetHome(t, "/home/kafka")
	for name, g := range map[string]given{
		"flag":        {args: []string{"--data-dir=~/a,$HOME/b"}},
		"environment": {env: map[string]string{"KBROKER_DATA_DIR": `"~/a","~/b"`}},
		"YAML":        {file: map[string]string{"k.yaml": "data-dir: ~/a,${HOME}/b\n"}},
		"properties":  {file: map[string]string{"server.properties": "log.dirs=\"~/a\", \"~/b\"\n"}},
	} {
		t.Run(name, func(t *testing.T) {
			expect.Equal(t, "the data directories", strings.Join(mustLoad(t, g).DataDirs, " "), "/home/kafka/a /home/kafka/b")
		})
	}
}

func TestLoad_suggests_the_closest_name_for_a_typo(t *testing.T) {
	for text, want := range map[string]string{
		"data_dir: x": `did you mean "data-dir"`, "dataDir: x": `did you mean "data-dir"`,
		"port: 9092": `did you mean "listen"`, "listeners: x": "", "set: {a: b}": "under the key kafka",
		"log:\n  retention.ms: 5": "under the key kafka", "log.retention.huors: 5": `did you mean "log.retention.hours"`,
		"config: x": "can't include another", "listen: 9092": "localhost:9092",
		"topics: [a]": `did you mean "topic"`,
	} {
		_, err := load(t, given{file: map[string]string{"k.yaml": text}})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v doesn't say %q", text, err, want)
		}
	}
	c := mustLoad(t, given{env: map[string]string{
		"KBROKER_PORT": "9092", "KBROKER_DEMO": "yes", "KBROKER_SERVICE_HOST": "10.0.0.1",
		"KBROKER_PORT_9092_TCP": "tcp://10.0.0.1:9092", "KAFKA_TOOL": "x",
	}})
	if got, want := strings.Join(c.Ignored, ", "),
		"KBROKER_DEMO, KBROKER_PORT (did you mean "+
			"KBROKER_LISTEN?)"; got != want {
		t.Errorf("ignored variables: got %q, want %q", got, want)
	}
}

func TestClusterID_is_any_text_as_in_Kafka(t *testing.T) {
	for value, want := range map[string]string{
		"MkU3OEVBNTcwNTJENDM2Qg==": "MkU3OEVBNTcwNTJENDM2Qg==", "a+b/c.d": "a+b/c.d", "my cluster\r\n": "my cluster",
		"'quoted=='": "quoted==", " ": "",
	} {
		if c := mustLoad(t, given{env: map[string]string{"CLUSTER_ID": value}}); c.ClusterID != want {
			t.Errorf("%q is the id %q, want %q", value, c.ClusterID, want)
		}
	}
}

func TestEnvironment_ignores_Kubernetes_service_variables(t *testing.T) {
	env := map[string]string{}
	for _, service := range []string{"KBROKER", "KBROKER_HTTP", "KAFKA", "KAFKA_UI"} {
		for name, value := range map[string]string{
			"SERVICE_HOST": "10.0.0.1", "SERVICE_PORT": "8080", "SERVICE_PORT_WEB": "8080", "PORT": "tcp://10.0.0.1:8080",
			"PORT_8080_TCP": "tcp://10.0.0.1:8080", "PORT_8080_TCP_PORT": "8080", "PORT_8080_TCP_PROTO": "tcp",
		} {
			env[service+"_"+name] = value
		}
	}
	if c := mustLoad(t, given{env: env}); len(c.Ignored)+len(c.Warnings) > 0 {
		t.Errorf("got the ignored settings %v and the warnings %v, want neither", c.Ignored, c.Warnings)
	}
	if _, err := load(t, given{env: map[string]string{"KBROKER_HTTP_PORT": "80"}}); err == nil {
		t.Error("KBROKER_HTTP_PORT=80: got no error, want it rejected as a typo")
	}
}

func TestDataDir_listed_under_two_names_is_rejected(t *testing.T) {
	dir, link := t.TempDir(), filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(dir, link); err != nil {
		t.Skip(err)
	}
	if _, err := os.Lstat(link); err != nil { // Wine only pretends to create links
		t.Skip(err)
	}
	for _, both := range []string{dir + "," + link, "new,./new/"} {
		_, err := load(t, given{args: []string{"--data-dir", both}})
		expect.ErrorContains(t, "--data-dir "+both, err, "are the same directory")
	}
}
