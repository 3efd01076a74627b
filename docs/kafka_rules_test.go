// Package docs has the pages for people, and checks that they say what the code relies on.
package docs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	// ruleLine is where kafka-rules.md gives a rule, ruleCited where somebody names one or more: PROD-07,
	// Test_PROD_07_08_name.
	ruleLine  = regexp.MustCompile(`(?m)^- \*\*([A-Z]+-\d\d)(?:\\\*)?\*\* `)
	ruleCited = regexp.MustCompile(`(?:^|[^A-Za-z0-9])([A-Z]{2,8})((?:[-_]\d+)+)`)
	// noAreas are what else looks like the area of a rule.
	noAreas = []string{"CRC", "KIP", "UTF"}
)

func TestKafkaRules_each_that_is_cited_is_there(t *testing.T) {
	page, err := os.ReadFile("contributing/kafka-rules.md")
	if err != nil {
		t.Fatal(err)
	}
	rules := map[string]bool{}
	for _, m := range ruleLine.FindAllSubmatch(page, -1) {
		if rules[string(m[1])] {
			t.Errorf("%s is there twice", m[1])
		}
		rules[string(m[1])] = true
	}
	cited := 0
	err = fs.WalkDir(os.DirFS(".."), ".", func(path string, f fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) { // other tests make and remove files meanwhile
			return nil
		}
		if err != nil {
			return err
		}
		name := f.Name()
		if f.IsDir() && path != "." && (name[0] == '.' || name == "bin" || name == "node_modules" ||
			strings.HasPrefix(name, "kbroker-data")) {
			return fs.SkipDir
		}
		if !f.Type().IsRegular() || !slices.Contains([]string{".go", ".java", ".py", ".steps", ".tsv", ".txt"},
			filepath.Ext(name)) {
			return nil
		}
		text, err := os.ReadFile(filepath.Join("..", path))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		for _, m := range ruleCited.FindAllSubmatch(text, -1) {
			if slices.Contains(noAreas, string(m[1])) {
				continue
			}
			for number := range strings.FieldsFuncSeq(string(m[2]), func(r rune) bool { return r == '-' || r == '_' }) {
				if len(number) != 2 {
					continue
				}
				cited++
				if rule := string(m[1]) + "-" + number; !rules[rule] {
					t.Errorf("%s names %s, which kafka-rules.md doesn't have", path, rule)
				}
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if cited < len(rules) {
		t.Errorf("only %d citations were found of %d rules", cited, len(rules))
	}
}
