package setup

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestRead_keeps_values_as_they_were_written(t *testing.T) {
	for value, want := range map[string]string{
		`007`: "007", `1.10`: "1.10", `2026-01-31`: "2026-01-31", `no`: "no", `"<a>"`: "<a>", `!!binary AP8=`: "\x00\xff",
		`{z: 12345678901234567890123, a: [true, ~]}`: `{"z":12345678901234567890123,"a":[true,null]}`,
		`[&d {a: 1, b: 2}, {<<: *d, b: 3}]`:          `[{"a":1,"b":2},{"b":3,"a":1}]`,
		`"\ud83d\ude00"`:                             "😀",
		`{"z":  1}`:                                  `{"z":  1}`,
	} {
		content := "\ufeff" + `{"topics": [{"name": "t", "records": [{"value": ` + value + " }]}]}\r\n"
		f, err := Read(testkit.TempFile(t, "setup.yaml", content))
		testkit.Check(t, err)
		if got := string(f.topics[0].Records[0].Value); got != want {
			t.Errorf("%s: got %q, want %q", value, got, want)
		}
	}
}

func TestRead_has_limits(t *testing.T) {
	deep := strings.Repeat("[", maxDepth+2) + strings.Repeat("]", maxDepth+2)
	for _, c := range []struct{ name, content, want string }{
		{"deep.json", deep, "levels deep"},
		{"deep.yaml", deep, "levels deep"},
		{"large.yaml", strings.Repeat(" ", maxFileBytes+1), "larger than"},
		{"aliases.yaml", "[&a " + strings.Repeat("x", 1<<20) + strings.Repeat(", *a", 33) + "]", "larger than"},
		{"cycle.yaml", "&a [*a]", "contains itself"},
	} {
		if _, err := Read(testkit.TempFile(t, c.name, c.content)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(`{"user": "a", "operations": ["read"], "resource": "topic:a*"} [1]`)
	f.Add("user: &a {b: 1}\nhost: {<<: *a}\n---\n- !!binary AP8=\n")
	f.Fuzz(func(t *testing.T, content string) {
		values, _ := parse("f", content)
		for _, v := range values {
			if !json.Valid(v.json) {
				t.Fatalf("invalid JSON %q", v.json)
			}
			_ = new(File).addACLs(v) // topics and schemas could name files
		}
	})
}
