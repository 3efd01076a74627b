package setup

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/kbroker/kbroker/cluster/metadata"
	"github.com/kbroker/kbroker/internal/control/record"
	"github.com/kbroker/kbroker/internal/testutil/expect"
	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func firstRecord(f *File) record.Input {
	for _, in := range f.topics[0].records.All() {
		return in
	}
	return record.Input{}
}

func TestRead_keeps_values_as_they_were_written(t *testing.T) {
	for value, want := range map[string]string{
		`007`: "007", `1.10`: "1.10", `2026-01-31`: "2026-01-31", `no`: "no", `"<a>"`: "<a>", `!!binary AP8=`: "\x00\xff",
		`{z: 12345678901234567890123, a: [true, ~]}`: `{"z":12345678901234567890123,"a":[true,null]}`,
		`[&d {a: 1, b: 2}, {<<: *d, b: 3}]`:          `[{"a":1,"b":2},{"b":3,"a":1}]`,
		`[&d {a: 1}, &e {<<: *d}, {<<: [*d, *e]}]`:   `[{"a":1},{"a":1},{"a":1}]`,
		"{a: 1,\n\n b: [2,\n \"x\\ny\"]}":            `{"a":1,"b":[2,"x\ny"]}`,
		`"\ud83d\ude00"`:                             "😀",
		`{"z":  1}`:                                  `{"z":  1}`,
	} {
		content := "\ufeff" + `{"topics": [{"name": "t", "records": [{"value": ` + value + " }]}]}\r\n"
		f, err := Read(testkit.TempFile(t, "setup.yaml", content))
		testkit.Check(t, err)
		if got := string(firstRecord(f).Value.Data); got != want {
			t.Errorf("%s: got %q, want %q", value, got, want)
		}
	}
}

func TestRead_has_limits(t *testing.T) {
	testkit.Slow(t)
	nested := func(depth int) string { return strings.Repeat("[", depth) + strings.Repeat("]", depth) }
	names := func(n int) string {
		var list strings.Builder
		for i := range n {
			fmt.Fprintf(&list, "k%d: 1, ", i)
		}
		return list.String()
	}
	for _, c := range []struct{ name, content, want string }{
		{"deep.json", nested(10_001), "exceeded max depth"},
		{"deep.yaml", "- " + nested(maxDepth+1), "levels deep"},
		{"large.yaml", strings.Repeat(" ", maxFileBytes+1), "larger than"},
		{"aliases.yaml", "[&a " + strings.Repeat("x", 1<<20) + strings.Repeat(", *a", 33) + "]", "larger than"},
		{"cycle.yaml", "&a [*a]", "contains itself"},
		{"merge-cycle.yaml", "&a {<<: *a}", "contains itself"},
		{"values.yaml", "[" + strings.Repeat("a,", maxYAMLValues) + "]", "million keys and values"},
		{"fields.yaml", "{" + names(maxFields+1) + "}", "more than 1000 fields"},
		{"keys.yaml", "{" + names(maxMappingKeys+1) + "}", "more than 100000 keys"},
		{"field.yaml", "acls: {user: " + strings.Repeat("x", maxFieldBytes) + "}", "acls.user: the field is larger"},
	} {
		_, err := Read(testkit.TempFile(t, c.name, c.content))
		expect.ErrorContains(t, "reading "+c.name, err, c.want)
	}
}

func TestRead_limits_all_files_together(t *testing.T) {
	records := testkit.TempFile(t, "records.jsonl", "{}\n{}\n")
	entry := &node{text: objectOf(memberOf("name", quote("t")), memberOf("records", quote(records)))}
	for want, f := range map[string]*File{
		"MiB together":     {namedBytes: maxNamedBytes - 1},
		"records together": {records: maxRecords - 1},
	} {
		f.topicIndexes = map[string]int{}
		if err := f.addTopic(new(*entry)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got error %v, want %q", err, want)
		}
	}
}

func TestRead_limits_schemas_and_ACLs(t *testing.T) {
	f := File{schemas: make([]subjectVersion, maxSchemas), acls: make([]acl, metadata.MaxACLs),
		lastSchemas: map[string]int{}}
	for document, want := range map[string]string{
		`{"schemas": {"subject": "s", "schema": {}}}`:                          "more than 100000 schemas",
		`{"acls": {"user": "a", "operations": "read", "resource": "topic:a"}}`: "more than the 100000 ACLs",
	} {
		if err := f.addDocument(&node{text: []byte(document)}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got error %v, want %q", document, err, want)
		}
	}
}

func TestEstimateYAMLValues_is_exact_without_punctuation_in_strings(t *testing.T) {
	for _, content := range []string{
		"topics:\n  - name: a-b\n    records:\n      - {key: 1, value: {at: 2026-03-01T12:30:00Z, tags: [a, b]}}\n",
		"[a, [b], {c, d: }, e: f, ? g]",
		"- - - a, b\n-\n",
		`{"a":{"b":"c"},"d":[1]}`,
	} {
		var document yaml.Node
		testkit.Check(t, yaml.Unmarshal([]byte(content), &document))
		if got, want := estimateYAMLValues(content), countDescendants(document.Content[0]); got != want {
			t.Errorf("%q: estimated %d values, want %d", content, got, want)
		}
	}
}

func countDescendants(y *yaml.Node) (n int) {
	for _, child := range y.Content {
		n += 1 + countDescendants(child)
	}
	return n
}

func FuzzParse(f *testing.F) {
	f.Add(`{"user": "a", "operations": ["read"], "resource": "topic:a*"} [1]`)
	f.Add("user: &a {b: 1}\nhost: {<<: *a}\n---\n- !!binary AP8=\n")
	f.Add("value: {a: False, b: [.5, 0xFF]}\nheaders: {a: b}\n")
	f.Fuzz(func(t *testing.T, content string) {
		values, err := parse("f", content)
		if err != nil {
			return
		}
		if converted, err := yamlToJSON("f", content); err == nil {
			if err := (node{text: converted}).scan(func(*node) bool { return true }); err != nil {
				t.Fatalf("the YAML was converted to %q: %v", converted, err)
			}
		}
		for v := range values {
			if !json.Valid(v.json()) {
				t.Fatalf("invalid JSON %q", v.json())
			}
			_, _ = decodeRecord(new(*v))
			_ = new(File).addACLs(v) // topics and schemas could name files
		}
	})
}
