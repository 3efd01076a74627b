//go:build linux

package release

import (
	"slices"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// jobNames is the value of needs, which is one name or a list.
type jobNames []string

func (n *jobNames) UnmarshalYAML(node *yaml.Node) error {
	if node.Kind == yaml.ScalarNode {
		*n = jobNames{node.Value}
		return nil
	}
	return node.Decode((*[]string)(n))
}

func TestWorkflow_publishes_nothing_before_all_checks_have_passed(t *testing.T) {
	t.Parallel()
	var workflow struct {
		Jobs map[string]struct{ Needs jobNames }
	}
	testkit.Check(t, yaml.Unmarshal([]byte(testkit.ReadFile(t, "../../.github/workflows/release.yml")), &workflow))
	var waitsFor func(job, other string) bool
	waitsFor = func(job, other string) bool {
		return slices.ContainsFunc(workflow.Jobs[job].Needs, func(n string) bool { return n == other || waitsFor(n, other) })
	}

	checks := []string{"build", "build-images", "check-java"}
	for job := range workflow.Jobs {
		if slices.Contains(checks, job) {
			continue
		}
		for _, check := range checks {
			if !waitsFor(job, check) {
				t.Errorf("the job %s doesn't wait for %s", job, check)
			}
		}
	}
}
