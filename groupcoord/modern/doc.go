// Package modern contains the code shared by consumer groups (KIP-848), share groups (KIP-932) and streams groups
// (KIP-1071). Kafka calls these modern groups: the coordinator computes the assignment, and members receive it in
// heartbeat responses. Each group type has its own package, and the shard accesses them through the Group interface.
//
// # State is derived from the log
//
// A request doesn't modify a group directly. It reads the group, writes records (coord.Output.Write), and responds from
// the write's Done callback once they are committed. The shard replays each record right after it is appended, before
// the next request runs. Only Replay changes a group's state, both in an active coordinator and during a load. State
// that is not persisted, such as session timers, is set in the write's Appended callback, and again by Loaded.
package modern
