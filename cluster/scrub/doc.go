// Package scrub finds damage in a broker's logs, and repairs it from the other replicas or the object store. Package
// storage does the reading and rewriting; this package decides when, how fast, and from which copy.
//
// A Scrubber has seven loops, so that a long task never delays an urgent one:
//
//   - One verifies suspect segments, and notices files that were removed or changed. It always runs.
//   - One repairs damaged logs, with a backoff for those that no copy can repair. It always runs.
//   - One compares files that may have been replaced with the other replicas (compare_schedule.go). It always runs.
//   - One verifies and compares every segment once a day, at Config.Rate.
//   - One verifies the segments that are being read more often than that, within the same rate.
//   - One verifies a log before a reassignment makes it the last copy. It always runs.
//   - One runs the passes that operators request (Scrubber.Advance).
//
// Nothing is stored: the logs remember their own damage, and a restart begins a new daily pass.
//
// losses.go lists what happens to damage that no copy can repair. A valid batch is replaced only if no in-sync replica
// confirms it, and two agree on another one.
package scrub
