// Package modern has what consumer groups (KIP-848), share groups (KIP-932) and streams groups (KIP-1071) have in
// common. Kafka calls them modern groups: the coordinator computes the assignment, and members receive it in heartbeat
// responses. Each type has its own package; the shard that holds them knows only Group.
//
// # State comes from the log
//
// A request doesn't modify a group directly. It reads the group, writes records (coord.Output.Write), and responds in
// the write's Done, once they are committed. The shard replays each record right after it is appended, before the next
// request runs. So only Replay changes a group's state, both in a running coordinator and in one that is loading. State
// that isn't in any record, such as session timers, is set in the write's Appended, and again by Loaded.
package modern
