package deletions

import (
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

const (
	page       = "docs/contributing/deletions.md"
	exemptions = "testdata/exempt.txt"
)

// documented returns the functions in the last column of the page's table.
func documented(t *testing.T) (functions []string) {
	code := regexp.MustCompile("`([^`]+)`")
	for line := range strings.Lines(testkit.ReadFile(t, root+"/"+page)) {
		if cells := strings.Split(line, "|"); len(cells) == 5 {
			for _, match := range code.FindAllStringSubmatch(cells[3], -1) {
				functions = append(functions, match[1])
			}
		}
	}
	return functions
}

func exempt(t *testing.T) (functions []string) {
	for line := range strings.Lines(testkit.ReadFile(t, exemptions)) {
		if !strings.HasPrefix(line, "#") {
			functions = append(functions, strings.Fields(line)...)
		}
	}
	return functions
}

func TestEveryDeletionIsListed(t *testing.T) {
	callers := findCallers(t)
	listed := append(documented(t), exempt(t)...)
	for _, caller := range slices.Sorted(maps.Keys(callers)) {
		pkg, _, _ := strings.Cut(caller, ".")
		if !slices.Contains(listed, caller) && !slices.Contains(listed, pkg+".*") {
			t.Errorf("%s uses %s. Add it to %s or, if it never removes users' data, to %s", caller,
				strings.Join(callers[caller], " and "), page, exemptions)
		}
	}
	for _, name := range listed {
		if callers[name] == nil && !strings.HasSuffix(name, ".*") {
			t.Errorf("%s is listed, but doesn't truncate or delete anything", name)
		}
	}
}
