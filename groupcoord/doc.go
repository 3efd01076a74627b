// Package groupcoord is the group coordinator. It implements classic groups (JoinGroup and SyncGroup) and committed
// offsets, and hosts consumer, share and streams groups, which use server-side assignment. As in Kafka, these three
// types are called modern groups. Each of them has its own package; see groupcoord/modern for an overview. IDs such as
// CGRP-13 refer to the rules in docs/contributing/kafka-rules.md.
//
// Each group belongs to one shard, which corresponds to the __consumer_offsets partition that the group ID hashes to.
// Shard is the deterministic state machine (a coord.Machine): it has no goroutines, clock or I/O. It receives requests
// and the current time, and adds writes and responses to a coord.Output. Service routes each request to its shard,
// looks up topics, and runs the shards on a coord.Runtime, which owns the clock and the timers.
//
// rebalance.go describes how the rebalance of a classic group starts and ends.
//
// # Persistent state
//
// The records use Kafka's schemas. Offsets are stored as OffsetCommitKey v1 and OffsetCommitValue v4, which has the
// topic ID (or v1 if the client requested its own retention time). Groups are stored as GroupMetadataKey v2 and
// GroupMetadataValue v3. A group's record is written when the leader's assignment arrives, when the last member leaves,
// and when a static member is replaced. Deletions are written as tombstones. Unknown record types are skipped on load,
// as in Kafka.
//
// # State that is not persisted
//
// The log does not contain members that have joined but have no assignment yet, member IDs that were issued but not
// used yet, or groups that never completed a join. A new coordinator loads the last generation that had an assignment.
// Its members continue without rejoining, and their session timeouts restart.
//
// # Invariants
//
//   - A group's generation is never lower than a generation whose assignment was sent to a member, even after a
//     restart, because the assignment is committed before any SyncGroup response is sent.
//   - Offsets are returned only once their records and all earlier writes are committed in the log, and only if no
//     other broker can have accepted newer offsets before the request arrived (Service.SetReadBarrier). Other read-only
//     responses may be stale until the broker notices that it has lost its session with the controller
//     (Service.LeaseEnded). An error that is fatal to a client is never stale (coord.Guard).
//   - A delayed JoinGroup or SyncGroup request gets exactly one response: when it completes, when a newer request
//     replaces it, or when the shard is unloaded. The member's session timeout is suspended until then. For a new
//     member, newMemberJoinTimeoutMillis applies instead.
//   - Members are kept in join order. No behavior depends on map iteration order.
package groupcoord
