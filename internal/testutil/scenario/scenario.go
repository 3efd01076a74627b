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
)

var update = flag.Bool("update", false, "rewrite the scenario files with the actual events")

// Driver executes a command and returns its events.
type Driver = func(command string) (events []string)

// Run runs the scripts dir/*.txt.
func Run(t *testing.T, dir string, newDriver func(t *testing.T) Driver) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.txt"))
	if err != nil || len(files) == 0 {
		t.Fatal("no scenarios", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			script, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			want := strings.Split(string(script), "\n")
			got := play(want, func() Driver { return newDriver(t) })
			if *update {
				if err := os.WriteFile(file, []byte(strings.Join(got, "\n")), 0o644); err != nil {
					t.Fatal(err)
				}
			} else if !slices.Equal(want, got) {
				i := 0
				for i < min(len(want), len(got))-1 && want[i] == got[i] {
					i++
				}
				t.Fatalf("%s:%d:\n  want %q\n  got  %q", file, i+1, want[i], got[i])
			}
		})
	}
}

// play runs a script's commands and returns its lines with the actual events.
func play(script []string, newDriver func() Driver) (lines []string) {
	var run Driver
	for _, line := range script {
		if strings.HasPrefix(line, "  ") {
			continue // an expected event
		}
		lines = append(lines, line)
		switch command := strings.TrimSpace(line); {
		case command == "" || command[0] == '#':
		case strings.HasPrefix(command, "== "):
			run = nil
		default:
			if run == nil {
				run = newDriver()
			}
			for _, e := range run(command) {
				lines = append(lines, "  "+e)
			}
		}
	}
	return lines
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
