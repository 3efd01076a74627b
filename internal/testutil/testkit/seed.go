package testkit

import (
	"cmp"
	"os"
	"strconv"
	"testing"
)

// Seed returns the seed of a property test: KBROKER_SEED, by default 1, so that a run can be repeated.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("KBROKER_SEED"), "1"), 10, 64)
	if err != nil {
		t.Fatalf("KBROKER_SEED: %v", err)
	}
	return seed
}
