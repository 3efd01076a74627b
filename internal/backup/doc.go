// Package backup backs up a running broker or cluster to an object store, and restores data directories from a backup.
// docs/running/backup.md is the manual. Package service implements the broker side, and explains how a consistent point
// (the end offsets of a backup) is found.
//
// If a backup or restore would not contain everything that was requested, it lists the differences and fails, unless
// the caller has chosen to accept them.
//
// # Format
//
//	records/SHA256[-SUFFIX]   a chunk: whole batches of one partition, as in a .log file. Backups share chunks
//	backups/TIME.json.gz      a Manifest: the metadata, and the chunks of each partition
//	locks/ID.backup           the Manifest of a backup that is being committed
//	locks/CHUNK.ID.delete     empty: a pruner may delete this chunk
//
// A manifest is written after its chunks and deleted before them, so a process that is killed never leaves a manifest
// whose chunks are missing. The names of backups sort in the order in which the backups were taken. A backup can also
// be written as a stream: a tar archive of its chunks and its manifest.
//
// # Compaction during a backup
//
// Compaction can make a backup inconsistent in two ways. It can remove a record that belongs in the backup, because the
// key was written again after the consistent point. It can also remove a tombstone or an abort marker that has not been
// copied yet, so that records which were already copied would no longer appear deleted or aborted. Take pauses the log
// cleaner and copies compacted partitions first, so both cases are rare. partitionCopy detects both, even if a broker
// resumed compaction early.
//
// # Lost records
//
// Before it commits, a backup compares itself with the previous one. Its manifest lists the records that it lacks
// without a sign of deletion, and the earlier losses that remain. Pruners spare the backups that have those records.
// A topic that is gone counts as deleted, unless all topics are gone, including the internal ones.
//
// # Concurrent commands
//
// No command waits for a lock or depends on conditional writes.
//
// A pruner is the step of a backup command that deletes expired backups and unused chunks. A pruner deletes a backup
// only after it has seen as many newer intact backups as it must keep, so the latest backups are never deleted.
//
// A pruner must not delete a chunk that a running backup reuses. Each therefore records its intent in locks/ first, and
// then looks for the other's files. To commit, a backup writes its manifest to locks/, then lists the deletion marks
// (the .delete files), then checks that its chunks exist. A pruner writes its deletion marks, then reads the manifests
// in locks/, then those in backups/, and deletes only chunks that no manifest uses. This order guarantees that either
// the backup sees the marks or the pruner sees the manifest. If a backup finds that a chunk is marked or missing, it
// writes the chunk again. If the mark still exists, the new file's name gets a suffix.
//
// Pruners remove lock files that are older than lockExpiry, which a killed process may have left behind. To be safe
// from that, a slow process stops relying on its own lock files after lockValidity, which is much shorter.
//
// # Restoring
//
// Restore computes and checks its whole plan before it writes any log, so that a rejected restore changes nothing. It
// then appends the batches to new logs, ends each open transaction with a marker, and writes the metadata last.
// __transaction_state stays empty, so that no producer continues a transaction that is missing records. The result
// depends only on the backups and the options, so replicas that are restored on different machines are identical.
//
// With tiered storage, each tiered partition comes from the source that reaches further, provided that the two have the
// same history (restore_overlap.go):
//
//   - Objects that overlap the backup are downloaded and checked. If one is missing, corrupt or (unless expired records
//     are dropped) deleted, the partition gets the backup's records, and then the store's up to its next hole.
//   - If a gap separates the two sources, accepting the loss or dropping expired records takes only the store's.
//   - A transaction that was open at the backup gets its real outcome in all partitions if any of its records from
//     before the backup were uploaded. Otherwise the backup's part is aborted (restore_outcomes.go).
//
// # Repairing
//
// Repair offers the original batches of the backups to the scrubbers of a running cluster (see package scrub).
//
// # Code structure
//
// The decision logic does no I/O and reads no clock. It is in partitionCopy, reusableChunks, lossCheck, retention,
// planner and offsetCorrector. The remaining code receives the source cluster, the store, the file system and the clock
// as arguments, so that tests can simulate them.
package backup
