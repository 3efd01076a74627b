// Package backup copies a running broker or cluster to an object store, and creates data directories from the copy.
// docs/running/backup.md is the manual. Package service is the broker's side, and explains the consistent point.
//
// Every operation compares its result with what was requested. It succeeds only if they are equal, or if the caller
// has accepted the differences, which it lists.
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
// Compaction can remove a record in favor of one beyond the consistent point, and it can remove a tombstone or an abort
// marker after the records that it applies to were copied. Take pauses the cleaner and copies compacted partitions
// first, so both are rare. partitionCopy detects both, whether or not the pause held.
//
// # Concurrent commands
//
// Nothing waits for a lock, and nothing depends on conditional writes.
//
// A backup is deleted only by a pruner that has seen enough intact backups with later names, so the latest always stay.
//
// Chunks are protected by announcing first and looking second. A committing backup writes its manifest to locks/, then
// lists the deletion marks, then checks that its chunks exist. A pruner writes its marks, then reads the manifests in
// locks/, then those in backups/, and deletes only chunks that none of them uses. At least one of the two sees the
// other. A backup that finds a chunk marked or missing copies it again, under a suffix while the mark exists.
//
// The files in locks/ of a killed process are removed after lockExpiry. A slow process stops relying on its own after
// lockValidity, which is much shorter.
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
// The decisions are made by partitionCopy, reusableChunks, retention, planner and strayOffsets, which have no clock or
// I/O. The code around them gets the source, the store, the file system and the clock as arguments, so that the
// scenarios and the simulation in this package's tests run all of it.
package backup
