package checkout

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// make succeeds for a phony target without a rule, and never runs a part that isn't listed.
func TestTheListOfNightlyPartsMatchesTheirRules(t *testing.T) {
	makefile := strings.ReplaceAll(testkit.ReadFile(t, "../../../Makefile"), "\\\n", "")
	list := regexp.MustCompile(`(?m)^NIGHTLY := \$\(addprefix nightly-,(.*)\)$`).FindStringSubmatch(makefile)
	if list == nil {
		t.Fatal("the Makefile has no list NIGHTLY")
	}
	listed := strings.Fields(list[1])

	var rules []string
	for _, rule := range regexp.MustCompile(`(?m)^nightly-([a-z-]+):`).FindAllStringSubmatch(makefile, -1) {
		if rule[1] != "parts" {
			rules = append(rules, rule[1])
		}
	}
	if !slices.Equal(listed, rules) {
		t.Errorf("NIGHTLY lists %q, but the rules are for %q", listed, rules)
	}
}
