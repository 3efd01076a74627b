package sasl

import (
	"maps"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

func TestParseJAAS(t *testing.T) {
	for _, c := range []struct {
		name, text string
		want       map[string]string
	}{
		{"as the manual has it", `org.x.Module required username="admin" password="s" user_admin="s" user_alice="a b";`,
			map[string]string{"username": "admin", "password": "s", "user_admin": "s", "user_alice": "a b"}},
		{"single quotes, no quotes and no spaces", `org.x.Module REQUIRED a='it"s' b=c-1.d$_ c = "d";`,
			map[string]string{"a": `it"s`, "b": "c-1.d$_", "c": "d"}},
		{"a quoted name", `org.x.Module required "user_a@b"="x";`, map[string]string{"user_a@b": "x"}},
		{"escapes", `org.x.Module required a="\"\\\'\n\t\101\1019\77\400\q";`,
			map[string]string{"a": "\"\\'\n\tAA9?\x200q"}},
		{"several lines and comments", "org.x.Module required // first\n  a=\"/*\" /* more\n */ b=\"//\" / last\n;",
			map[string]string{"a": "/*", "b": "//"}},
		{"letters of the world", `org.x.Module required user_zoë="grün";`, map[string]string{"user_zoë": "grün"}},
		{"none", `org.x.Module required;`, map[string]string{}},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, err := ParseJAAS(c.text)
			testkit.Check(t, err)
			if len(got) != 1 || got[0].Module != "org.x.Module" || !maps.Equal(got[0].Options, c.want) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

func TestParseJAAS_rejects_invalid_input(t *testing.T) {
	for text, want := range map[string]string{
		"":                                    "is empty",
		"// nothing":                          "is empty",
		"= required;":                         "must start with the name",
		`org.x.Module a="secret";`:            "must be followed by required",
		`org.x.Module required a="secret"`:    "doesn't end with a semicolon",
		`org.x.Module required a "secret";`:   "option 1 of the login module has no value",
		`org.x.Module required a="x" b=12;`:   "enclose it in double quotes",
		`org.x.Module required a="sec"ret";`:  "option 2 of the login module has no value",
		"org.x.Module required a=\"secret\n;": "",
	} {
		_, err := ParseJAAS(text)
		if want == "" {
			if err != nil {
				t.Errorf("ParseJAAS(%q): got %v, want no error", text, err)
			}
			continue
		}
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "sec") {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
}

func FuzzParseJAAS(f *testing.F) {
	f.Add(`org.x.Module required username="admin" user_a="\"\101" /* c */; b optional 'x'="y";`)
	f.Fuzz(func(t *testing.T, text string) {
		entries, err := ParseJAAS(text)
		if (err == nil) != (len(entries) > 0) {
			t.Fatalf("%d entries, %v", len(entries), err)
		}
		for _, e := range entries {
			again := e.Module + " required"
			for name, value := range e.Options {
				again += " " + quote(name) + "=" + quote(value)
			}
			got, err := ParseJAAS(quote(e.Module) + again[len(e.Module):] + ";")
			if err != nil || len(got) != 1 || got[0].Module != e.Module || !maps.Equal(got[0].Options, e.Options) {
				t.Fatalf("%q is read as %q, %v", e, got, err)
			}
		}
	})
}

// quote writes a value as people have to.
func quote(s string) string {
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`, "\r", `\r`).Replace(s) + `"`
}
