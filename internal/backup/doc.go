// Package backup copies a running broker or cluster, and makes data directories of the copy. docs/running/backup.md is
// the manual.
//
// # The cut
//
// A backup is the metadata and, for each partition, the batches below an offset. One broker finds these offsets for the
// whole cluster (Service.cut), in this order:
//
//  1. the ends of __transaction_state;
//  2. the ends of the groups' topics, so that no committed offset is beyond its partition's end;
//  3. the ends of all other partitions;
//  4. the ends of __transaction_state again.
//
// If 1 and 4 agree, no transaction was decided meanwhile. Then each decided transaction has all its records below the
// ends, and no other has a marker there. If they don't agree, the coordinators delay EndTxn, and the broker tries
// again. Only the comparison is relied on, so a coordinator that moves or doesn't delay does no harm.
//
// Records are read from the leaders, below the high watermark. Compaction may remove a record of the cut in favour of
// one behind it. So Take copies up to a first cut, which may take hours, then up to a second one, and makes another cut
// if the cleaner may have passed that.
//
// # What is stored
//
//	records/<SHA-256>          a piece: whole batches of one partition, as in a .log file. Backups share pieces
//	backups/<time>.json.gz     a Manifest: the metadata, and the pieces of each partition
//
// A file appears whole or not at all, and never changes. A manifest is written after its pieces, and removed before
// them. So a backup that is killed leaves all others whole. A stream is a tar archive of the same files.
//
// # Restoring
//
// Restore appends the batches to new logs, ends each open transaction with a marker, and writes the metadata last.
// __transaction_state stays empty, so that no producer goes on with a transaction of which records are missing. What
// is written depends only on the backup and on Until: replicas that are restored on different machines are the same.
package backup
