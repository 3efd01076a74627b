//go:build linux

package release

import "testing"

func TestFuzz_fails_without_a_target(t *testing.T) {
	t.Parallel()
	const fuzz = "GO=true $SCRIPTS/../../.ci/fuzz.sh 1s"
	sh := newShell(t)
	sh.fails(fuzz, "no fuzz target")
	sh.prints("echo 'func FuzzParse(f *testing.F) {}' >a_test.go; "+fuzz, "== . FuzzParse")
}
