// Package diskbudget decides how a broker keeps its logs within --disk-budget, or in memory within --memory-budget, and
// within the file system of each data directory. It is a core: it has no goroutine, clock or I/O. Package cluster
// measures the logs, rolls and deletes segments, and informs the controller.
//
// As the logs grow, they pass these Limits of a budget:
//
//	Evict              local copies of tiered segments are deleted
//	Soft               retention and the cleaner run; if the user has asked for it, unexpired records are deleted too
//	ForClients()       produce requests are rejected
//	ForCoordinators()  the coordinators' writes are rejected too, and no transaction begins
//	Hard               followers' appends are rejected too; only the records that end transactions are accepted
//
// The budget and each data directory have a Room. Retention and compaction free only closed segments, and segment.bytes
// may exceed the whole capacity. So active segments are rolled as soon as they are large beside a room, whatever their
// cleanup policy or tier. A data directory whose room is short gets what Evict and Soft cause, except that no unexpired
// record is deleted. Its last room is kept for the cleaner, which has to write a segment in order to free one.
//
// # Invariants
//
//   - A broker reports a full disk only after a write was rejected, and after it has tried to free space.
//   - It keeps trying to free space for as long as it reports a full disk.
//   - A broker that reports a full disk is also exhausted.
package diskbudget
