//go:build race

package formation

// raceDetector means that the tests run with the race detector. It makes tests with a single goroutine slow and finds
// nothing in them.
const raceDetector = true
