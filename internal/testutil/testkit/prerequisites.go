package testkit

import (
	"fmt"
	"os"
	"os/exec"
	"testing"
)

// requireVariable is set by a job that is meant to have the tests' prerequisites: to "software", or to "all" if it also
// has the privileges. compat-tests/prerequisites.sh reads it for scripts. Its name doesn't start with KBROKER_, because
// brokers warn about such variables.
//
// The tests of make test have no prerequisite but Go, so they don't call these functions.
const requireVariable = "REQUIRE_PREREQUISITES"

// NeedPrograms calls MissingSoftware unless all programs are on the PATH.
func NeedPrograms(t testing.TB, programs ...string) {
	t.Helper()
	for _, program := range programs {
		if _, err := exec.LookPath(program); err != nil {
			MissingSoftware(t, "there is no %s on this machine", program)
		}
	}
}

// MissingSoftware ends a test that lacks a program or library. It skips the test on a person's machine, and fails it in
// a job that requires the software.
func MissingSoftware(t testing.TB, format string, args ...any) {
	t.Helper()
	missing(t, SoftwareIsRequired(), fmt.Sprintf(format, args...))
}

// MissingPrivilege is like MissingSoftware, for what can't be installed: mounts, namespaces or a higher resource limit.
func MissingPrivilege(t testing.TB, format string, args ...any) {
	t.Helper()
	missing(t, os.Getenv(requireVariable) == "all", fmt.Sprintf(format, args...))
}

// SoftwareIsRequired reports whether MissingSoftware fails. It is for tests that can do a part of their work without.
func SoftwareIsRequired() bool { return os.Getenv(requireVariable) != "" }

func missing(t testing.TB, required bool, reason string) {
	t.Helper()
	if required {
		t.Fatalf("%s\nThe test would be skipped without %s=%s.", reason, requireVariable, os.Getenv(requireVariable))
	}
	t.Skip(reason)
}
