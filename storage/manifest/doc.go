// Package manifest stores a log's start offset and its list of closed segments. That is the evidence for what the log
// should hold: without it, a missing or shortened segment would look like the work of retention or compaction. These
// rules keep a manifest from ever claiming too much:
//
//   - A segment is added only after it is durable. A segment that isn't listed is taken as it is found.
//   - A segment is durably withdrawn before the log deletes, truncates or compacts it.
//   - A new log start offset is stored before it takes effect.
//
// All other changes are collected in memory, and written together by the log's next sync (Manifest.Flush).
//
// # Files
//
// The names end in .tmp because versions that don't maintain a file remove such files when they open a log. After a
// downgrade, a manifest therefore can't list segments that the older version has deleted.
//
// segment-manifest.tmp is replaced atomically. Its numbers are big-endian:
//
//	version  1 byte   3
//	crc      4 bytes  CRC-32C of all that follows
//	start    8 bytes  the log start offset
//	flags    1 byte   flagUnverifiedStart
//	the owner: topic ID, 16 bytes; partition, int64
//	each Bound, as int64
//	for the active segment, as int64: base offset; number of entries and CRC-32C of the .txnindex
//	for each closed segment, oldest first, as int64: base offset; end offset; size and modification time (in
//	nanoseconds) of the .log; number of entries and CRC-32C of the .txnindex; largest timestamp; the two OffsetSums;
//	flags; number of damaged ranges; each range's start and end
//
// added-segments.tmp is a journal that continues a large main file, so that adding a segment doesn't rewrite the list.
// Each record has the format above, followed by a CRC-32C that extends the previous record's, or the main file's. Any
// other change rewrites the main file and removes the journal.
//
// outdated-segments.tmp is the main file, renamed because a full disk had no space for its replacement. It requires no
// segment to exist, but still shows the damage of those that do.
//
// unsynced-segments.tmp lists the closed segments that aren't durable yet, which can take a minute. Only a restart of
// the machine loses their bytes, so the file is never synced, and counts only during the boot that wrote it. It has the
// boot ID, followed by the format of the main file.
package manifest
