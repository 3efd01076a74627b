// Package inspect examines data directories that may be corrupt, without changing anything. Dump shows the contents of
// files. Verify finds problems in them, and reports what a broker would do about each problem at startup.
//
// The files may contain any bytes. The package never panics or loops endlessly, and never sizes an allocation from an
// unchecked length field. It never trusts a count that a file contains. It reads files in chunks, and reads or
// decompresses a whole batch only if its size is within Limits. The work is linear in the size of a file. A running
// broker may be using the directory; data that it is currently writing doesn't count as corrupt.
//
// # How corruption is assessed
//
// Verify uses two methods. First, it reads all files and checks that they are consistent with each other. Second, it
// runs the storage package's log recovery on each log, as at broker startup, on a vfs.Overlay that keeps all changes in
// memory. Anything that recovery truncates or rejects counts as corruption. Verify therefore reports all corruption
// that a starting broker would find.
//
// Each Finding has one of three severities. Corruption means that records are lost, unreadable or wrong, or would be
// after a restart. Repairable means that a derived file, such as an index, is invalid; the broker rebuilds such a file
// at startup or on the next read. Note is for information only.
//
// # Reading past a corrupt batch
//
// After a bad batch, Dump and Verify continue at the next position that has a complete batch with a correct checksum.
// Log recovery would truncate everything from the bad batch on, whereas this package still finds the later batches.
//
// The package's types are not safe for concurrent use. It has no global state.
package inspect
