// Package inspect examines data directories that may be corrupt, without changing anything. Dump shows the contents of
// files. Verify finds what is wrong with them, and reports what a broker would do about it when it starts.
//
// The files may contain any bytes. The package never panics or loops endlessly, and its memory use doesn't depend on
// what a file claims. It reads files in chunks. It reads and decompresses a whole batch only up to Limits, and never
// trusts a count that a file contains. The work is linear in the size of a file. A running broker may be using the
// directory; data that it is just writing don't count as corrupt.
//
// # How corruption is assessed
//
// Verify uses two methods. It reads every file itself and compares them with each other. And it lets storage open each
// log as at a broker's start, on a vfs.Overlay that keeps all changes in memory. Whatever recovery truncates or rejects
// there counts as corruption, for whatever reason. So Verify always agrees with what a start does.
//
// A Finding is Damage if records are lost, unreadable or wrong, or would be after a start. It is Mend if the affected
// file contains no records, and a start or the next reader rebuilds it. It is Note for everything else that is worth
// knowing.
//
// # Resynchronising
//
// After a bad batch, both functions continue at the next position that has a complete batch with a correct checksum. If
// a start reads the bad batch again, it truncates everything from there on. Here, the later batches are still found.
//
// A value may be used by one goroutine only. The package has no state of its own.
package inspect
