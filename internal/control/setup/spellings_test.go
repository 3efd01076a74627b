package setup_test

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
	"github.com/kbroker/kbroker/kbrokertest"
)

func startWith(t *testing.T, content string, options ...kbrokertest.Option) *kbrokertest.Broker {
	t.Helper()
	return kbrokertest.Start(t, append(options, kbrokertest.Setup(write(t, content)))...)
}

func TestYAML_scalars_are_resolved_within_a_JSON_value(t *testing.T) {
	b := startWith(t, `
topics:
  - name: t
    records:
      - value: {paid: False, share: .5, mask: 0xFF, more: [TRUE, +1, 1_000, 0o17], zip: 01234, limit: .inf}
        headers: {flags: {urgent: True}}
`)
	r := b.Records(t, "t", 1)[0]
	want := `{"paid":false,"share":0.5,"mask":255,"more":[true,1,1000,15],"zip":"01234","limit":".inf"}`
	if string(r.Value) != want {
		t.Errorf("got the value %s, want %s", r.Value, want)
	}
	if got, want := fmt.Sprintf("%s", r.Headers), `[{flags {"urgent":true}}]`; got != want {
		t.Errorf("got the headers %s, want %s", got, want)
	}
}

func TestYAML_scalars_that_are_names_or_bytes_stay_as_written(t *testing.T) {
	b := startWith(t, "topics: {name: 2026_01, records: {key: +4915112345, value: False, headers: {mask: 0xFF}}}")
	r := b.Records(t, "2026_01", 1)[0]
	if got, want := fmt.Sprintf("%s %s %s", r.Key, r.Value, r.Headers), "+4915112345 False [{mask 0xFF}]"; got != want {
		t.Errorf("got the record %q, want %q", got, want)
	}
}

func TestTopics_accept_the_spellings_of_other_tools(t *testing.T) {
	b := startWith(t, `
topics: [a, b]
---
topics:
  - {name: c, replication_factor: 1, configs: {retention.ms: 7d, segment.bytes: 16MiB}}
`)
	topics := b.Topics(t)
	if len(topics) != 3 {
		t.Fatalf("got the topics %v, want a, b and c", topics)
	}
	want := map[string]string{"retention.ms": "604800000", "segment.bytes": "16777216"}
	if got := topics[2].Config; !maps.Equal(got, want) {
		t.Errorf("got the configs %v, want %v", got, want)
	}
}

func TestSchemas_that_start_with_a_comment_are_detected(t *testing.T) {
	const avro = `{"type": "record", "name": "A", "fields": [{"name": "n", "type": "int"}]}`
	for name, c := range map[string]struct{ text, want string }{
		"line.avsc":  {"// Licensed under...\n" + avro, "AVRO"},
		"block.avsc": {"/* Licensed\n under... */ " + avro, "AVRO"},
		"a.proto":    {"// Licensed under...\nsyntax = \"proto3\"; message A { int32 n = 1; }", "PROTOBUF"},
	} {
		b := startWith(t, fmt.Sprintf(`
schemas: {subject: s, schema: %q}
topics: {name: t, records: {valueSchema: s, value: {n: 1}}}
`, testkit.TempFile(t, name, c.text)), kbrokertest.Flag("registry", "on"))
		if got := b.Records(t, "t", 1)[0].DecodedValue; got == nil || got.Type != c.want {
			t.Errorf("%s: the record was decoded as %+v, want the type %s", name, got, c.want)
		}
	}
}

func TestApply_creates_more_partitions_and_ACLs_than_fit_into_one_request(t *testing.T) {
	var file strings.Builder
	file.WriteString("topics:\n")
	for i := range 500 {
		fmt.Fprintf(&file, "  - {name: t%d, partitions: 24}\n", i)
	}
	file.WriteString("acls:\n")
	for i := range 5001 {
		fmt.Fprintf(&file, "  - {user: u%d, operations: [read, write], resource: 'topic:t%d'}\n", i, i%500)
	}

	got := contentsAfterStart(t, spec(write(t, file.String()), "memory:"))
	if n := strings.Count(got, " 0"); n != 500*24 {
		t.Errorf("got %d partitions, want %d", n, 500*24)
	}
	if acls := got[strings.LastIndex(got, ",")+1:]; acls != " 10002 ACLs" {
		t.Errorf("got%s, want 10002", acls)
	}
}
