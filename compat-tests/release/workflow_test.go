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

type workflowStep struct{ Run string }

type workflowJob struct {
	Needs           jobNames
	Steps           []workflowStep
	ContinueOnError bool `yaml:"continue-on-error"`
}

func releaseJobs(t *testing.T) map[string]workflowJob {
	t.Helper()
	var workflow struct{ Jobs map[string]workflowJob }
	testkit.Check(t, yaml.Unmarshal([]byte(testkit.ReadFile(t, "../../.github/workflows/release.yml")), &workflow))
	return workflow.Jobs
}

func TestWorkflow_a_rejected_Go_tag_fails_only_its_own_job(t *testing.T) {
	t.Parallel()
	jobs := releaseJobs(t)
	if own := jobs["go"]; own.ContinueOnError || !slices.Contains(own.Steps, workflowStep{"packaging/release/go.sh"}) {
		t.Errorf("the job go: got %+v, want one that fails if go.sh does", own)
	}
	for name, job := range jobs {
		if slices.Contains(job.Needs, "go") {
			t.Errorf("the job %s needs the job go", name)
		}
	}
}

func TestWorkflow_publishes_nothing_before_all_checks_have_passed(t *testing.T) {
	t.Parallel()
	jobs := releaseJobs(t)
	var waitsFor func(job, other string) bool
	waitsFor = func(job, other string) bool {
		return slices.ContainsFunc(jobs[job].Needs, func(n string) bool { return n == other || waitsFor(n, other) })
	}

	checks := []string{"build", "build-images", "check-java"}
	for job := range jobs {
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
