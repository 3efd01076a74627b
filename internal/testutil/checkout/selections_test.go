package checkout

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	runFlag      = regexp.MustCompile(` -run '?([^' ]+)`)
	testFunction = regexp.MustCompile(`(?m)^func (Test\w+)\(`)
)

// go test succeeds if -run selects nothing, so a renamed test would silently drop out of a target or script.
func TestEachRunFlagInTheMakefileAndScriptsSelectsATest(t *testing.T) {
	commands := git(t, "grep", "-E", `^[^#]*(go|\$\(GO\)) test .* -run '?[A-Za-z]`, "--", "Makefile", "*.sh")
	for command := range strings.Lines(commands) {
		names := testsOf(t, command)
		pattern := strings.ReplaceAll(runFlag.FindStringSubmatch(strings.TrimSpace(command))[1], "$$", "$")
		for alternative := range strings.SplitSeq(pattern, "|") {
			if !slices.ContainsFunc(names, regexp.MustCompile(alternative).MatchString) {
				t.Errorf("%q selects no test in %s", alternative, command)
			}
		}
	}
}

// testsOf returns the names of the tests in the packages of a go test command.
func testsOf(t *testing.T, command string) (names []string) {
	for word := range strings.FieldsSeq(command) {
		dir, isPackage := strings.CutPrefix(word, "./")
		if !isPackage {
			continue
		}
		declarations := git(t, "grep", "-h", "^func Test", "--", ":(glob)"+dir+"/*_test.go")
		for _, match := range testFunction.FindAllStringSubmatch(declarations, -1) {
			names = append(names, match[1])
		}
	}
	return names
}
