package console

import (
	"encoding/base64"
	"encoding/json"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	jsonrecord "github.com/kbroker/kbroker/internal/control/record"
)

func TestShow_detects_the_format_of_bytes(t *testing.T) {
	for _, c := range []struct{ raw, form, text, problem string }{
		{"", asText, "", ""},
		{`{"a": 1}`, asJSON, `{"a": 1}`, ""},
		{`{"a": 1,}`, asText, `{"a": 1,}`, "invalid character"},
		{"\ufeff{}", asText, "\ufeff{}", "byte order mark"},
		{"[INFO] up", asText, "[INFO] up", ""},
		{"\x00\x07", asHex, "0007", ""},
		{"M\xfcller", asHex, "4dfc6c6c65", ""},
		{"123456789ü", asText, "123456789", ""},
	} {
		d := content{raw: []byte(c.raw)}.render().show(10, nil)
		if d.Form != c.form || d.Text != c.text || !strings.Contains(d.Problem, c.problem) ||
			c.problem == "" && d.Problem != "" {
			t.Errorf("showing %q: got %+v, want the form %v, the text %q and the problem %q", c.raw, d, c.form, c.text,
				c.problem)
		}
	}
}

func TestSearchTerm_finds_text_in_any_JSON_encoding(t *testing.T) {
	for text, in := range map[string]string{
		"MÜLLER": "Herr Müller", "müller": `"M\u00fcller"`, "Ärger": `"\u00C4rger"`, "😀": `"\ud83d\ude00"`,
		`"sum": 5`: `{"sum":5}`, `"sum":5`: `{"sum": 5}`, "0x00 FF": "a\x00\xff", "0xab": "address 0xAB",
	} {
		if n := newSearchTerm(text); !n.in([]byte(in)) || n.in([]byte("Miller, sum 5")) {
			t.Errorf("%s in %q", text, in)
		}
	}
}

// A downloaded line is JSON that contains the record's bytes, and a spreadsheet finds no formula in it.
func FuzzLine(f *testing.F) {
	for _, value := range []string{"=1+1", `a,=cmd|' /C calc'!A0`, `["a","=1",-2]`, "x; @SUM(1)", "\\\",+1",
		"\t=1", "\xff",
		`{"base64":"AA=="}`, "{\n\"a\": \"\u202e\"}", "a\u2028b\x00"} {
		f.Add([]byte(value))
	}
	formula := regexp.MustCompile(`[,;"\t] *([=+@]|-[^0-9])|[\n\r].`)
	f.Fuzz(func(t *testing.T, value []byte) {
		line := appendLine(nil, &record{}, content{}, content{raw: append([]byte{}, value...)})
		var read struct{ Value any }
		d := json.NewDecoder(strings.NewReader(string(line)))
		d.UseNumber()
		if err := d.Decode(&read); err != nil || formula.Match(line) || !utf8.Valid(line) {
			t.Fatalf("the line %q: want JSON in valid UTF-8 without a formula (decoding error: %v)", line, err)
		}
		if imported, err := jsonrecord.Decode(line); err != nil || string(imported.Value.Data) != string(value) {
			t.Fatalf("%q is imported as %q, %v", line, imported.Value.Data, err)
		}
		got, want := read.Value, any(string(value))
		if object, _ := got.(map[string]any); object["base64"] != nil && len(object) == 1 {
			got, want = object["base64"], base64.StdEncoding.EncodeToString(value)
		} else if _, isText := got.(string); !isText {
			d := json.NewDecoder(strings.NewReader(string(value)))
			d.UseNumber()
			_ = d.Decode(&want)
		}
		a, _ := json.Marshal(got)
		if b, _ := json.Marshal(want); string(a) != string(b) {
			t.Fatalf("%q became %q", value, line)
		}
	})
}
