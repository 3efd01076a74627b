package docs

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestDamagePage_names_only_declarations_that_exist(t *testing.T) {
	dirs := map[string]string{"storage": "storage", "cluster": "cluster", "scrub": "cluster/scrub",
		"replica": "cluster/replica", "metadata": "cluster/metadata", "tier": "cluster/tier",
		"object": "cluster/tier/object", "status": "internal/broker/status"}
	sources := map[string]string{}
	for pkg, dir := range dirs {
		sources[pkg] = readMatching(t, "../"+dir+"/*.go")
	}

	page := readMatching(t, "contributing/damage.md")
	names := regexp.MustCompile("`([a-z]+)\\.(?:(\\w+)\\.)?(\\w+)`").FindAllStringSubmatch(page, -1)
	if len(names) == 0 {
		t.Fatal("names of declarations on the page: got none")
	}
	for _, match := range names {
		pkg, receiver, name := match[1], match[2], match[3]
		declaration := `\n(func|type) ` + name + `\b`
		if receiver != "" {
			declaration = `\nfunc \(\w+ \*?` + receiver + `\) ` + name + `\(`
		}
		if !regexp.MustCompile(declaration).MatchString(sources[pkg]) {
			t.Errorf("damage.md names %s, which isn't declared in the directory %q", match[0], dirs[pkg])
		}
	}
}

// readMatching returns the text of all files that match a pattern.
func readMatching(t *testing.T, pattern string) string {
	t.Helper()
	names, err := filepath.Glob(pattern)
	if err != nil {
		t.Fatal(err)
	}
	var text strings.Builder
	for _, name := range names {
		b, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		text.Write(b)
	}
	return text.String()
}
