// Package scrub finds damage in a broker's logs, and repairs it from the other replicas or the object store. Package
// storage does the reading and rewriting; this package decides when, how fast, and from which copy.
//
// Scrubber.jobs lists the background work. A schedule, which has no clock, queues each job's tasks by priority and
// retries them with a backoff. Urgent jobs have their own workers, so that a long task never delays them. The passes
// that operators request (Scrubber.Advance) run beside these.
//
// The logs remember their damage, and the metadata remembers losses. The Scrubber stores only its coverage, so that the
// routine passes continue after a restart.
//
// losses.go lists what happens to damage that no copy can repair. A valid batch is replaced only if no in-sync replica
// confirms it, and two agree on another one.
package scrub
