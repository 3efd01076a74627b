// Package backup backs up a running broker or cluster to an object store, and restores data directories from a backup.
// docs/running/backup.md is the manual. Package service implements the broker side, and explains how a consistent point
// (the end offsets of a backup) is found.
//
// Every operation compares its result with what was requested. It succeeds only if the two match, or if the caller has
// accepted the differences, which the operation then lists.
//
// # Format
//
//	records/SHA256[-SUFFIX]   a chunk: whole batches of one partition, as in a .log file. Backups share chunks
//	backups/TIME.json.gz      a Manifest: the metadata, and the chunks of each partition
//	locks/ID.backup           the Manifest of a backup that is being committed
//	locks/CHUNK.ID.delete     empty: a pruner may delete this chunk
//
// A manifest is written after its chunks and deleted before them, so a killed process leaves all other backups intact.
// Names sort in the order in which the backups were made. A stream is a tar archive of chunks and one manifest.
//
// # Compaction during a backup
//
// Compaction can make a backup inconsistent in two ways. It can remove a record because a newer one with the same key
// exists beyond the consistent point. It can also remove a tombstone or an abort marker after the backup has copied the
// records that the tombstone or marker applies to. Take pauses the log cleaner and copies compacted partitions first,
// so both cases are rare. partitionCopy detects both, even if a broker resumed compaction early.
//
// # Concurrent commands
//
// No command waits for a lock or depends on conditional writes.
//
// A pruner is the step of a backup command that deletes expired backups and unused chunks. A backup is deleted only by
// a pruner that has seen enough intact backups with later names, so the latest backups are always kept.
//
// To protect chunks, backups and pruners first record their intent and then check for each other. A committing backup
// writes its manifest to locks/, then lists the deletion marks, then checks that its chunks exist. A pruner writes its
// marks, then reads the manifests in locks/, then those in backups/, and deletes only chunks that none of them uses.
// This order guarantees that either the backup sees the marks or the pruner sees the manifest. A backup that finds a
// chunk marked or missing copies it again, and adds a suffix to the name if the mark still exists.
//
// The lock files of a killed process are removed after lockExpiry. A slow process stops relying on its own lock files
// after lockValidity, which is much shorter.
//
// # Restoring
//
// Restore plans first, so that a rejected restore changes nothing. It then appends the batches to new logs, ends each
// open transaction with a marker, and writes the metadata last. __transaction_state stays empty, so that no producer
// continues a transaction that is missing records. The result depends only on the backups and the options, so replicas
// that are restored on different machines are identical.
//
// # Cores
//
// The decisions are made by partitionCopy, reusableChunks, retention, planner and offsetCorrector, which have no clock
// or I/O. The surrounding code receives the source, the store, the file system and the clock as arguments, so that the
// scenarios and the simulation in this package's tests cover that code too.
package backup
