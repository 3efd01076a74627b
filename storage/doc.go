// Package storage implements Log, the segmented log of one partition. Package dirs, above it, owns the data directories
// and opens the logs in them. A log accesses its data directory only through a Home, which it shares with the other
// logs there, and a Checkpointer, which persists its Offsets.
//
// # Files
//
// All formats are Kafka's, byte for byte; kafka-dump-log.sh reads and verifies them. A partition is the directory
// <topic>-<partition>/ in a data directory. The files of a segment are named after its base offset, in 20 digits, and a
// producer snapshot after the offset that it was taken at:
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
//	            that is cached to detect duplicates, oldest first: Kafka reads the last entry, kbroker reads all
//	.deleted    appended to one of the names above: no longer part of the log, removed after file.delete.delay.ms
//	.cleaned    appended to one of the first four: output of an unfinished compaction, removed at the next start
//	.swap       appended to one of the first four: output of a compaction that is replacing the old segments. It is valid
//	            once the .log has this suffix
//
// The directory also holds leader-epoch-checkpoint and partition.metadata.
//
// # Ownership and locks
//
// The .log files are the source of truth. Everything else is derived from them, and rebuilt where it is missing, short
// or wrong. There are two exceptions: a log start that DeleteRecords moved is only in its checkpoint, and a missing
// .txnindex looks the same as a segment without aborted transactions.
//
// A Log has no goroutine, no clock and no randomness: callers pass the time in. The mutex mu orders appends and all
// other changes to the log. The mutex syncMu, which is taken before mu, orders syncs and truncations. A Sync holds only
// syncMu during its fsync, so appends continue. A truncation holds both: the truncation has to be durable before
// anything is appended. Readers load an immutable view and take no lock; they only wait for a truncation that removes
// what they read.
//
// Open files are reference-counted: if a segment is deleted while it is being read, its last reader closes the files.
// Files are opened on demand, and their number is bounded across all logs, so an idle partition costs a few kilobytes
// and no file descriptor.
//
// # Appending
//
// Everything that can fail happens before the batch is written: validating it, rolling the segment, reserving memory
// for index entries. A single write follows, and no later step can fail. The active segment's latest index entries are
// kept in memory, a few hundred at most, and written together.
//
// The first failed write or sync stops the log permanently (ErrStorage): the data may or may not be on disk, and only
// the next start, which reads it again, can tell. A lack of space is different. An exhausted memory budget
// (ErrMemoryBudget), a full disk or an exceeded quota (ErrNoSpace) doesn't stop the log and leaves nothing of the batch
// behind. The bytes of a partial write are truncated, durably, before the next append; until that succeeds, appends
// fail.
//
// Some file systems, such as NFS, report a lack of space only when a file is synced. They may then have discarded the
// unwritten data, so nothing is appended until all of it has been read, checked, written again and synced. Any other
// failed sync is fatal, and so is a truncation that failed halfway.
//
// After an append, the file system has to store the file's new size, too: a sync then costs a second write, and often a
// commit of the journal. So a log that is synced after each small append writes zeros past its end, some 64 KiB at a
// time, and the next few hundred syncs write only records (see ahead). The zeros are truncated, durably, before the
// next segment begins and when the log is closed. So only the last segment can have trailing zeros, and only after a
// crash; recovery truncates them without a warning.
//
// # The log start
//
// Only TruncateTo and Reset move the log start back. A crash never does, because a new log start is durable before any
// reader sees it:
//
//   - Retention renames the segments' files to .deleted, oldest first, and syncs the directory. Only then do the
//     segments leave the log's view. In between, readers find the files under either name.
//   - DeleteRecords writes log-start-offset-checkpoint first. The offset stays in that file until the names of the
//     segments in the directory durably imply the same log start.
//
// The first leader epoch moves up with the log start, except in a tiered log: its start is only the local one, and it
// keeps the epochs of remote records (tiering.go). The mutex startMu orders all changes of the log start, and is taken
// before syncMu and mu.
//
// # Startup
//
// After a clean stop, a log reads its directory listing, the leader epochs, the last producer snapshot, and in the
// active segment the last index entry and the few batch headers after it.
//
// After a crash, it reads all batches after the recovery point and verifies their checksums, starting at the last
// indexed batch before that point. The log ends at the first bad batch; a warning reports whether that one is torn (the
// file ends within it), zeroed or invalid. Segments after a bad batch or after a gap are removed, so what is left is a
// prefix of the log. Snapshots, index entries and aborted transactions from after the recovery point aren't trusted but
// rebuilt. If the log doesn't begin at offset 0, its directory is synced: readers will see a log start that follows
// from the segments missing there, so these must not come back.
//
// The segment that holds the recovery point may be truncated below that point if its last durable batches are corrupt,
// as Kafka does. Earlier segments are never truncated, because everything after them would be lost, too: a startup or a
// read that finds corruption in them fails with ErrCorruptMessage.
//
// The bytes that were read after a crash are written again, in place, before the next sync of their file. A sync of the
// previous process may have failed, and operating systems then treat data as written that never reached the disk.
//
// A sync makes leader epochs and transaction indexes durable before it advances the recovery point, so they are
// complete up to that point. A leader epoch without records needn't be durable, because the next leader assigns it, or
// a larger one, again. A log without a durable batch has no durable directory either, and is created again if a crash
// removed it. A standalone broker with one data directory creates the directory only when the first batch is written.
// In a cluster a directory also shows that the replica hasn't lost its data, so it is created immediately. Shutdown has
// nothing to do for partitions without writes.
//
// # Moving
//
// A Copy copies a log into another directory while appends and reads continue, then switches the log to that directory
// while holding all its locks; the Log object stays the same. The locks, in the order in which they are taken: cleanMu
// (no compaction), startMu, syncMu, mu, then those of the Checkpointer. An empty file move-complete marks a directory
// as a complete copy.
//
// # Compacting
//
// Clean works on closed segments whose records are all stable, below the high watermark and durable. The rest of the
// log isn't touched, and appends and reads continue. Clean first reads the dirty part, from FirstDirtyOffset on, and
// puts the latest offset of each key into an OffsetMap of bounded memory. If the map is full, this cleaning ends at
// that offset and the next one continues there. Then Clean reads all segments below that offset and retains the
// following, by Kafka's rules (see recordFilter):
//
//   - the latest record of each key
//   - tombstones, and markers of transactions without records, until the delete horizon stamped into their batch
//   - no records of aborted transactions
//   - the last batch of each active producer, emptied if none of its records are retained
//
// Batches keep their offsets, so there are gaps: a read at a missing offset returns the next existing batch, even if
// that is in a later segment. Adjacent segments that fit into one are merged, and a segment in which nothing changes
// isn't rewritten.
//
// The comment at the top of segment_swap.go explains how a new segment replaces the old ones so that a crash leaves
// either the new one or the old ones. The last batch of a new segment is that of the old ones, emptied if necessary. So
// segments follow one another without a gap, and recovery can treat a gap as data loss.
//
// cleaner-offset-checkpoint holds the offset up to which each log is clean. That offset is lowered, durably, before a
// truncation. Truncating, moving or closing the log aborts a cleaning before its next read or write. Segments that
// retention deletes in the meantime are skipped if possible; if not, the cleaning is aborted.
//
// # Not supported
//
// Magic 0 and 1.
package storage
