package subject

import (
	"encoding/hex"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// golden returns the lines of a file in testdata, as fields.
func golden(t testing.TB, name string) (rows [][]string) {
	t.Helper()
	content, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(content)) {
		if !strings.HasPrefix(line, "#") {
			rows = append(rows, strings.Split(strings.TrimSuffix(line, "\n"), "\t"))
		}
	}
	return rows
}

func TestName_TLS_03_matches_Java(t *testing.T) {
	for _, row := range golden(t, "names.tsv") {
		der, err := hex.DecodeString(row[0])
		if err != nil {
			t.Fatal(err)
		}
		want, err := hex.DecodeString(row[1])
		if err != nil {
			t.Fatal(err)
		}
		if name, err := Name(der); err != nil || name != string(want) {
			t.Errorf("%s: %q, %v; want %q", row[0], name, err, want)
		}
	}
	for _, broken := range []string{"", "30", "3003310101", "300030"} {
		der, _ := hex.DecodeString(broken)
		if name, err := Name(der); err == nil {
			t.Errorf("%q has the name %q", broken, name)
		}
	}
}

func TestRules_TLS_03_match_Kafka(t *testing.T) {
	for _, row := range golden(t, "rules.tsv") {
		rules, err := ParseRules(row[0])
		got := "refused"
		if err == nil {
			got = "none"
			if user, ok := rules.Apply(row[1]); ok {
				got = "=" + user
			}
		}
		if got != row[2] {
			t.Errorf("%s: %s is %s (%v); want %s", row[0], row[1], got, err, row[2])
		}
	}
	if user, ok := (Rules{}).Apply("CN=a"); !ok || user != "CN=a" {
		t.Errorf("without rules: %q, %v", user, ok)
	}
}

func FuzzRules(f *testing.F) {
	for _, row := range golden(f, "rules.tsv") {
		f.Add(row[0], row[1])
	}
	f.Fuzz(func(t *testing.T, text, name string) {
		rules, err := ParseRules(text)
		if err != nil {
			return
		}
		first, matched := rules.Apply(name)
		if again, still := rules.Apply(name); again != first || still != matched {
			t.Errorf("%q, then %q", first, again)
		}
		// A trailing DEFAULT rule accepts every name and does not affect names that an earlier rule matches.
		open, err := ParseRules(text + ",DEFAULT")
		if err != nil {
			t.Fatalf("with DEFAULT behind: %v", err)
		}
		if user, ok := open.Apply(name); !ok || matched && user != first || !matched && user != name {
			t.Errorf("%q is %q, %v; without DEFAULT %q, %v", name, user, ok, first, matched)
		}
	})
}

func TestRules_reject_patterns_that_mean_something_else_in_Java(t *testing.T) {
	for pattern, refused := range map[string]bool{
		`[a-z&&[^x]]+`: true, `[a-z&&b-c]`: true, `[a-d[m-p]]`: true, `[[:alpha:]]`: true, `[]&&a]`: true, `(?iU)\w+`: true,
		`(a)\12`: true, `[a&b]&&`: false, `[\[\]]`: false, `\Q[&&[\E[a]`: false, `(?i)OU=U`: false, `\\1[^]]&&`: false,
	} {
		if _, err := ParseRules("RULE:" + pattern + "/x/"); (err != nil) != refused {
			t.Errorf("the pattern %s: got error %v, want rejected=%t", pattern, err, refused)
		}
	}
}
