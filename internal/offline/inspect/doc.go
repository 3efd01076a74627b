// Package inspect examines data directories that may be corrupt, without changing anything. Dump shows the contents of
// files. Verify finds what is wrong with them, and reports what a broker would do about it at startup.
//
// The files may contain any bytes. The package never panics or loops endlessly, and never sizes an allocation from an
// unchecked length field. It reads files in chunks. It reads and decompresses a whole batch only up to Limits, and
// never trusts a count that a file contains. The work is linear in the size of a file. A running broker may be using
// the directory; data that it is currently writing doesn't count as corrupt.
//
// # How corruption is assessed
//
// Verify uses two methods. It reads every file itself and compares them with each other. It also runs the storage
// package's log recovery on each log, as at broker startup, on a vfs.Overlay that keeps all changes in memory. Whatever
// recovery truncates or rejects there counts as corruption, for whatever reason. Verify therefore always agrees with
// what startup does.
//
// A Finding is Corruption if records are lost, unreadable or wrong, or would be after a restart. It is Repairable if
// the affected file contains no records, and is rebuilt at startup or by the next reader. It is Note for everything
// else that is worth knowing.
//
// # Resynchronizing
//
// After a bad batch, both functions continue at the next position that has a complete batch with a correct checksum.
// Log recovery would truncate everything from the bad batch on, whereas this package still finds the later batches.
//
// The package's types are not safe for concurrent use. It has no global state.
package inspect
