// Package dirs manages a node's data directories and its metadata log directory. A Manager locks them, tracks which
// partition is in which directory, opens, moves and deletes the logs, and keeps their checkpoints. It uses a log only
// through the exported methods of storage.Log.
//
// # Files
//
// A data directory has a subdirectory <topic>-<partition> for each partition (see package storage), and these files in
// Kafka's formats:
//
//	meta.properties       the IDs of the cluster, the node and the directory
//	.lock                 locked while a process uses the directory
//	.kafka_cleanshutdown  all logs were closed cleanly; startup removes it, durably, before opening a log
//	*-offset-checkpoint   recovery-point-, log-start-, replication- and cleaner-: a line with the version, 0, one with
//	                      the number of entries, then topic, partition and offset of each
//
// Directories whose names end with -delete are scheduled for removal, those that end with -stray are quarantined for
// the operator, and those that end with -future are being filled by a Move.
//
// # Locks
//
// A log calls its Manager with its own locks held, to save an offset or to report a failure. The lock order is
// therefore: the log's locks, then checkpointMu, then mu. While it holds one of its own locks, the Manager calls only
// lock-free methods of a log.
//
// # Several directories
//
// Each partition is stored in exactly one data directory. The first I/O error on a log or on a directory's checkpoint
// files takes the whole directory, with all its logs, offline until the next startup (Manager.failDir). Running out of
// space or file descriptors doesn't count as such an error, and neither does corrupt data that was read successfully
// (storage.DiskFailed).
//
// A Move transfers a partition to another directory while appends and reads continue. If a crash leaves both partition
// directories, the one that is marked as a complete copy is kept.
//
// # Changes between startups
//
// changes.go has the rules for directories that differ from those of the previous startup. They are applied in two
// steps:
//
//  1. Check looks at the directories before anything is locked or written.
//  2. Compare checks the directories against the metadata, after the metadata is read and before the broker registers.
//
// A directory is identified by the directory.id in its meta.properties, not by its path. The broker's registration in
// the metadata has the directory IDs from its previous startup.
//
// A node with more than one directory also counts its startups. Each directory stores the count in the file
// kbroker-starts, as a decimal number and a newline. The metadata directory is updated first, so no other directory has
// a larger count unless the metadata was replaced with an older copy. Older kbroker versions ignore the file.
package dirs
