// Package version runs the command "kbroker version" from an init function, before the program's other packages are
// initialized. Initializing them would take more than half of the command's run time. Go initializes a package only
// after its imports, so this package imports nothing but a few basic standard library packages.
package version

import (
	"os"
	"runtime"
)

// Linked is the program's version, set by the linker. It is empty in binaries from go install, whose version is only
// in Go's build information.
var Linked = ""

// Format is the format version of stored data and of the messages between brokers. It is incremented whenever a release
// changes either format.
const Format = "19"

// Report returns the command's output. It is one line, because scripts pick its fields with awk and cut.
func Report(version string) string { return describe(version) + " format version " + Format + "\n" }

// Line returns the output of --version.
func Line(version string) string { return describe(version) + "\n" }

func describe(version string) string {
	return "kbroker " + version + " (" + runtime.Version() + ", " + runtime.GOOS + "/" + runtime.GOARCH + ")"
}

func init() {
	if Linked == "" || !isVersionCommand(os.Args) {
		return
	}
	if _, err := os.Stdout.WriteString(Report(Linked)); err == nil {
		os.Exit(0)
	} // if the write failed, the regular version command runs and reports the error
}

// isVersionCommand reports whether a command line is "kbroker version". The program's name is checked too, because
// under another name the program acts as one of Kafka's tools.
func isVersionCommand(args []string) bool {
	const program = "kbroker"
	return len(args) == 2 && args[1] == "version" && len(args[0]) >= len(program) &&
		args[0][len(args[0])-len(program):] == program
}
