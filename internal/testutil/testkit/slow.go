package testkit

import (
	"os"
	"testing"
)

// Slow declares that a test takes too long for make test, which skips it. CI runs it afterwards. .ci/test-more.sh finds
// such tests by this call, so it must stand in the test function itself.
func Slow(t *testing.T) {
	t.Helper()
	if os.Getenv("KBROKER_SKIP_SLOW_TESTS") != "" {
		t.Skip("it is slow, and KBROKER_SKIP_SLOW_TESTS is set")
	}
}

// SlowInRace declares that a test takes too long under the race detector, as those that try every crash point do. CI
// runs it only without the race detector, and the nightly run in both ways.
func SlowInRace(t *testing.T) {
	t.Helper()
	if RaceDetector && testing.Short() {
		t.Skip("it is slow under the race detector, and -short is set")
	}
}
