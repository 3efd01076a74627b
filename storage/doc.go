// Package storage implements Log, the segmented log of one partition. Package dirs owns the data directories and opens
// the logs in them. A log accesses its data directory only through two objects: a DataDir, which holds the state that
// the directory's logs share, and a Checkpointer, which writes the log's offsets to the checkpoint files. IDs such as
// PROD-16 in comments refer to the rules in docs/contributing/kafka-rules.md.
//
// # Source files
//
//	the log         api.go, log.go, config.go, segment_list.go, view.go, close.go, failure.go, data_dir.go,
//	                checkpointer.go, disk_bytes.go
//	segments        segment.go, index.go, walker.go, batch_reader.go, segment_search.go, timestamps.go, names.go,
//	                files.go, formats.go, slab.go
//	open files      file_cache.go, loan.go, in_use.go
//	appending       append*.go, roll.go, zero_padding.go, leader_epochs.go
//	syncing         sync*.go, segment_sync.go
//	reading         read.go, placeholder.go, empty_batches.go, verified_ranges.go
//	producers       producer_*.go, log_snapshot.go, start_snapshot.go
//	transactions    txn_*.go, aborted_*.go, ongoing_txns.go
//	deleting        retention.go, early_deletion.go, deletion_queue.go, log_start.go, truncation.go, tiering.go,
//	                unlink.go, refused_deletions.go, rewinds.go, compare_start.go
//	startup         open*.go, lazy_dir.go, partition_*.go, manifest_*.go, outdated_files.go
//	crash recovery  recovery.go, recover_*.go, set_aside.go
//	finding damage  verify.go, segment_scan.go, base_offsets.go, offset_sums.go, unreadable.go, fingerprints.go
//	known damage    damage.go, integrity.go, segment_integrity.go, offset_set.go, losses.go, lost_batches.go,
//	                surviving_txns.go
//	repairs         repair*.go, stale_state.go
//	compacting      clean*.go, offset_map.go, segment_swap.go
//	moving          copy*.go, linked_segment.go
//
// # Files on disk
//
// All formats are Kafka's, byte for byte; kafka-dump-log.sh reads and verifies them. A partition is stored in the
// directory <topic>-<partition>/ in a data directory. The files of a segment are named after the segment's base offset,
// padded to 20 digits. A producer snapshot is named after the offset at which it was taken:
//
//	.log        record batches of magic 2, back to back. A new segment begins when an append would make it larger than
//	            segment.bytes
//	.index      8-byte entries, one for about every index.interval.bytes of .log: a batch's last offset minus the base
//	            offset, int32; the batch's position in .log, int32
//	.timeindex  12-byte entries: the largest timestamp so far, int64; the last offset of the batch that has it, minus
//	            the base offset, int32. Both increase from entry to entry
//	.txnindex   34-byte entries, one for each aborted transaction whose marker is in the segment: version int16 = 0,
//	            producer ID, first offset, last offset, last stable offset, all int64
//	.snapshot   the state of all producers at that offset: version int16 = 1, CRC-32C uint32, number of entries int32,
//	            entries of 46 bytes (producer id int64, epoch int16, last sequence int32, last offset int64, offset
//	            delta int32, timestamp int64, coordinator epoch int32, first offset of the open transaction int64).
//	            Kafka writes one entry for each producer, its last batch. kbroker writes up to five, one for each batch
//	            that is cached to detect duplicates, oldest first: Kafka reads the last entry, kbroker reads all. An
//	            entry in front of those, with the last offset -1, has a doubt (producer_doubt.go) as its offset delta
//	.deleted    appended to one of the names above: no longer part of the log, removed after file.delete.delay.ms
//	.cleaned    appended to one of the first four: output of an unfinished compaction, removed at the next startup
//	.swap       appended to one of the first four: output of a compaction that is replacing the old segments. It is valid
//	            once the .log has this suffix
//
// The directory also holds leader-epoch-checkpoint and partition.metadata, and two kinds of files that Kafka doesn't
// have: the manifest (package manifest) and .cut files (set_aside.go).
//
// # Ownership and locks
//
// The .log files are the source of truth. Every other file is derived from them, and is rebuilt if it is missing,
// truncated or invalid. There are two exceptions: a log start offset that DeleteRecords advanced is stored only in the
// manifest and the data directory's files, and only the manifest distinguishes a missing .txnindex from a segment
// without aborted transactions.
//
// A Log has no goroutine, no clock and no randomness: callers pass the time in. The mutex mu serializes appends and all
// other changes to the log. A Sync releases it during its fsync, so appends continue. docs/contributing/locks.md has
// all locks and their order. Readers take no lock: they use an immutable snapshot of the segment list and the offsets,
// called a view. Only segmentList creates views. A reader waits only if the data that it reads is being truncated.
//
// Open files are reference-counted: if a segment is deleted while it is being read, its last reader closes the files.
// Files are opened on demand, and one limit on open files applies to all logs together, so an idle partition costs a
// few kilobytes and no file descriptor.
//
// # Appending
//
// Everything that can fail happens before the batch is written: validating it, rolling the segment, reserving memory
// for index entries. The batch is then written with a single system call, and no step after that write can fail. The
// active segment's latest index entries are kept in memory, a few hundred at most, and are written in bulk.
//
// The first failed write or sync takes the log offline until the next startup (ErrStorage), because only log recovery
// can determine whether the data reached the disk. A lack of space is handled differently. If the in-memory file system
// is full (ErrMemoryBudget), or if the disk is full or a disk quota is exceeded (ErrNoSpace), the log stays online and
// unchanged. The bytes of a partial write are removed before the next append, by truncating and syncing the file.
// Appends fail until that succeeds. The log also stays online if another program has a file open, or if no file
// descriptor is free although the file cache has closed what it could (ErrFileUnavailable).
//
// Some file systems, such as NFS, report a lack of space only when a file is synced. By then they may have discarded
// the unwritten data, so the log rejects appends until that data has been reread, verified, rewritten and synced. A
// sync that fails for any other reason takes the log offline, and so does a truncation that fails halfway.
//
// Syncing a file that has grown also writes its new size, which costs a second write and often a journal commit. A log
// that is synced after each small append therefore pads its active segment with zeros, up to 64 KiB at a time, so that
// the next syncs write only records (see zeroPadding). Closing the log truncates the padding durably. A roll truncates
// it too, but leaves it to the next sync to make that durable. After a crash, the last segment can therefore have
// padding, and so can one that wasn't synced since its roll (recover_padding.go). Recovery truncates it without a
// warning.
//
// # The log start offset
//
// Only TruncateTo, Reset and CompareStart lower the log start offset. A crash never does, because a new log start
// offset is in the manifest or the StartJournal before any reader sees it (log_start.go). Kafka and older versions
// read neither, and a full disk may have no room for them, so the offset also follows from the other files:
//
//   - Retention renames the segments' files to .deleted, oldest first, and syncs the directory. Only then are the
//     segments hidden from readers. In between, readers look for the files under both names.
//   - After DeleteRecords, the next checkpoint writes log-start-offset-checkpoint. The offset stays in that file until
//     the earlier segments are durably deleted and the first remaining segment starts at that offset or later.
//
// Leader epochs below the log start offset are removed, except in a tiered log. There, this package knows only the
// local log start offset, and the lower epochs are still needed for the remote records (tiering.go). The mutex startMu
// serializes all changes of the log start offset.
//
// # Startup
//
// A log lists its directory, plans what to do, and applies the plan (see opener). open_plan.go says what happens to
// each kind of file.
//
// After a clean shutdown, a log reads its directory listing, the leader epochs, and the last producer snapshot. From
// the active segment, it reads only the last index entry and the few batch headers after that entry.
//
// After a crash, a log reads all batches after the recovery point and verifies their checksums, starting at the last
// indexed batch before that point. The log is truncated at the first bad batch; a warning reports whether that batch is
// torn (the file ends within it), zeroed or invalid. The batches after a bad batch or after a gap are set aside, so a
// prefix of the log remains. The producer state, the index entries and the aborted transactions after the recovery
// point are rebuilt. If the log doesn't start at offset 0, its directory is synced: readers will see the first
// remaining segment as the log start offset, so deleted segments must not reappear after another crash.
//
// A crash can't explain a bad batch below the recovery point, or in a segment that the manifest lists. Such a batch is
// damage (see below), and the log keeps everything behind it. Only if no valid batch follows is the log truncated
// there. A crash never explains an unreadable batch, so that is damage at any offset (unreadable.go).
//
// The bytes that recovery has read are rewritten in place before the next sync of their file. This is necessary because
// a sync by the previous process may have failed, in which case the kernel has marked pages as clean although they
// never reached the disk.
//
// A sync makes leader epochs and transaction indexes durable before it advances the recovery point, so they are
// complete up to that point. A leader epoch without records needn't be durable, because after a crash the leader
// assigns the same or a higher epoch again. A log's directory isn't synced until the log's first batch is synced; if a
// crash loses the directory before then, it is re-created. A standalone broker with one data directory creates a log's
// directory only when the first batch is written. A cluster node creates it together with the log, because in a cluster
// a missing directory means that the replica has lost its data. At shutdown, nothing is written or synced for a
// partition that has never had a batch.
//
// # Damage
//
// A log is damaged if a closed segment is missing, shortened, corrupt or unreadable. The manifest reveals the first two
// at startup, and recovery or Verify finds the others. In a cluster, a gap that the manifest doesn't explain is
// damage too (manifest_bounds.go). A missing segment is replaced by an empty file, and a damaged active segment is
// rolled, so damage is always a list of places in a closed segment (badExtent). The manifest remembers their offsets.
// A log that ends before its recovery point keeps that end, and the missing offsets are damage (requiredEnd).
// Damage and all doubt about a segment are one value, whose transitions are in segment_integrity.go.
//
// Walkers step over these places, so that the rest of the log stays usable, but readers stop there (see Integrity).
// State that was derived while batches were missing is marked as stale, and rebuilt after the repair
// (stale_state.go). A damaged log is neither compacted nor moved. Repair fills the places from another copy. If there
// is none, the metadata records a Loss: clients and followers then skip those places, and compaction resumes after
// them. docs/contributing/damage.md has the states and their transitions.
//
// # Moving
//
// A Copy copies a log into another directory while appends and reads continue, then switches the log to that directory
// while holding all of the log's locks. Callers keep using the same Log object. An empty file named move-complete marks
// a directory as a complete copy.
//
// # Compacting
//
// Clean compacts the closed segments that are durable and entirely below the last stable offset. The rest of the log
// isn't touched, and appends and reads continue. Clean first reads the dirty section, from FirstDirtyOffset on, and
// puts the latest offset of each key into an OffsetMap, whose memory is bounded. If the map fills up, this compaction
// ends at the first record that didn't fit, and the next compaction continues there. Then Clean rewrites the segments
// from the start of the log to the end of the section that it has mapped. It follows Kafka's rules (see recordFilter):
//
//   - The latest record of each key is retained.
//   - Tombstones, and markers of transactions that have no records left, are retained until the delete horizon in their
//     batch's header has passed, and while a replica may lack them (CleanRequest.KeepDeletions).
//   - Records of aborted transactions are removed.
//   - The last batch of each active producer is retained, as an empty batch if all its records are removed.
//
// Unlike Kafka, Clean first rolls an active segment that exceeds max.compaction.lag.ms, and it never removes the last
// record that consumers can read.
//
// Batches keep their offsets, so compaction leaves gaps: a read at a missing offset returns the next existing batch,
// even if that is in a later segment. Adjacent segments that fit into one are merged, and a segment in which nothing
// changes isn't rewritten.
//
// The comment at the top of segment_swap.go explains how a new segment replaces the old ones so that a crash leaves
// either the new segment or the old segments. The new segment always ends with the last batch of the old segments, as
// an empty batch if all its records were removed. There are therefore no gaps between segments, and recovery can treat
// a gap as data loss.
//
// cleaner-offset-checkpoint holds the offset up to which each log is clean. That offset is lowered, durably, before a
// truncation. Truncating, moving or closing the log aborts a compaction before its next read or write. If retention
// deletes a whole group of segments that were to be merged, the compaction skips that group. If it deletes other
// segments that the compaction still needs, the compaction is aborted.
//
// # Not supported
//
// A log can't store message formats v0 and v1 (magic 0 and 1). Package batch converts them for old clients.
package storage
