// Package diskbudget decides how a broker keeps its logs within --disk-budget, or in memory within --memory-budget, and
// what it does when a file system is full. It is a core: it has no goroutine, clock or I/O. Package cluster measures
// the logs, rolls and deletes segments, and informs the controller.
//
// As the logs grow, they pass these Limits:
//
//	Evict         local copies of tiered segments are deleted
//	Soft          retention and the cleaner run; if the user has asked for it, unexpired records are deleted too
//	ForClients()  produce requests are rejected; the rest of the budget is reserved for the coordinators
//	Hard          the coordinators' writes are rejected too
//
// A file system can fill up before any of them is reached, or without a budget. That shows as a failed write.
//
// Retention and compaction free only closed segments, and segment.bytes may exceed the whole budget. So active segments
// are rolled as soon as they are large beside the free space (rolls.go), whatever their cleanup policy.
//
// # Invariants
//
//   - A broker reports a full disk only after a write was rejected, and after it has tried to free space.
//   - It keeps trying to free space for as long as it reports a full disk.
//   - A broker that reports a full disk is also exhausted.
package diskbudget
