// Package hosting applies the cluster's metadata to the replicas of one broker. It creates, configures and removes
// them, and decides what happens to logs that the metadata doesn't assign to the broker.
//
// Replicas starts no goroutine, reads no clock, and reaches the disk only through dirs.Manager. cluster.Node and the
// simulations therefore run the same code.
//
// # Invariants
//
//   - A log is deleted only if a committed record deletes its topic, or moves its replica to other brokers.
//   - A moved replica that may have the last copy of records becomes a stray directory instead, as does a log that the
//     metadata can't explain. The broker never opens or deletes a stray directory.
//   - No empty log replaces the only replica of a partition while its data directory is missing.
package hosting
