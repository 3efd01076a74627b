package main

import (
	"regexp"
	"strings"
)

// addressAdvice lists the usual reasons, other than the build tool, why tests miss the broker of exec.
const addressAdvice = "If the tests read the address from a variable of their own, name it with --env. " +
	"If they use Testcontainers, pass --testcontainers"

// buildTools lists the tools that can report a success without the broker, because they cache test results or hide
// variables. The patterns match a command line, also inside sh -c or behind a launcher such as npx.
var buildTools = []struct {
	runs *regexp.Regexp
	// cured matches a command line that already follows the advice.
	cured  *regexp.Regexp
	advice string
}{
	{commandPattern(`turbo`), regexp.MustCompile(`--force.*loose|loose.*--force`),
		"Turborepo replays cached results and hides variables from tasks: pass --force --env-mode=loose"},
	{commandPattern(`tox`), regexp.MustCompile(`pass_env`),
		"tox hides variables from tests: add pass_env = KAFKA_*, KBROKER_* to its configuration"},
	{commandPattern(`gradlew?`), regexp.MustCompile(`--rerun`),
		"Gradle skips tests that are UP-TO-DATE or FROM-CACHE: pass --rerun after the test task"},
	{commandPattern(`go(\.exe)? (-C \S+ )?test|gotestsum`), regexp.MustCompile(`-count[= ]`),
		"Go doesn't run tests whose result is (cached): pass -count=1"},
}

// commandPattern matches a program's name as a word of a command line, with any directory or Windows extension.
func commandPattern(name string) *regexp.Regexp {
	return regexp.MustCompile(`(^|[\s/\\;&|('"])(` + name + `)(\.exe|\.bat|\.cmd)?($|[\s;&|)'"])`)
}

// whyUnused returns the likely reasons why a command hasn't used the broker: that of its build tool, and then others.
func whyUnused(args []string, others string) string {
	commandLine := strings.Join(args, " ")
	for _, tool := range buildTools {
		if !tool.runs.MatchString(commandLine) {
			continue
		}
		if tool.cured.MatchString(commandLine) {
			return others
		}
		return tool.advice + ". " + others
	}
	return "The tests may have been skipped, or their results cached. " + others
}
