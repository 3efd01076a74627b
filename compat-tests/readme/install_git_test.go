package readme

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

// These tests follow the install page with this repository's last commit as the reader's copy.

const exampleURL = "https://git.example.com/you/kbroker.git"

// installBlock returns the code block of the install page that contains a text.
func installBlock(t *testing.T, text string) string {
	t.Helper()
	page := testkit.ReadFile(t, "../../docs/running/install.md")
	for _, block := range regexp.MustCompile("(?s)```\\w+\n(.*?)```").FindAllStringSubmatch(page, -1) {
		if strings.Contains(block[1], text) {
			return block[1]
		}
	}
	t.Fatalf("the install page has no code block with %q", text)
	return ""
}

// readersCopy returns the URL of a repository whose branch main has the last commit, and that commit's ID.
func readersCopy(t *testing.T) (url, commit string) {
	if testing.Short() {
		t.Skip("builds kbroker")
	}
	testkit.NeedPrograms(t, "git")
	if _, err := os.Stat("../../.git"); err != nil {
		t.Skip("the source isn't a git repository")
	}
	dir := t.TempDir()
	commit = strings.TrimSpace(run(t, ".", "git", "rev-parse", "HEAD"))
	run(t, dir, "git", "init", "--bare", "--initial-branch=main")
	run(t, dir, "git", "fetch", "--update-shallow", testkit.Must(filepath.Abs("../..")), "HEAD:refs/heads/main")
	return "file://" + dir, commit
}

func goEnv(t *testing.T, name string) string {
	return strings.TrimSpace(run(t, ".", "go", "env", name))
}

func TestInstallFromGit_with_Go(t *testing.T) {
	url, commit := readersCopy(t)
	dir := t.TempDir()
	t.Setenv("GIT_CONFIG_GLOBAL", filepath.Join(dir, "gitconfig"))
	t.Setenv("GOBIN", dir)
	// A module cache of its own, filled from the usual one, keeps the copy from being taken for the real module later.
	t.Setenv("GOPROXY", "file://"+goEnv(t, "GOMODCACHE")+"/cache/download,"+goEnv(t, "GOPROXY"))
	t.Setenv("GOMODCACHE", filepath.Join(dir, "modules"))
	t.Setenv("GOFLAGS", goEnv(t, "GOFLAGS")+" -modcacherw")

	run(t, dir, "bash", "-ec", strings.ReplaceAll(installBlock(t, "GOPRIVATE"), exampleURL, url))
	prints(t, run(t, dir, "./kbroker", "version"), commit[:12])
}

func TestInstallFromGit_with_pip(t *testing.T) {
	testkit.NeedPrograms(t, "python3")
	url, _ := readersCopy(t)
	dir := t.TempDir()
	run(t, dir, "python3", "-m", "venv", "v")
	run(t, dir, "bash", "-ec", ". v/bin/activate\n"+strings.ReplaceAll(installBlock(t, "pip install"), exampleURL, url))
	prints(t, run(t, dir, "v/bin/kbroker", "version"), "format version")
}

func TestInstallFromGit_with_npm(t *testing.T) {
	testkit.NeedPrograms(t, "npm")
	url, _ := readersCopy(t)
	dir := t.TempDir()
	testkit.WriteFile(t, filepath.Join(dir, "package.json"), "{}")
	run(t, dir, "bash", "-ec", strings.ReplaceAll(installBlock(t, "npm install"), exampleURL, url))
	prints(t, run(t, dir, "node_modules/.bin/kbroker", "version"), "format version")
}

// ciJobs holds the shell commands of a CI recipe's two jobs.
type ciJobs struct{ build, test string }

func gitHubJobs(t *testing.T) ciJobs {
	var workflow struct {
		Jobs map[string]struct{ Steps []struct{ Run string } }
	}
	testkit.Check(t, yaml.Unmarshal([]byte(installBlock(t, "runs-on")), &workflow))
	commands := map[string]string{}
	for name, job := range workflow.Jobs {
		for _, step := range job.Steps {
			commands[name] += step.Run + "\n"
		}
	}
	return ciJobs{build: commands["kbroker"], test: commands["test"]}
}

func gitLabJobs(t *testing.T) ciJobs {
	var pipeline struct{ Kbroker, Test struct{ Script []string } }
	testkit.Check(t, yaml.Unmarshal([]byte(installBlock(t, "stage: build")), &pipeline))
	return ciJobs{build: strings.Join(pipeline.Kbroker.Script, "\n"), test: strings.Join(pipeline.Test.Script, "\n")}
}

func TestCIRecipes_build_the_pinned_commit_and_run_a_command(t *testing.T) {
	url, commit := readersCopy(t)
	for _, name := range []string{"GOCACHE", "GOMODCACHE", "GOENV"} { // their defaults are below HOME
		t.Setenv(name, goEnv(t, name))
	}
	t.Setenv("BROKER_COMMIT", commit)

	for name, jobs := range map[string]ciJobs{"GitHub": gitHubJobs(t), "GitLab": gitLabJobs(t)} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			t.Setenv("HOME", t.TempDir())
			t.Setenv("TMPDIR", t.TempDir())
			t.Setenv("BROKER_REPOSITORY", url)
			run(t, dir, "bash", "-ec", jobs.build)

			if name == "GitLab" { // GitHub skips the step instead
				t.Setenv("BROKER_REPOSITORY", "a cached binary needs no repository")
				run(t, dir, "bash", "-ec", jobs.build)
			}

			binary, _, _ := strings.Cut(strings.TrimSpace(jobs.test), " ")
			prints(t, run(t, dir, "bash", "-ec", binary+" version"), "format version")
			listTopics := binary + ` topic list --broker "$KAFKA_BOOTSTRAP_SERVERS"`
			test := strings.Replace(jobs.test, "-- mvn test", "--listen 127.0.0.1:0 -- bash -c '"+listTopics+"'", 1)
			prints(t, run(t, dir, "bash", "-ec", test), "orders")
		})
	}
}

func TestWorkflows_pass_actionlint(t *testing.T) {
	const actionlint = "../../.ci/actionlint.sh"
	if out, err := exec.CommandContext(t.Context(), actionlint, "-version").CombinedOutput(); err != nil {
		testkit.MissingSoftware(t, "actionlint can't be installed: %v\n%s", err, out)
	}
	files := testkit.Must(filepath.Glob("../../.github/workflows/*.yml"))
	run(t, ".", actionlint, append(files, testkit.TempFile(t, "recipe.yml", installBlock(t, "runs-on")))...)
}
