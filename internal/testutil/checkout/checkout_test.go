// Package checkout tests the repository itself: that it can be checked out on Windows and macOS, and that its scripts
// select tests that exist.
package checkout

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// git runs git in the repository's root, with the default of Git for Windows.
func git(t *testing.T, args ...string) string {
	t.Helper()
	if exec.CommandContext(t.Context(), "git", "-C", "../../..", "ls-files", "--error-unmatch", "go.mod").Run() != nil {
		t.Skip("this is not a Git checkout")
	}
	args = append([]string{"-C", "../../..", "-c", "core.autocrlf=true"}, args...)
	out, err := exec.CommandContext(t.Context(), "git", args...).Output()
	if err != nil {
		t.Fatalf("git %v: %v", args, err)
	}
	return string(out)
}

func TestCheckout_keeps_line_ends(t *testing.T) {
	for _, name := range []string{"packaging/smoke.sh", ".ci/run", "Makefile", "Dockerfile", "README.md"} {
		if git(t, "cat-file", "--filters", ":"+name) != git(t, "cat-file", "blob", ":"+name) {
			t.Errorf("a checkout with core.autocrlf=true changes %s", name)
		}
	}
}

func TestCheckout_has_only_files_that_every_system_can_create(t *testing.T) {
	forbidden := regexp.MustCompile(`(?i)[<>:"|?*\\]|[. ](/|$)|(^|/)(con|prn|aux|nul|com\d|lpt\d)([./]|$)`)
	seen := map[string]string{}
	for entry := range strings.SplitSeq(strings.TrimSuffix(git(t, "ls-files", "--stage", "-z"), "\x00"), "\x00") {
		_, name, _ := strings.Cut(entry, "\t")
		if strings.HasPrefix(entry, "120000") || forbidden.MatchString(name) {
			t.Errorf("%s is a symbolic link, or has a name that Windows rejects", name)
		}
		if other, ok := seen[strings.ToLower(name)]; ok && other != name {
			t.Errorf("%s and %s differ only in case", name, other)
		}
		seen[strings.ToLower(name)] = name
	}
}
