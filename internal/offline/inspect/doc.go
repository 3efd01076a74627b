// Package inspect examines data directories that may be corrupt, without changing anything. Dump shows the contents of
// files. Verify finds problems in them, and reports what a broker would do about these at startup.
//
// The files may contain any bytes. The package never panics or loops endlessly, and never sizes an allocation from an
// unchecked length field. It reads files in chunks. It reads and decompresses a whole batch only up to Limits, and
// never trusts a count that a file contains. The work is linear in the size of a file. A running broker may be using
// the directory; data that it is currently writing doesn't count as corrupt.
//
// # How corruption is assessed
//
// Verify uses two methods. It reads all files and checks that they are consistent with each other. It also runs the
// storage package's log recovery on each log, as at broker startup, on a vfs.Overlay that keeps all changes in memory.
// Anything that recovery truncates or rejects counts as corruption. Verify therefore always agrees with what startup
// does.
//
// A Finding is Corruption if records are lost, unreadable or wrong, or would be after a restart. It is Repairable if it
// concerns a derived file, such as an index, which the broker rebuilds at startup or when it next reads it.
// Informational findings are a Note.
//
// # Resynchronizing
//
// After a bad batch, Dump and Verify continue at the next position that has a complete batch with a correct checksum.
// Log recovery would truncate everything from the bad batch on, whereas this package still finds the later batches.
//
// The package's types are not safe for concurrent use. It has no global state.
package inspect
