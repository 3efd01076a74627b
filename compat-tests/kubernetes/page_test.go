package kubernetes

import (
	"regexp"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/testkit"
)

var (
	heading = regexp.MustCompile(`(?m)^#+ `)
	// commandBlock matches an indented block that starts with a command.
	commandBlock = regexp.MustCompile(`(?m)^    (?:helm|kubectl) .*\n(?:    .*\n)*`)
)

// section returns the page's text between a heading and the next one.
func section(t *testing.T, title string) string {
	t.Helper()
	for _, part := range heading.Split(testkit.ReadFile(t, "../../docs/running/kubernetes.md"), -1) {
		if text, found := strings.CutPrefix(part, title+"\n"); found {
			return text
		}
	}
	t.Fatalf("the page has no section %q", title)
	return ""
}

// commands returns the first block of commands in a section that contains a text.
func commands(t *testing.T, title, text string) string {
	t.Helper()
	return firstWith(t, commandBlock.FindAllString(section(t, title), -1), text)
}

// line returns the first line of a section's commands that contains a text.
func line(t *testing.T, title, text string) string {
	t.Helper()
	return firstWith(t, strings.Split(commands(t, title, text), "\n"), text)
}

func firstWith(t *testing.T, candidates []string, text string) string {
	t.Helper()
	for _, candidate := range candidates {
		if strings.Contains(candidate, text) {
			return candidate
		}
	}
	t.Fatalf("the page's commands %q don't contain %q", candidates, text)
	return ""
}

// manifest returns a manifest of packaging/kubernetes, with the image of this build.
func manifest(t *testing.T, name string) string {
	t.Helper()
	return fill(t, testkit.ReadFile(t, "../../packaging/kubernetes/"+name), "kbroker:latest", *image)
}

// fill replaces a placeholder of the page. It must be there, so that no command runs with an example's address.
func fill(t *testing.T, text, placeholder, value string) string {
	t.Helper()
	if !strings.Contains(text, placeholder) {
		t.Fatalf("there is no %q in:\n%s", placeholder, text)
	}
	return strings.ReplaceAll(text, placeholder, value)
}
