//go:build race

package testkit

// RaceDetector reports whether the tests run under the race detector, which changes speed and allocations.
const RaceDetector = true
