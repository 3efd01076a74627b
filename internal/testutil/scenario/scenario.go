// Package scenario runs scripts that drive a deterministic state machine in tests:
//
//	# A comment.
//	== A title starts a test case, which gets a new driver, as does each file.
//	a command
//	  the expected events, one per line
//
// To add a case, write its commands, run `go test ./PACKAGE -update` to fill in the events, and review them.
package scenario

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/kbroker/kbroker/internal/testutil/expect"
)

var update = flag.Bool("update", false, "rewrite the scenario files with the actual events")

// Driver executes a command and returns its events.
type Driver = func(command string) (events []string)

// Run runs the scripts dir/*.txt.
func Run(t *testing.T, dir string, newDriver func(t *testing.T) Driver) {
	t.Helper()
	files, _ := filepath.Glob(filepath.Join(dir, "*.txt")) // a malformed pattern matches nothing
	if len(files) == 0 {
		t.Fatalf("there are no scenario scripts in %s", dir)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			runScript(t, file, func() Driver { return newDriver(t) })
		})
	}
}

// eventIndent starts each line that is an event.
const eventIndent = "  "

// step is a line of a script that isn't an event, with the events below it.
type step struct {
	number int // of the line, from 1
	line   string
	events []string
}

func parseScript(script string) (steps []step) {
	for i, line := range strings.Split(script, "\n") {
		if event, isEvent := strings.CutPrefix(line, eventIndent); isEvent && len(steps) > 0 {
			last := &steps[len(steps)-1]
			last.events = append(last.events, event)
		} else {
			steps = append(steps, step{number: i + 1, line: line})
		}
	}
	return steps
}

// shownHistory is how many of the commands and comments before a failed command are printed with it.
const shownHistory = 5

// indented formats lines as a block of a failure message.
func indented(lines []string) string {
	if len(lines) == 0 {
		return " nothing"
	}
	return "\n" + eventIndent + strings.Join(lines, "\n"+eventIndent)
}

// runScript reports the first command of each test case whose events differ. With -update, it rewrites the file.
func runScript(t *testing.T, file string, newDriver func() Driver) {
	script, err := os.ReadFile(file)
	expect.RequireNoError(t, "reading the script", err)

	var running string // the command that a driver is executing
	defer func() {
		if running != "" {
			t.Logf("the driver stopped at %s", running)
		}
	}()

	var (
		run     Driver
		title   string
		differs bool     // later differences of the case would only be consequences
		history []string // the earlier commands of the case
		actual  []string
	)
	for _, s := range parseScript(string(script)) {
		command := strings.TrimSpace(s.line)
		if next, isTitle := strings.CutPrefix(command, "== "); isTitle {
			run, title, differs, history = nil, next, false, nil
			command = ""
		}
		where := fmt.Sprintf("%s:%d: command %q", file, s.number, command)
		if title != "" {
			where += fmt.Sprintf(" of case %q", title)
		}

		var events []string
		if command != "" && command[0] != '#' {
			if run == nil {
				run = newDriver()
			}
			running = where
			events = run(command)
			running = ""
		}

		if !*update && !differs && !slices.Equal(events, s.events) {
			differs = true
			before := history[max(len(history)-shownHistory, 0):]
			t.Errorf("%s\nafter:%s\ngot:%s\nwant:%s", where, indented(before), indented(events), indented(s.events))
		}
		if command != "" {
			history = append(history, command)
		}
		actual = append(actual, s.line)
		for _, event := range events {
			actual = append(actual, eventIndent+event)
		}
	}

	if *update {
		expect.RequireNoError(t, "rewriting the script", os.WriteFile(file, []byte(strings.Join(actual, "\n")), 0o644))
	}
}

// Events collects the events of a command.
type Events []string

// Add adds an event.
func (e *Events) Add(format string, args ...any) { *e = append(*e, fmt.Sprintf(format, args...)) }

// Take returns the events since the last call.
func (e *Events) Take() []string {
	events := *e
	*e = nil
	return events
}
