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

// shortStride is odd and prime, so that the sample doesn't fall in step with a pattern in the cases.
const shortStride = 7

// Stride returns the step of a loop over many similar cases, such as every point at which a crash can happen. It is 1,
// unless the tests run with -short.
func Stride() int64 {
	if testing.Short() {
		return shortStride
	}
	return 1
}

// Sample returns how many of a property test's n seeds to run: all, unless the tests run with -short.
func Sample(n int) int { return max(1, n/int(Stride())) }
