// Package diskbudget decides how a broker keeps its logs within --disk-budget, and what it does when a file system is
// full. It is a core: it has no goroutine, clock or I/O. Package cluster measures the logs, deletes segments and
// informs the controller.
//
// As the logs grow, they pass these Limits:
//
//	Evict         local copies of tiered segments are deleted
//	Soft          retention runs; if the user has asked for it, unexpired records are then deleted too
//	ForClients()  produce requests are rejected; the rest of the budget is reserved for the coordinators
//	Hard          the coordinators' writes are rejected too
//
// A file system can fill up before any of them is reached, or without a budget. That shows as a failed write.
//
// # Invariants
//
//   - A broker reports a full disk only after a write was rejected, and after it has tried to free space.
//   - It keeps trying to free space for as long as it reports a full disk.
//   - A broker that reports a full disk is also exhausted.
package diskbudget
