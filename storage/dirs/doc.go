// Package dirs manages a node's data directories and its metadata log directory. A Manager locks them, tracks which
// partition is in which directory, opens, moves and deletes the logs, and keeps their checkpoints. The contents of a
// partition's directory are left to storage.Log.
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
// Some partition directories have a suffix. With -delete, the directory is scheduled for removal. With -stray, the
// broker ignores it, and the operator decides whether to remove it. With -future, it is the destination of an
// unfinished Move.
//
// # Locks
//
// docs/contributing/locks.md has the order of a log's locks and the Manager's.
//
// # Several directories
//
// Each partition is stored in exactly one data directory. The first I/O error on a log or on a directory's checkpoint
// files takes the whole directory, with all its logs, offline until the next startup (Manager.failDir). Running out of
// space or file descriptors doesn't count as such an error, and neither does corrupt data that was read successfully
// (storage.DiskFailed).
//
// A Move transfers a partition to another directory while appends and reads continue. If a crash leaves the partition
// in both data directories, the copy that has the file move-complete is kept.
//
// # Changes between startups
//
// changes.go has the rules for a startup at which directories have been added, removed or replaced since the previous
// one. The rules are applied in two steps:
//
//  1. The function Check inspects the directories before anything is locked or written.
//  2. The function Compare checks the directories against the metadata, after the metadata is read and before the
//     broker registers.
//
// A directory is identified by the directory.id in its meta.properties, not by its path. The broker's registration in
// the metadata has the directory IDs from its previous startup.
//
// A node with more than one directory also counts its startups. Each directory stores the count in the file
// kbroker-starts, as a decimal number and a newline. The count in the metadata directory is updated first. A larger
// count in another directory therefore shows that the metadata was replaced with an older copy. Older kbroker versions
// ignore the file.
package dirs
