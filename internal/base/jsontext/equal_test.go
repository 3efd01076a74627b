package jsontext

import (
	"bytes"
	"encoding/json"
	"reflect"
	"strings"
	"testing"
)

func sameSpelling(a, b json.Number) bool { return a == b }

// decoded returns what encoding/json makes of a valid text.
func decoded(t *testing.T, text []byte) (tree any) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	if err := d.Decode(&tree); err != nil {
		t.Fatalf("decoding %q: %v", text, err)
	}
	return tree
}

var textPairs = [][2]string{
	{`{"a":1,"b":[true,null,{"c":"d"}]}`, ` { "b" : [ true , null , { "c" : "d" } ] ,` + "\n\t" + `"a" : 1 } `},
	{`{"\u0062":"\u00fc\/","a":{}}`, `{"a":{},"b":"ü/"}`},
	{`{"a":1,"b":2,"a":3}`, `{"a":3,"b":2}`},
	{`{"a":1,"b":2,"a":3}`, `{"a":1,"b":2}`},
	{`{"a":{"x":1,"y":2},"b":{"x":2}}`, `{"b":{"x":2},"a":{"y":2,"x":2}}`},
	{`{"a":null}`, `{}`},
	{`{"a":1}`, `{"b":1}`},
	{`[[1],2]`, `[[1,2]]`},
	{`[1,2]`, `[1]`},
	{`[]`, `[[]]`},
	{`[]`, `{}`},
	{`["a\\","]\"}"]`, `["a\u005c", "]\u0022}"]`},
	{"[\"\xff\xfe\",\"\\ud800\"]", `["\ufffd\ufffd","\ufffd"]`},
	{`1`, `"1"`},
	{`-1`, `-2`},
	{`true`, `false`},
	{`{"a":1`, `{"a":1`},
	{`{"`, `["\`},
	{`{"a"}`, `{} x`},
	{``, ` `},
}

func FuzzEqual(f *testing.F) {
	for _, pair := range textPairs {
		f.Add([]byte(pair[0]), []byte(pair[1]))
		f.Add([]byte(pair[1]), []byte(pair[0]))
	}
	f.Fuzz(func(t *testing.T, a, b []byte) {
		want := json.Valid(a) && json.Valid(b) && reflect.DeepEqual(decoded(t, a), decoded(t, b))
		if got := Equal(a, b, sameSpelling); got != want {
			t.Errorf("Equal(%q, %q): got %t, want %t", a, b, got, want)
		}
	})
}

func FuzzMembers(f *testing.F) {
	for _, pair := range textPairs {
		f.Add([]byte(pair[0]))
		f.Add([]byte(pair[1]))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var members []Member
		for m := range Members(text) {
			members = append(members, m)
		}
		if !json.Valid(text) {
			return
		}

		fields, elements := map[string]any{}, []any{}
		for _, m := range members {
			fields[m.Name] = decoded(t, m.Value)
			elements = append(elements, fields[m.Name])
		}
		var got any
		want := decoded(t, text)
		switch want.(type) {
		case map[string]any:
			got = fields
		case []any:
			got = elements
		default:
			got, want = len(members), 0
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("members of %q: got %v, want %v", text, got, want)
		}
	})
}

func TestEqual_rejects_texts_that_are_nested_too_deeply(t *testing.T) {
	for depth, want := range map[int]bool{10_000: true, 10_001: false} {
		text := []byte(strings.Repeat("[", depth) + strings.Repeat("]", depth))
		if got := Equal(text, text, sameSpelling); got != want {
			t.Errorf("Equal at depth %d: got %t, want %t", depth, got, want)
		}
	}
}
