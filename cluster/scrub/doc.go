// Package scrub finds damage in a broker's logs, and repairs it from the other replicas, the object store or a backup
// (offer.go). Package storage does the reading and rewriting; this package decides when, how fast, and from which copy.
//
// Scrubber.jobs lists the background work. A schedule, which has no clock, queues each job's tasks by priority and
// retries them with a backoff. Urgent jobs have their own workers, so that a long task never delays them. The passes
// that operators request (Scrubber.Advance) run beside these. A simulation calls Scrubber.Step instead of Run.
//
// The logs remember their damage, and the metadata remembers losses. The Scrubber stores only its coverage, so that the
// routine passes continue after a restart.
//
// losses.go lists what happens to damage that no copy can repair. A valid batch is replaced only if no in-sync replica
// confirms it, and two agree on another one.
//
// # Limits
//
// A batch can be valid but wrong: it comes from another log's file or from an older file among newer ones, or its
// offset or leader epoch is corrupt. Only a comparison finds it, so:
//
//   - It stays if no other replica covers its offsets, or if it is uploaded, compacted or reassigned while no other
//     replica is in sync.
//   - Two replicas that have it outvote the third. If the third's batches have a newer epoch, the difference is only
//     reported.
//   - Producer snapshots aren't compared. A snapshot from another offset or log is believed, unless it would make a new
//     batch a duplicate. It can fence producers, and misstate which transactions are open.
package scrub
