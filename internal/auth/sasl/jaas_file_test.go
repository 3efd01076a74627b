package sasl

import (
	"reflect"
	"strings"
	"testing"
)

func TestParseJAASFile(t *testing.T) {
	property := func(name string) (string, bool) { return "<" + name + ">", name != "unknown" }
	got, err := ParseJAASFile(`
/* users of all listeners */
KafkaServer {
   org.x.Plain required
     username="admin"
     password=a*b // of this broker
     user_alice="${secret}-$1-${{x}}-${/}-${";
   org.x.Scram required;
};
clients-1.KafkaServer { };
`, property)
	want := map[string][]JAAS{"clients-1.KafkaServer": {}, "KafkaServer": {
		{"org.x.Plain", map[string]string{"username": "admin", "password": "a*b", "user_alice": "<secret>-$1-${{x}}-/-${"}},
		{"org.x.Scram", map[string]string{}}}}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%v\n%q, want\n%q", err, got, want)
	}
	for text, want := range map[string]string{
		`x.Module required a="xyzzy";`:                       "section 1 must start with its name and an opening brace",
		`A { x.Module required a="xyzzy"; }`:                 "section A: the closing brace isn't followed by a semicolon",
		`A { x.Module required a="xyzzy";`:                   "section A: expected a login module",
		`A { x.Module required a="xyzzy" };`:                 "section A: the JAAS entry doesn't end with a semicolon",
		`A { x.Module required a="xyzzy"; }; A { };`:         "duplicate section A",
		`A { x.Module required a="xyzzy ${unknown}"; }; A {`: "no such Java system property is set",
	} {
		if _, err := ParseJAASFile(text, property); err == nil || !strings.Contains(err.Error(), want) ||
			strings.Contains(err.Error(), "xyzzy") {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
}
