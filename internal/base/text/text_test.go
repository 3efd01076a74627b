package text

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

func TestDecode_accepts_every_supported_encoding(t *testing.T) {
	const want = "broker.rack=Zürich 🚂\nx=1\n"
	for name, form := range map[string]encoding.Encoding{
		"UTF-8":                         unicode.UTF8,
		"UTF-8 with a mark":             unicode.UTF8BOM,
		"UTF-16 as PowerShell saves it": unicode.UTF16(unicode.LittleEndian, unicode.UseBOM),
		"UTF-16, the other order":       unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
	} {
		t.Run(name, func(t *testing.T) {
			content, err := form.NewEncoder().Bytes([]byte(want))
			if err != nil {
				t.Fatal(err)
			}
			if got, err := Decode(content); err != nil || got != want {
				t.Errorf("%q is %q, %v", content, got, err)
			}
		})
	}
	if got, err := Decode([]byte("\ufeffa\n\ufeffb\n")); err != nil || got != "a\nb\n" {
		t.Errorf("two joined files are %q, %v", got, err)
	}
	for _, mark := range []string{"", bom} {
		if got, err := Decode([]byte(mark + "Z\xfcrich")); err != nil || got != "Z\xfcrich" {
			t.Errorf("Latin-1 after %q is %q, %v", mark, got, err)
		}
	}
	if got, err := Decode([]byte(bom + replacement)); err != nil || got != replacement {
		t.Errorf("a replacement character in UTF-8 is %q, %v", got, err)
	}
	if got, err := Decode(nil); err != nil || got != "" {
		t.Errorf("nothing is %q, %v", got, err)
	}
}

func TestDecode_rejects_binary_data(t *testing.T) {
	wide, err := utf32.UTF32(utf32.LittleEndian, utf32.UseBOM).NewEncoder().Bytes([]byte("a=1"))
	if err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string][]byte{
		"UTF-32": wide, "a program": []byte("\x7fELF\x02\x01\x01\x00\x00"), "UTF-16 without a mark": []byte("a\x00"),
		"UTF-16 to which a shell has appended a line": []byte("\xff\xfea\x00\n\x00b=10\n"),
	} {
		if got, err := Decode(content); err == nil {
			t.Errorf("%s is %q", name, got)
		}
	}
}

func TestCheckUTF8_names_the_line(t *testing.T) {
	expect.ErrorContains(t, "CheckUTF8", CheckUTF8("a: ü\nb: Z\xfcrich\n"), `line 2: "b: Z\xfcrich"`)
	if err := CheckUTF8("a: ü\n"); err != nil {
		t.Error(err)
	}
}

// The rules are those of Java's Properties.load, which Kafka uses.
func TestParseProperties(t *testing.T) {
	tests := []struct {
		name, text string
		want       []Property
	}{
		{"comments", "# a=1\n  ! b=2\nc=3", []Property{{"c", "3", 3}}},
		{"each way to divide", "a=1\nb : 2\nc 3\nd\t=\t4\ne==5",
			[]Property{{"a", "1", 1}, {"b", "2", 2}, {"c", "3", 3}, {"d", "4", 4}, {"e", "=5", 5}}},
		{"no value", "a=\nb\n", []Property{{"a", "", 1}, {"b", "", 2}}},
		{"white space behind a value stays", "a=1 \t\n", []Property{{"a", "1 \t", 1}}},
		{"a line goes on", "a=x,\\\n   y,\\\r\n\tz\nb=1", []Property{{"a", "x,y,z", 1}, {"b", "1", 4}}},
		{"an empty line ends one that goes on", "a=x\\\n\nb=1", []Property{{"a", "x", 1}, {"b", "1", 3}}},
		{"a comment doesn't go on", "# a \\\nb=1", []Property{{"b", "1", 2}}},
		{"what looks like a comment within a line", "a=x\\\n#y", []Property{{"a", "x#y", 1}}},
		{"two backslashes end a line", "a=x\\\\\nb=1", []Property{{"a", `x\`, 1}, {"b", "1", 2}}},
		{"a backslash at the very end", `a=x\`, []Property{{"a", "x", 1}}},
		{"escapes", `a\=b\ c=\t\n\:\q\u0041`, []Property{{"a=b c", "\t\n:qA", 1}}},
		{"a letter of two escapes", `a=\ud83d\ude82!`, []Property{{"a", "🚂!", 1}}},
		{"half a letter", `a=\ud83dx`, []Property{{"a", "\ufffdx", 1}}},
		{"all ends of lines", "a=1\rb=2\r\nc=3\n\nd=4",
			[]Property{{"a", "1", 1}, {"b", "2", 2}, {"c", "3", 3}, {"d", "4", 5}}},
		{"letters of any code page in a comment", "# Z\xfcrich\na=1", []Property{{"a", "1", 2}}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			if got, err := ParseProperties(tt.text); err != nil || !reflect.DeepEqual(got, tt.want) {
				t.Errorf("got  %+v, %v\nwant %+v", got, err, tt.want)
			}
		})
	}
}

func TestParseProperties_errors_name_the_line_and_key(t *testing.T) {
	for text, want := range map[string][]string{
		"a=1\npass=xyzzyZ\xfcrich": {"line 2", `"pass"`, "UTF-8"},
		`pass=xyzzy\users`:         {"line 1", `"pass"`, "/ in a path"},
		`a=\u00`:                   {"line 1", "four"},
	} {
		_, err := ParseProperties(text)
		for _, part := range want {
			if err == nil || !strings.Contains(err.Error(), part) {
				t.Errorf("%q: %v doesn't say %q", text, err, part)
			}
		}
		if strings.Contains(err.Error(), "xyzzy") { // values may be secret
			t.Errorf("the error for %q shows the value: %v", text, err)
		}
	}
}

// No file contents may cause a panic.
func FuzzParseProperties(f *testing.F) {
	f.Add([]byte("a=b\\\n c"))
	f.Add([]byte("\xff\xfea\x00=\x00"))
	f.Fuzz(func(_ *testing.T, content []byte) {
		if s, err := Decode(content); err == nil {
			_, _ = ParseProperties(s)
		}
	})
}

func TestPrintable_keeps_text_and_escapes_the_rest(t *testing.T) {
	for s, want := range map[string]string{
		"orders-1": "orders-1", "Zürich 北京 👩‍🔧": "Zürich 北京 👩‍🔧", `a\b"c`: `a\b"c`,
		"caf\xe9": `caf\xe9`, "a\x1b[2Jb": `a\x1b[2Jb`, "a\nb\tc\x00": `a\nb\tc\x00`, "a\u202eb": `a\u202eb`,
		"\u009b31m": `\u009b31m`,
	} {
		if got := Printable(s); got != want {
			t.Errorf("%q is %s, want %s", s, got, want)
		}
	}
}

func TestPrintableJSON_escapes_control_characters_and_keeps_the_meaning(t *testing.T) {
	want := map[string]string{"a": "\u009b31m\u202e\x7f\x1b\n\U000e0001 Zürich 👩‍🔧"}
	document, err := json.MarshalIndent(want, "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	shown := PrintableJSON(document)
	var got map[string]string
	if err := json.Unmarshal(shown, &got); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%s is %q, %v", shown, got, err)
	}
	if strings.ContainsAny(string(shown), "\u009b\u202e\x7f\U000e0001") || !strings.Contains(string(shown), "Zürich 👩‍🔧") {
		t.Errorf("printable JSON: got %q, want control characters escaped, and letters and emoji kept", shown)
	}
}
