package setup_test

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/control"
	"github.com/kbroker/kbroker/internal/localcluster"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

const (
	authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	// valid has 8 lines, and ends within its topics.
	valid = `acls:
  - {user: alice, operations: [read, write], resource: "topic:rates*"}
schemas:
  - {subject: rates-value, schema: rate.avsc}
  - {subject: rates-value, schema: {type: record, name: Rate, fields: [{name: rate, type: long}]}}
topics:
  - {name: rates, partitions: 2, config: {cleanup.policy: compact}, valueSchema: rates-value, records: rates.jsonl}
  - {name: notes, partitions: 3, replicas: 3, records: [{value: a}, {value: b}, {value: c}, {value: d}]}
`
)

// write writes a setup file and the files that it may name, and returns its path.
func write(t *testing.T, content string) string {
	dir := t.TempDir()
	for name, content := range map[string]string{"kafka.yaml": content,
		"rate.avsc":    `{"type": "record", "name": "Rate", "fields": [{"name": "rate", "type": "int"}]}`,
		"rates.jsonl":  `{"key": "EUR", "value": {"rate": 5}}` + "\r\n\r\n" + `{"key": "USD", "value": {"rate": 6}}`,
		"fields.jsonl": "{}\n\n" + `{"id": 1}`,
		"list.json":    "[\n" + `{"key": 1},` + "\n{}]",
		"syntax.jsonl": "{}\n{value}\n{}",
	} {
		testkit.WriteFile(t, filepath.Join(dir, name), content)
	}
	return filepath.Join(dir, "kafka.yaml")
}

func spec(file, dataDir string) localcluster.Spec {
	return localcluster.Spec{InProcess: true,
		Flags:    map[string][]string{"setup": {file}, "data-dir": {dataDir}, "registry": {"on"}},
		Settings: map[string]string{"authorizer.class.name": authorizer}}
}

// contents describes the end offsets of a cluster's topics, and its ACLs.
func contents(t *testing.T, c *localcluster.Cluster) (s string) {
	for _, topic := range testkit.Must(c.Control().ListTopics(t.Context(), control.TopicFilter{})) {
		s += topic.Name
		for _, p := range topic.Partitions {
			s += fmt.Sprint(" ", p.EndOffset)
		}
		s += ", "
	}
	return s + fmt.Sprint(c.Broker(1).ControlledBrokers()[0].Node().Image().NumACLs(), " ACLs")
}

// contentsAfterStart starts and stops a cluster.
func contentsAfterStart(t *testing.T, s localcluster.Spec) string {
	c, err := localcluster.Start(t.Context(), s)
	testkit.Check(t, err)
	defer c.Close()
	return contents(t, c)
}

const validContents = "_schemas 2, notes 2 1 1, rates 2 0, 2 ACLs"

func TestApply_creates_everything_once_and_again_after_a_reset(t *testing.T) {
	for _, brokers := range []int{1, 3} {
		s := spec(write(t, valid), "memory:")
		s.Brokers = brokers
		c, err := localcluster.Start(t.Context(), s)
		testkit.Check(t, err)
		defer c.Close()
		for _, when := range []string{"at startup", "after a reset"} {
			if got := contents(t, c); got != validContents {
				t.Errorf("%d brokers, %s: %s", brokers, when, got)
			}
			testkit.Must(c.Control().Produce(t.Context(), control.Production{Topic: "notes", Records: []control.NewRecord{{}}}))
			testkit.Check(t, c.Kill(brokers))
			testkit.Must(c.Control().Reset(t.Context(), control.ResetRequest{}))
		}
	}
}

func TestApply_encodes_records_and_takes_precedence_over_the_topic_flag(t *testing.T) {
	b := kbrokertest.Start(t, kbrokertest.Setup(write(t, valid)), kbrokertest.Topic("rates", 1),
		kbrokertest.Set("authorizer.class.name", authorizer), kbrokertest.Flag("registry", "on"))
	for range 2 {
		for _, r := range b.Records(t, "rates", 2) {
			if d := r.DecodedValue; d == nil || d.SchemaID != 2 || d.Error != "" {
				t.Errorf("decoded as %+v", d)
			}
		}
		b.Reset(t)
	}
}

func TestApply_changes_nothing_at_a_restart_and_logs_differences(t *testing.T) {
	dir, log := t.TempDir(), testkit.Must(os.Create(filepath.Join(t.TempDir(), "log")))
	defer log.Close()
	changed := strings.NewReplacer("partitions: 2", "partitions: 5", "compact", "delete",
		"{value: d}", "{}, {}").Replace(valid)
	for _, content := range []string{valid, valid, changed} {
		s := spec(write(t, content), dir)
		s.Logger = slog.New(slog.NewTextHandler(log, nil))
		expect.Equal(t, "contents after the start", contentsAfterStart(t, s), validContents)
	}
	logged := testkit.ReadFile(t, log.Name())
	differences := []string{"rates has 2 partitions", "rates has compact", "only 4 records"}
	for _, want := range differences {
		if !strings.Contains(logged, want) || strings.Count(logged, "difference=") != len(differences) {
			t.Fatalf("want %q as one of %d differences:\n%s", want, len(differences), logged)
		}
	}
}

func TestApply_names_the_place_of_an_error_and_creates_nothing(t *testing.T) {
	dir := t.TempDir()
	for _, row := range [][2]string{
		{"topic: []", `kafka.yaml:9: topic: unknown field "topic": must be one of topics, schemas, acls`},
		{"  - [x]", "kafka.yaml:9: topics[2]: must be an object"},
		{"  - name: x\n\tpartitions: 1", "Line 10 is indented with a tab"},
		{"  - name:\u00a0x\n    partitions: 1", "Line 9 has a no-break space"},
		{"  - {name: x, records: {timestamp: 01.03.2026}}", `records.timestamp: "01.03.2026" is not a date`},
		{"  - a b", "kafka.yaml:9: topics[2].name: "},
		{"  - {name: x, partitions: 0}", ":9: topics[2].partitions: must be at least 1"},
		{"  - {name: x, replication_factor: 0}", ":9: topics[2].replication_factor: must be at least 1"},
		{"  - {name: x, replicas: 1, replication_factor: 2}", "replication_factor: the field is also set in line 9"},
		{"  - name: x\n    configs:\n      cleanup.policy:", ":11: topics[2].configs.cleanup.policy: the config has no value"},
		{"  - name: x\n    configs:\n      cleanup.policy: both", ":11: topics[2].configs.cleanup.policy: "},
		{"  - name: x\n    name: y", `kafka.yaml:10: the key "name" is repeated`},
		{"  - name: {{ topic }}", "kafka.yaml:9: a key must be text"},
		{"  - name: x\n    records:\n      - key: a\n        headers: [{}]", ":12: topics[2].records[0].headers: header 1"},
		{"  - {name: x, config: {cleanup.policy: compact}, records: list.json}", "list.json:3: [1]: a record of a compacted"},
		{"  - {name: a: b}", "kafka.yaml: yaml: line"},
		{"  - {partitions: 1}", ":9: topics[2].name: is required"},
		{"  - {name: rates}", ":9: topics[2].name: topic rates collides with topic rates in line 7"},
		{"  - {name: a b}", ":9: topics[2].name: "},
		{"  - {name: a.b}\n  - {name: a_b}", ".name: "},
		{"  - name: x\n    partitions: two", ":10: topics[2].partitions: "},
		{"  - {name: x, partitions: -2}", ":9: topics[2].partitions: "},
		{"  - name: x\n    config:\n      retention.ms: soon", ":11: topics[2].config.retention.ms: "},
		{"  - {name: x, records: none.jsonl}", ":9: topics[2].records: open "},
		{"  - {name: x, records: fields.jsonl}", "fields.jsonl:3: id: unknown field"},
		{"  - {name: x, records: syntax.jsonl}", "syntax.jsonl:2: invalid JSON"},
		{"  - {name: x, records: [{}, {partition: 1}]}", "records[1]: topic x has no partition 1"},
		{"  - {name: x, records: [{timestamp: 2999-01-01}]}", "records[0]: the timestamp is later"},
		{"  - {name: x, records: [{valueSchema: rates-value, value: 1}]}", "records[0]: the value"},
		{"  - {name: x, config: {cleanup.policy: compact}, records: [{}]}", "needs a key"},
		{"  - {name: x, config: {max.message.bytes: 9}, records: [{}]}", "records[0]: the record takes"},
		{"  - {name: x, config: {confluent.value.schema.validation: true}, records: {value: a}}", "schema validation"},
		{"---\nschemas: [{subject: s, schema: {type: recrod}}]", ":10: schemas[0].schema: "},
		{"---\nschemas: [{subject: rates-value, schema: {type: int}}]", "incompatible"},
		{"---\nacls: [{user: a, operations: eat, resource: cluster}]", ":10: acls[0].operations: "},
		{"---\nacls: [{user: a, operations: any, resource: cluster}]", ":10: acls[0]: "},
		{"---\nacls: [{user: a, operations: read, resource: 'topic:a,b'}]", ":10: acls[0].resource: no topic can be"},
	} {
		more, want := row[0], row[1]
		c, err := localcluster.Start(t.Context(), spec(write(t, valid+more), dir))
		if err == nil {
			c.Close()
			t.Fatalf("%q was accepted", more)
		}
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %q, want %q", more, err, want)
		}
	}
	if got := contentsAfterStart(t, spec("", dir)); got != "0 ACLs" {
		t.Errorf("created: %s", got)
	}
}

func TestApply_needs_the_authorizer_and_the_registry(t *testing.T) {
	noAuthorizer, noRegistry := spec(write(t, valid), "memory:"), spec(write(t, valid), "memory:")
	noAuthorizer.Settings, noRegistry.Flags["registry"] = nil, []string{"off"}
	for want, s := range map[string]localcluster.Spec{"no authorizer": noAuthorizer, "--registry=on": noRegistry} {
		if _, err := localcluster.Start(t.Context(), s); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
